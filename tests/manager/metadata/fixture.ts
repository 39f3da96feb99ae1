/** This module wraps a metadata state machine with helpers for its commands. */

import { HIGHEST_LEVEL } from "../../../lib/base/levels.ts";
import type { UserRecord } from "../../../lib/protocol/users.ts";
import {
  declareLiveness,
  initialise,
  registerBroker,
} from "../../../lib/manager/metadata/brokers.ts";
import {
  type Command,
  decodeCommandResult,
  encodeCommand,
} from "../../../lib/manager/metadata/command.ts";
import type { joinGroup } from "../../../lib/manager/metadata/migrations/single_member_commands.ts";
import { MetadataMachine } from "../../../lib/manager/metadata/machine.ts";
import {
  type PartitionReport,
  report,
  type ReportFields,
} from "../../../lib/manager/metadata/reports.ts";
import { createTopic } from "../../../lib/manager/metadata/topics.ts";
import type { Partition } from "../../../lib/manager/metadata/state.ts";
import type { ConsumerGroup } from "../../../lib/manager/metadata/groups/group_records.ts";
import { movePartition } from "../../../lib/manager/metadata/moves.ts";
import { joinGroupMethod, type LedPartition, type RequestOf } from "../../../lib/protocol/mod.ts";

export const unlimited = { retentionBytes: 0, retentionMs: 0 };

export class Cluster {
  readonly machine = new MetadataMachine();
  index = 0;
  /** The feature level. This state machine changes groups only at level 1. */
  level = HIGHEST_LEVEL;
  /** The base timestamp. A command's timestamp is this value plus its log index. */
  timeMs = 1_700_000_000_000;

  /** Applies a command as the next log entry, and throws its refusal. */
  run<Fields, Reply>(command: Command<Fields, Reply>, fields: Fields, requestId = ""): Reply {
    return decodeCommandResult(command, this.apply(encodeCommand(command, fields, requestId)));
  }

  apply(bytes: Uint8Array): Uint8Array {
    const index = this.index += 1;
    const { timeMs, level } = this;
    return this.machine.apply(bytes, { index, term: 1, timeMs: timeMs + index, level });
  }

  initialise(): void {
    this.run(initialise, { clusterId: "c1", isClosed: false });
  }

  register(id: string, replicaId = `r-${id}`, rack = "", server = ""): void {
    const addresses = { address: `${id}:9101`, publicAddress: "" };
    this.run(registerBroker, { id, replicaId, ...addresses, rack, server });
  }

  declareDead(...dead: string[]): void {
    this.run(declareLiveness, { term: 1, dead, alive: [] });
  }

  createTopic(name: string, partitions = 1, requestId = ""): void {
    this.run(createTopic, { name, partitions, settings: unlimited }, requestId);
  }

  /** Creates a topic and returns the cluster, for chaining. */
  withTopic(name: string, partitions = 1): this {
    this.createTopic(name, partitions);
    return this;
  }

  /** Moves a topic's first partition. */
  move(topic: string, ...brokers: string[]): void {
    this.run(movePartition, { topic, partition: 0, brokers });
  }

  report(fields: Partial<ReportFields>): void {
    this.run(report, { partitions: [], retired: [], tombstones: [], replicas: [], ...fields });
  }

  /** Returns a second state machine that is restored from a snapshot of this one. */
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

/** Returns a cluster with the brokers b1 to bN. */
export function clusterOf(brokers: number, level = HIGHEST_LEVEL): Cluster {
  const cluster = new Cluster();
  cluster.level = level;
  cluster.initialise();
  for (let number = 1; number <= brokers; number += 1) cluster.register(`b${number}`);
  return cluster;
}

/** Returns password verifiers that are derived from one byte. */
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

/** Returns the fields with which a member joins the group `g` for the topic `t`. */
export function joining(member: string, more: Partial<Parameters<typeof joinGroup.apply>[1]> = {}) {
  const defaults = { group: "g", member, client: "", topics: ["t"], strategy: "range" } as const;
  return { ...defaults, sessionTimeoutMs: 10_000, instance: null, ...more };
}

/** Returns a member's join request. */
export function joinRequest(member: string, more: Partial<RequestOf<typeof joinGroupMethod>> = {}) {
  return { ...joining(member), returning: false, ...more };
}

/** Returns a group record that has members but no partitions yet. */
export function groupOf(
  name: string,
  ids: readonly string[],
  topics: readonly string[] = [],
  sessionTimeoutMs = 10_000,
): ConsumerGroup {
  const member = { client: "", topics, sessionTimeoutMs, joinedAtMs: 0, instance: null };
  const members = ids.map((id) => ({ id, ...member, isSuspended: false, classic: null }));
  const dates = { born: 1, generation: 1, createdAtMs: 0, changedAtMs: 0 };
  return { name, strategy: "range", topics, members, partitions: [], ...dates };
}

/** Returns a report from the leader of the first partition. */
export function leaderReport(more: Partial<PartitionReport> = {}): PartitionReport {
  return {
    raftGroupId: "p/1/0",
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

/** Returns the same report in the form that a heartbeat carries. */
export function led(more: Partial<LedPartition> = {}): LedPartition {
  const { leader: _, ...report } = leaderReport({ term: 1 });
  return { ...report, sizeBytes: 100, ...more };
}

/** The in-memory state of a leader that has received no heartbeats. */
export const emptyLeaderMemory = {
  unresponsiveMs: () => null,
  commitMs: () => null,
  disk: () => undefined,
  repairing: () => new Map(),
  leaders: () => new Map(),
  led: () => undefined,
};

/** Returns an intact replica in the form that a heartbeat carries. */
export function hostedReplica(raftGroupId = "p/1/0", epoch = 1) {
  return { raftGroupId, epoch, quarantined: false, repairing: false };
}
