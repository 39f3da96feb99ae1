/** A metadata machine with short words for its commands. */

import { HIGHEST_LEVEL } from "../../../lib/base/levels.ts";
import type { UserRecord } from "../../../lib/queue/protocol/users.ts";
import { declare, initialise, registerBroker } from "../../../lib/queue/metadata/brokers.ts";
import { type Command, decodeAnswer, encodeCommand } from "../../../lib/queue/metadata/command.ts";
import type { joinGroup } from "../../../lib/queue/metadata/groups.ts";
import { MetadataMachine } from "../../../lib/queue/metadata/machine.ts";
import {
  type PartitionReport,
  report,
  type ReportFields,
} from "../../../lib/queue/metadata/reports.ts";
import { createTopic } from "../../../lib/queue/metadata/topics.ts";
import type { Partition } from "../../../lib/queue/metadata/state.ts";
import type { ConsumerGroup } from "../../../lib/queue/metadata/group_records.ts";
import { place } from "../../../lib/queue/metadata/moves.ts";
import {
  joinGroupMethod,
  type LedPartition,
  type RequestOf,
} from "../../../lib/queue/protocol/mod.ts";

export const unlimited = { retentionBytes: 0, retentionMs: 0 };

export class Cluster {
  readonly machine = new MetadataMachine();
  index = 0;
  /** Groups are changed here at the first level alone. */
  level = HIGHEST_LEVEL;
  /** Stamp of the next command, less its index. */
  timeMs = 1_700_000_000_000;

  /** Applies a command as the next entry; throws its refusal. */
  run<Fields, Answer>(command: Command<Fields, Answer>, fields: Fields, requestId = ""): Answer {
    return decodeAnswer(command, this.apply(encodeCommand(command, fields, requestId)));
  }

  apply(bytes: Uint8Array): Uint8Array {
    const index = this.index += 1;
    const { timeMs, level } = this;
    return this.machine.apply(bytes, { index, term: 1, timeMs: timeMs + index, level });
  }

  initialise(): void {
    this.run(initialise, { clusterId: "c1" });
  }

  register(id: string, replicaId = `r-${id}`, rack = "", server = ""): void {
    const addresses = { address: `${id}:9101`, publicAddress: "" };
    this.run(registerBroker, { id, replicaId, ...addresses, rack, server });
  }

  declareDead(...dead: string[]): void {
    this.run(declare, { term: 1, dead, alive: [] });
  }

  createTopic(name: string, partitions = 1, requestId = ""): void {
    this.run(createTopic, { name, partitions, settings: unlimited }, requestId);
  }

  /** For the line that makes the cluster. */
  withTopic(name: string, partitions = 1): this {
    this.createTopic(name, partitions);
    return this;
  }

  /** Moves a topic's first partition. */
  move(topic: string, ...brokers: string[]): void {
    this.run(place, { topic, partition: 0, brokers });
  }

  report(fields: Partial<ReportFields>): void {
    this.run(report, { partitions: [], retired: [], buried: [], replicas: [], ...fields });
  }

  /** Another manager, which has come to this state by a snapshot. */
  restored(): MetadataMachine {
    const machine = new MetadataMachine();
    machine.restore(this.machine.snapshot());
    return machine;
  }

  partition(topic: string, number = 0): Partition {
    const found = this.machine.state.topics.get(topic)?.partitions[number];
    if (found === undefined) throw new Error(`no partition ${topic}/${number}`);
    return found;
  }

  tombstones(): string[] {
    return [...this.machine.state.tombstones.keys()].sort();
  }
}

/** A cluster of brokers b1 to bN. */
export function clusterOf(brokers: number, level = HIGHEST_LEVEL): Cluster {
  const cluster = new Cluster();
  cluster.level = level;
  cluster.initialise();
  for (let number = 1; number <= brokers; number += 1) cluster.register(`b${number}`);
  return cluster;
}

/** Verifiers that differ by a number. */
export function verifiersOf(byte: number): UserRecord["verifiers"] {
  const key = new Uint8Array([byte]);
  const verifier = { salt: key, iterations: 4_096, storedKey: key, serverKey: key };
  return { "sha-256": verifier, "sha-512": verifier };
}

/** A user who administers the cluster. */
export const root: UserRecord = {
  name: "root",
  verifiers: verifiersOf(1),
  grants: [{ right: "admin", topics: "*" }],
  createdAtMs: 1,
};

/** A member that joins the group `g` for the topic `t`. */
export function joining(member: string, more: Partial<Parameters<typeof joinGroup.apply>[1]> = {}) {
  const own = { group: "g", member, client: "", topics: ["t"], strategy: "range" } as const;
  return { ...own, sessionTimeoutMs: 10_000, instance: null, ...more };
}

/** The request that makes a member join. */
export function joinRequest(member: string, more: Partial<RequestOf<typeof joinGroupMethod>> = {}) {
  return { ...joining(member), returning: false, ...more };
}

/** A group as it was before its topics got their partitions. */
export function groupOf(
  name: string,
  ids: readonly string[],
  topics: readonly string[] = [],
  sessionTimeoutMs = 10_000,
): ConsumerGroup {
  const member = { client: "", topics, sessionTimeoutMs, joinedAtMs: 0, instance: null };
  const members = ids.map((id) => ({ id, ...member, isSuspended: false }));
  const dates = { born: 1, generation: 1, createdAtMs: 0, changedAtMs: 0 };
  return { name, strategy: "range", topics, members, partitions: [], ...dates };
}

/** What the leader of the first partition reports. */
export function said(more: Partial<PartitionReport> = {}): PartitionReport {
  return {
    groupId: "p/1/0",
    epoch: 1,
    leader: "r-b1",
    term: 2,
    membershipIndex: 1,
    voters: ["r-b1", "r-b2", "r-b3"],
    startOffset: 0,
    endOffset: 0,
    ...more,
  };
}

/** The same in a heartbeat. */
export function led(more: Partial<LedPartition> = {}): LedPartition {
  const { leader: _, ...report } = said({ term: 1 });
  return { ...report, sizeBytes: 100, ...more };
}

/** What a leading manager remembers that has heard nobody. */
export const nothingHeard = {
  silentMs: () => null,
  commitMs: () => null,
  repairing: () => new Map(),
  leaders: () => new Map(),
  led: () => undefined,
};

/** A sound replica in a heartbeat. */
export function hostedReplica(groupId = "p/1/0", epoch = 1) {
  return { groupId, epoch, quarantined: false, repairing: false };
}
