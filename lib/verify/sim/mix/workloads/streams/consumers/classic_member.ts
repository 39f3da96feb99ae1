/**
 * This module implements a member of a group with Kafka's classic protocol and eager rebalancing. It
 * follows the Java client's `AbstractCoordinator` and `ConsumerCoordinator`, and commits after polls.
 */

import { concatBytes, utf8, viewOf } from "../../../../../../base/encoding/bytes.ts";
import { kafkaError } from "../../../../../../gateways/kafka/wire/error_codes.ts";
import type { Session } from "../../../session.ts";
import type { MixWorld } from "../../../world.ts";
import { KafkaFetcher } from "../kafka/fetcher.ts";
import { type CoordinatorKey, KafkaSession } from "../kafka/session.ts";
import type { Deliveries } from "./deliveries.ts";

const SESSION_TIMEOUT_MS = 6_000;
const REBALANCE_TIMEOUT_MS = 4_000;
/** JoinGroup is answered only when the rebalance has ended. */
const REQUEST_TIMEOUT_MS = REBALANCE_TIMEOUT_MS + 5_000;
const HEARTBEAT_MS = 1_000;
const NO_USER_DATA = -1;

const codeOf = ({ errorCode }: { readonly errorCode: number }) => errorCode;

export class ClassicMember {
  private readonly kafka: KafkaSession;
  private readonly fetcher: KafkaFetcher;
  private readonly coordinator: CoordinatorKey;
  private memberId = "";
  private generationId = -1;
  /** The number of partitions that this member has assigned as the leader, or null. */
  private assignedCount: number | null = null;
  private isStopping = false;
  private readonly ended: Promise<void>;

  constructor(
    private readonly world: MixWorld,
    session: Session,
    private readonly groupId: string,
    private readonly topic: string,
    deliveries: Deliveries,
  ) {
    this.kafka = new KafkaSession(session, REQUEST_TIMEOUT_MS);
    this.fetcher = new KafkaFetcher(
      world,
      session,
      topic,
      deliveries.record.bind(deliveries, groupId),
    );
    this.coordinator = { key: groupId, keyType: 0 };
    world.judge.watch(this.ended = this.run());
  }

  stop(): Promise<void> {
    this.isStopping = true;
    return this.ended;
  }

  private get member() {
    const { groupId, memberId, generationId } = this;
    return { groupId, memberId, generationId };
  }

  private async run(): Promise<void> {
    const { kafka, coordinator } = this;
    while (!this.isStopping) {
      const partitions = await this.join();
      if (partitions !== null && await this.fetchOffsets(partitions)) await this.consume();
      else await kafka.pause(200);
    }
    await kafka.callCoordinator(coordinator, "LeaveGroup", 1, this.member, codeOf);
  }

  /** Resolves with the assigned partitions, or with null if the member must join again. */
  private async join(): Promise<number[] | null> {
    const { kafka, coordinator, fetcher, topic } = this;
    const { code, response } = await kafka.callCoordinator(coordinator, "JoinGroup", 5, {
      ...this.member,
      sessionTimeoutMs: SESSION_TIMEOUT_MS,
      rebalanceTimeoutMs: REBALANCE_TIMEOUT_MS,
      protocolType: "consumer",
      protocols: [{ name: "roundrobin", metadata: encode(topic, []) }],
    }, codeOf);
    if (code === kafkaError.none || code === kafkaError.memberIdRequired) {
      this.memberId = response.memberId;
    }
    if (!this.succeeded(code)) return null;
    const { members, generationId = -1, leader } = response;
    this.generationId = generationId;
    await fetcher.refresh();
    const all = [...Array(fetcher.partitionCount).keys()];
    this.assignedCount = leader === this.memberId ? all.length : null;
    const assignments = members.map(({ memberId }, at) => {
      const own = all.filter((partition) => partition % members.length === at);
      return { memberId, assignment: encode(topic, [own.length, ...own]) };
    });
    const request = { ...this.member, assignments };
    const synced = await kafka.callCoordinator(coordinator, "SyncGroup", 3, request, codeOf);
    return this.succeeded(synced.code) ? partitionsIn(synced.response.assignment) : null;
  }

  private async fetchOffsets(partitionIndexes: number[]): Promise<boolean> {
    const { kafka, coordinator, fetcher, groupId, topic: name } = this;
    fetcher.positions.clear();
    if (partitionIndexes.length === 0) return true;
    const request = { groupId, topics: [{ name, partitionIndexes }] };
    const { code, response } = await kafka
      .callCoordinator(coordinator, "OffsetFetch", 5, request, (one) => one.errorCode ?? 0);
    const partitions = response.topics[0]?.partitions ?? [];
    if (code !== kafkaError.none || partitions.some(codeOf)) return false;
    for (const { partitionIndex, committedOffset } of partitions) {
      fetcher.seek(partitionIndex, Math.max(0, committedOffset));
    }
    return true;
  }

  /** Resolves when the member must join again, or stops. */
  private async consume(): Promise<void> {
    const { world, kafka, coordinator, fetcher } = this;
    let committed = new Map(fetcher.positions);
    const isCurrent = () =>
      (this.assignedCount ?? fetcher.partitionCount) === fetcher.partitionCount;
    for (let heartbeatMs = world.nowMs; !this.isStopping && isCurrent();) {
      await fetcher.poll();
      if (world.nowMs - heartbeatMs < HEARTBEAT_MS && !this.isStopping) continue;
      heartbeatMs = world.nowMs;
      const moved = [...fetcher.positions].filter(([at, offset]) => committed.get(at) !== offset);
      if (moved.length > 0 && await this.commit(moved)) committed = new Map(fetcher.positions);
      const { code } = await kafka.callCoordinator(
        coordinator,
        "Heartbeat",
        3,
        this.member,
        codeOf,
      );
      if (!this.succeeded(code)) return;
    }
  }

  private async commit(offsets: readonly (readonly [number, number])[]): Promise<boolean> {
    const partitions = offsets.map(([partitionIndex, committedOffset]) => (
      { partitionIndex, committedOffset, committedMetadata: null }
    ));
    const { code } = await this.kafka.callCoordinator(
      this.coordinator,
      "OffsetCommit",
      7,
      { ...this.member, topics: [{ name: this.topic, partitions }] },
      ({ topics }) => {
        const code = topics[0].partitions.map(codeOf).find(Boolean) ?? kafkaError.none;
        // The Java client does not retry a commit for a partition that no longer exists.
        return code === kafkaError.unknownTopicOrPartition ? kafkaError.unknown : code;
      },
    );
    return code === kafkaError.none;
  }

  private succeeded(code: number): boolean {
    if (code === kafkaError.unknownMemberId) this.memberId = "";
    return code === kafkaError.none;
  }
}

/** Encodes version 0 of a subscription or an assignment, in which `numbers` follow the one topic. */
function encode(topic: string, numbers: readonly number[]): Uint8Array {
  const name = utf8(topic);
  const tail = new Uint8Array(4 * numbers.length + 4);
  for (const [at, number] of [...numbers, NO_USER_DATA].entries()) {
    viewOf(tail).setInt32(4 * at, number);
  }
  return concatBytes([Uint8Array.of(0, 0, 0, 0, 0, 1, 0, name.length), name, tail]);
}

function partitionsIn(assignment: Uint8Array): number[] {
  if (assignment.length === 0) return [];
  const view = viewOf(assignment);
  const start = 8 + view.getInt16(6);
  return Array.from({ length: view.getInt32(start) }, (_, at) => view.getInt32(start + 4 * at + 4));
}
