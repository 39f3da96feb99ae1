/**
 * This module simulates consumers of both of Kafka's group protocols in the group `g`. They follow
 * the Java client's steps, and record everything that would harm an application.
 */

import { concatBytes } from "../../../../lib/base/encoding/bytes.ts";
import { sleep } from "../../../../lib/base/time/clock.ts";
import { kafkaError } from "../../../../lib/gateways/kafka/wire/error_codes.ts";
import type { ApiName, KafkaRequestInput } from "../../../../lib/gateways/kafka/messages/mod.ts";
import { RemoteConnection } from "../../../../lib/gateways/kafka/remote/connection.ts";
import {
  assignedPartitions,
  subscriptionOf,
} from "../../../../lib/protocol/groups/kafka_assignment.ts";
import { GroupCluster } from "../../../coordinator/consumer_groups/group_cluster.ts";
import { assignmentOf } from "../../../manager/kafka_group_fixture.ts";
import { commitOf, subscription } from "./fixture.ts";

export const PARTITIONS = [0, 1, 2, 3, 4, 5];
const HEARTBEAT_MS = 700;
const RETRIABLE: readonly number[] = [
  kafkaError.coordinatorLoadInProgress,
  kafkaError.coordinatorNotAvailable,
  kafkaError.notCoordinator,
];

export type Kind = "range" | "cooperative-sticky" | "consumer";

/** Returns a subscription of version 1 to the topic `t`. */
export function subscriptionOwning(owned: readonly number[]): Uint8Array {
  const parts = [Uint8Array.of(0, 1), subscription("t").subarray(2)];
  return concatBytes([...parts, assignmentOf(...owned).subarray(2)]);
}

export function partitionsIn(assignment: Uint8Array): number[] {
  return assignedPartitions("consumer", assignment).map(({ partition }) => partition);
}

export class SimulatedGroup {
  readonly running = new Set<SimulatedMember>();
  /** The partitions with two owners, the unexpected errors, and the commits that were lost. */
  readonly faults: string[] = [];
  /** The last offset that was committed in each partition. */
  readonly offsets = PARTITIONS.map(() => -1);
  /** How far each commit advances a partition's offset. */
  offsetStep = 1;
  private started = 0;

  private constructor(readonly cluster: GroupCluster, readonly topicId: string) {}

  static async start(): Promise<SimulatedGroup> {
    const cluster = await GroupCluster.start(PARTITIONS.length);
    const { topics } = await cluster.kafka("Metadata", 12, {
      topics: [{ name: "t" }],
      allowAutoTopicCreation: false,
      includeTopicAuthorizedOperations: false,
    });
    return new SimulatedGroup(cluster, topics[0].topicId);
  }

  add(kind: Kind, instance: string | null = null): SimulatedMember {
    const Member = kind === "consumer" ? ConsumerMember : ClassicMember;
    const member = new Member(this, kind, this.started++, instance);
    this.running.add(member);
    member.start();
    return member;
  }

  /** Waits until the running members own all partitions in equal shares. */
  untilBalanced(withinMs = 20_000): Promise<void> {
    const share = PARTITIONS.length / this.running.size;
    const isBalanced = () => this.running.values().every(({ owned }) => owned.length === share);
    const isOver = () => this.faults.length > 0 || isBalanced();
    return this.cluster.time.until("all partitions are read", isOver, withinMs);
  }

  async stop(member: SimulatedMember): Promise<void> {
    await this.cluster.time.settle(member.stop());
    this.running.delete(member);
  }

  /** Returns the group's type and state, as ListGroups reports them. */
  async listed(): Promise<string> {
    const groups = [];
    for (const broker of [0, 1, 2]) {
      groups.push(...(await this.cluster.kafka("ListGroups", 5, {}, broker)).groups);
    }
    return groups.map(({ groupType, groupState }) => `${groupType} ${groupState}`).join();
  }
}

export abstract class SimulatedMember {
  owned: readonly number[] = [];
  memberId = "";
  generationId = -1;
  private isStopping = false;
  private loop = Promise.resolve();
  private connection: RemoteConnection | null = null;

  constructor(
    protected readonly group: SimulatedGroup,
    protected readonly kind: Kind,
    protected broker: number,
    protected readonly groupInstanceId: string | null,
  ) {}

  start(): void {
    this.loop = (async () => {
      while (!this.isStopping) {
        await this.heartbeat();
        await this.commit();
        await sleep(this.group.cluster.time.program.clock, HEARTBEAT_MS);
      }
    })().catch((thrown) => void this.group.faults.push(`${this.kind}: ${thrown}`));
  }

  async stop(): Promise<void> {
    this.isStopping = true;
    await this.loop;
    this.owned = [];
    await this.leave();
  }

  protected abstract heartbeat(): Promise<void>;
  protected abstract leave(): Promise<unknown>;

  protected get identity() {
    const { memberId, generationId, groupInstanceId } = this;
    return { groupId: "g", memberId, generationId, groupInstanceId };
  }

  /** Starts to consume these partitions, and checks that each resumes at its last commit. */
  protected async own(partitions: readonly number[]): Promise<void> {
    const { running, faults, offsets } = this.group;
    const added = partitions.filter((partition) => !this.owned.includes(partition));
    const taken = [...running].flatMap(({ owned }) => owned).filter((one) => added.includes(one));
    if (taken.length > 0) faults.push(`two members own ${taken}`);
    this.owned = partitions;
    if (added.length === 0) return;
    const request = { groupId: "g", topics: [{ name: "t", partitionIndexes: added }] };
    const { topics } = await this.ask("OffsetFetch", 7, request);
    for (const { partitionIndex, committedOffset } of topics[0].partitions) {
      if (committedOffset !== offsets[partitionIndex]) faults.push(`${partitionIndex} is rewound`);
    }
  }

  protected async commit(): Promise<void> {
    const { offsets, offsetStep, faults } = this.group;
    for (const partition of this.owned) {
      const offset = Math.max(0, offsets[partition] + offsetStep);
      const request = { ...this.identity, ...commitOf(partition, offset) };
      let code: number;
      do code =
        (await this.ask("OffsetCommit", 9, request)).topics[0].partitions[0].errorCode; while (
        RETRIABLE.includes(code)
      );
      if (code === kafkaError.none) offsets[partition] = offset;
      else faults.push(`${this.kind}: a commit failed with ${code}`);
    }
  }

  /** Sends a request, and repeats it after a lost connection or a retriable error. */
  protected async ask<Name extends ApiName>(
    name: Name,
    version: number,
    request: KafkaRequestInput<Name>,
  ) {
    const { program: { sockets, clock }, deployment: { brokers } } = this.group.cluster.time;
    for (;; await sleep(clock, 100)) {
      try {
        const { address } = brokers[this.broker % brokers.length];
        this.connection ??= await RemoteConnection.open(address, sockets, clock, 60_000);
        const response = await this.connection.call(name, version, request);
        if (!RETRIABLE.includes((response as { errorCode: number }).errorCode)) return response;
      } catch {
        this.connection?.close();
        this.connection = null;
        this.broker += 1;
      }
    }
  }

  protected requireSuccess({ errorCode }: { readonly errorCode: number }): void {
    if (errorCode !== kafkaError.none) throw new Error(`error ${errorCode}`);
  }
}

class ClassicMember extends SimulatedMember {
  protected async heartbeat(): Promise<void> {
    if (this.generationId >= 0) {
      const response = await this.ask("Heartbeat", 3, this.identity);
      const isStable = response.errorCode !== kafkaError.rebalanceInProgress;
      if (isStable) return this.requireSuccess(response);
      await this.commit();
    }
    while (!await this.rebalance());
  }

  /** Joins and syncs. Returns false if the member has to join again. */
  private async rebalance(): Promise<boolean> {
    if (this.kind === "range") this.owned = [];
    const joined = await this.ask("JoinGroup", 5, {
      ...this.identity,
      sessionTimeoutMs: 30_000,
      rebalanceTimeoutMs: 60_000,
      protocolType: "consumer",
      protocols: [{ name: this.kind, metadata: subscriptionOwning(this.owned) }],
    });
    this.memberId = joined.memberId;
    if (joined.errorCode === kafkaError.memberIdRequired) return false;
    this.requireSuccess(joined);
    this.generationId = joined.generationId!;
    const assignments = assign(joined.members);
    const synced = await this.ask("SyncGroup", 3, { ...this.identity, assignments });
    if (synced.errorCode === kafkaError.rebalanceInProgress) return false;
    this.requireSuccess(synced);
    const assigned = partitionsIn(synced.assignment);
    const hasRevoked = this.owned.some((partition) => !assigned.includes(partition));
    await this.own(assigned);
    return !hasRevoked;
  }

  protected async leave(): Promise<void> {
    if (this.groupInstanceId !== null) return;
    this.requireSuccess(await this.ask("LeaveGroup", 1, this.identity));
  }
}

/** Divides the partitions evenly, but withholds those that another member still owns. */
function assign(members: readonly { memberId: string; metadata: Uint8Array }[]) {
  const sorted = members.toSorted((left, right) => left.memberId < right.memberId ? -1 : 1);
  const ownerOf = (wanted: number) =>
    sorted.find(({ metadata }) =>
      subscriptionOf("consumer", metadata)!.owned.some(({ partition }) => partition === wanted)
    );
  return sorted.map((member, index) => {
    const share = PARTITIONS.filter((partition) => partition % sorted.length === index);
    const free = share.filter((partition) => (ownerOf(partition) ?? member) === member);
    return { memberId: member.memberId, assignment: assignmentOf(...free) };
  });
}

class ConsumerMember extends SimulatedMember {
  protected async heartbeat(): Promise<void> {
    const { memberEpoch, assignment } = await this.send(Math.max(0, this.generationId));
    this.generationId = memberEpoch;
    if (assignment === null) return;
    await this.commit();
    await this.own(assignment.topicPartitions.flatMap(({ partitions }) => partitions));
  }

  protected leave(): Promise<unknown> {
    return this.send(this.groupInstanceId === null ? -1 : -2);
  }

  private async send(memberEpoch: number) {
    this.memberId ||= `consumer-${this.broker}`;
    const owned = [{ topicId: this.group.topicId, partitions: [...this.owned] }];
    const response = await this.ask("ConsumerGroupHeartbeat", 1, {
      groupId: "g",
      memberId: this.memberId,
      memberEpoch,
      instanceId: this.groupInstanceId,
      rackId: null,
      rebalanceTimeoutMs: 60_000,
      subscribedTopicNames: ["t"],
      serverAssignor: null,
      topicPartitions: memberEpoch === 0 ? [] : owned,
    });
    this.requireSuccess(response);
    return response;
  }
}
