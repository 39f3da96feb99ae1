/**
 * This module runs the consumer group handlers on real managers and partitions, in virtual time.
 */

import { TrilogError } from "../../../../lib/base/errors.ts";
import { utf8 } from "../../../../lib/base/encoding/bytes.ts";
import { sleep } from "../../../../lib/base/time/clock.ts";
import { instantOffsets } from "../../../broker/instant_offsets.ts";
import {
  commitKafkaOffset,
  fetchKafkaOffset,
  type GroupOffsets,
} from "../../../../lib/coordinator/consumer_groups/offset_service.ts";
import type { ServedPartition } from "../../../../lib/broker/served_partition.ts";
import { Dispatcher } from "../../../../lib/gateways/kafka/dispatcher.ts";
import type { GroupsHost } from "../../../../lib/gateways/kafka/groups/host.ts";
import { groupHandlers } from "../../../../lib/gateways/kafka/groups/mod.ts";
import {
  type ApiName,
  apis,
  type DecodedKafkaResponse,
  type KafkaRequestInput,
} from "../../../../lib/gateways/kafka/messages/mod.ts";
import { PartitionMachine } from "../../../../lib/partition/machine.ts";
import {
  listOffsetsMethod,
  storedOffsetMethod,
  storeOffsetMethod,
} from "../../../../lib/protocol/mod.ts";
import { topicOf } from "../../../client/topic_metadata.ts";
import { KafkaMembers } from "../../../manager/kafka_group_fixture.ts";
import { Applier } from "../../../partition/support.ts";
import { dispatch, HOST, PEER } from "../peer.ts";
import { forwardedOffsets } from "../../../../lib/broker/links/offset_forwarding.ts";

const PARTITIONS = 6;
const LEADERLESS = { raftGroupId: "p", replicas: [], leader: null, leaderTerm: 0 };

/** Returns a partition that is led locally and applies commands immediately. */
function partition(): { readonly machine: PartitionMachine; readonly kept: GroupOffsets } {
  const machine = new PartitionMachine();
  const applier = new Applier(machine);
  const replica = {
    readBarrier: () => Promise.resolve(),
    propose: (data: Uint8Array) => Promise.resolve({ response: applier.data(data) }),
  };
  const served = { machine, replica, requireLeader: () => {} };
  const kept = forwardedOffsets(
    instantOffsets,
    served as unknown as ServedPartition,
  );
  return { machine, kept };
}

/** The managers as a client without permissions sees them. */
const refusing = {
  request: () => Promise.reject(new TrilogError("not_authorized", "Cannot consume topic: test")),
};

/**
 * Returns the newest version of an API in which a request has a single group and identifies topics
 * by name.
 */
export function newestOf(name: ApiName): number {
  const plain: Partial<Record<ApiName, number>> = {
    Produce: 12,
    Fetch: 12,
    DeleteTopics: 5,
    FindCoordinator: 3,
    OffsetCommit: 9,
    OffsetFetch: 7,
  };
  return plain[name] ?? apis[name].versions[1];
}

/** The id of the only topic. */
export const TOPIC_ID = "0".repeat(31) + "7";

export class GroupsWorld {
  /** The two brokers, by node id. */
  private readonly brokers: Readonly<Record<1 | 2, Dispatcher>>;
  private readonly partitions = Array.from({ length: PARTITIONS }, partition);
  private requests = 0;
  /** The names that the brokers report as the list of all topics. */
  topicNames: readonly string[] = ["t"];
  /** A topic that the client may not consume. */
  forbidden = "";
  /** Partitions from this number on have no leader, so requests for them time out. */
  leaderlessFrom = Infinity;
  /** Whether the brokers are disconnected from each other. */
  isSplit = false;

  constructor(private readonly members: KafkaMembers) {
    const broker = (nodeId: number) => new Dispatcher(groupHandlers(this.host(nodeId)));
    this.brokers = { 1: broker(1), 2: broker(2) };
  }

  static async start(): Promise<GroupsWorld> {
    return new GroupsWorld(await KafkaMembers.start());
  }

  [Symbol.dispose](): void {
    this.members.managers.stop();
  }

  /**
   * Sends a request to a broker, by default in the version from {@link newestOf}. Omitted fields
   * have their defaults.
   */
  ask<Name extends ApiName>(
    name: Name,
    request: Partial<KafkaRequestInput<Name>>,
    { version = newestOf(name), broker = 1 as 1 | 2 } = {},
  ): Promise<DecodedKafkaResponse<Name>> {
    const allows = (_: string, topic: string) =>
      this.forbidden === "" || ![this.forbidden, "*"].includes(topic);
    const managers = this.forbidden === "" ? this.host(1).managers : refusing;
    const peer = { ...PEER, allows, managers, groups: managers };
    const response = dispatch(
      this.brokers[broker],
      name,
      version,
      request as KafkaRequestInput<Name>,
      peer,
    );
    return this.members.managers.clock.settle(response);
  }

  /** Commits an offset in one partition and returns the error code. */
  async commit(
    member: Partial<KafkaRequestInput<"OffsetCommit">>,
    ...offset: Parameters<typeof commitOf>
  ) {
    const { topics } = await this.ask("OffsetCommit", { ...member, ...commitOf(...offset) });
    return topics[0].partitions[0].errorCode;
  }

  async advance(delayMs: number): Promise<void> {
    const { clock } = this.members.managers;
    await clock.settle(sleep(clock, delayMs));
  }

  /** Joins a group as its only member, in a stable generation. */
  async join(groupId: string) {
    const { memberId, generationId } = await this.ask("JoinGroup", joinOf(groupId), { version: 3 });
    const member = { groupId, memberId, generationId: generationId! };
    await this.ask("SyncGroup", { ...member, assignments: [] });
    return member;
  }

  private host(nodeId: number): GroupsHost {
    const request: GroupsHost["groups"]["request"] = (method, request) =>
      this.members.ask(method, request);
    return {
      clock: this.members.managers.clock,
      logger: HOST.logger,
      managers: { request },
      groups: { request, onBehalfOf: () => ({ request }) },
      topicIds: {
        namesOf: (ids) => Promise.resolve(new Map(ids.includes(TOPIC_ID) ? [[TOPIC_ID, "t"]] : [])),
        raftGroupsOf: () => Promise.resolve(new Map([["t", Array(PARTITIONS).fill("p")]])),
        idsOf: (names) => Promise.resolve(new Map(names.map((name) => [name, TOPIC_ID]))),
        allNames: () => Promise.resolve(this.topicNames),
      },
      newRequestId: () => `request-${nodeId}-${this.requests++}`,
      nodes: () => {
        const node = (nodeId: number) => ({ nodeId, host: "h", port: 9 });
        const isConnected = (other: number) => other === nodeId || !this.isSplit;
        const alive = [2, 1].map((other) => ({ ...node(other), isConnected: isConnected(other) }));
        return Promise.resolve({ self: node(nodeId), alive });
      },
      client: {
        topic: (name) => Promise.resolve(topicOf(name, PARTITIONS, 1, LEADERLESS)),
        partitionRequest: async (topic, index, method, request, { deadlineMs }) => {
          if (index >= this.leaderlessFrom) {
            await sleep(this.members.managers.clock, deadlineMs);
            throw new TrilogError("unavailable", `no leader of ${topic}/${index}`);
          }
          const found = topic === "t" ? this.partitions[index] : undefined;
          if (found === undefined) throw new TrilogError("no_such_topic", `no ${topic}/${index}`);
          if (method.name === listOffsetsMethod.name) {
            const { startOffset: offset } = found.machine;
            return method.answer.decode(listOffsetsMethod.answer.encode({ offset }), method.name);
          }
          const full = { ...request, groupId: "p", epoch: 1 };
          const [run, { answer: response }] = method.name === storeOffsetMethod.name
            ? [commitKafkaOffset, storeOffsetMethod]
            : [fetchKafkaOffset, storedOffsetMethod];
          const result = await run(found.kept, full as never);
          return method.answer.decode(response.encode(result as never), method.name);
        },
      },
    };
  }
}

/** Returns the join metadata of a consumer that subscribes to one topic. */
export function subscription(topic: string): Uint8Array {
  return Uint8Array.of(0, 0, 0, 0, 0, 1, 0, topic.length, ...utf8(topic), 255, 255, 255, 255);
}

/** Returns the first JoinGroup request of a consumer. */
export function joinOf(
  groupId: string,
  metadata = subscription("t"),
): KafkaRequestInput<"JoinGroup"> {
  const timeouts = { sessionTimeoutMs: 10_000, rebalanceTimeoutMs: 10_000 };
  const protocols = [{ name: "range", metadata }];
  return { groupId, memberId: "", ...timeouts, protocolType: "consumer", protocols };
}

export const NO_MEMBER = { memberId: "", generationId: -1 };

/** Returns the `topics` field of a commit in one partition. */
export function commitOf(
  partitionIndex: number,
  committedOffset: number,
  committedMetadata: string | null = null,
  name = "t",
  committedLeaderEpoch = 0,
) {
  const partition = { partitionIndex, committedOffset, committedMetadata, committedLeaderEpoch };
  return { topics: [{ name, partitions: [partition] }] };
}
