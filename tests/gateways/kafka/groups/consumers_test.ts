/**
 * These tests check consumers with `group.protocol=consumer`, whose partitions the server assigns
 * (KIP-848).
 */

import { assertEquals } from "@std/assert";
import { kafkaError } from "../../../../lib/gateways/kafka/wire/error_codes.ts";
import type { KafkaRequestInput } from "../../../../lib/gateways/kafka/messages/mod.ts";
import { GroupsWorld, TOPIC_ID } from "./fixture.ts";

/** A heartbeat of member `a` that reports no changes. */
const UNCHANGED_HEARTBEAT = {
  groupId: "g",
  memberId: "a",
  memberEpoch: 1,
  instanceId: null,
  rackId: null,
  rebalanceTimeoutMs: -1,
  subscribedTopicNames: null,
  serverAssignor: null,
  topicPartitions: null,
};

/**
 * A consumer that behaves like the Java client. It reports the partitions that it owns, and commits
 * before it releases one.
 */
class JavaConsumer {
  epoch = 0;
  owned: readonly number[] = [];
  /** The owned partitions that the consumer last reported. */
  private reported: string | null = null;

  constructor(
    private readonly world: GroupsWorld,
    readonly memberId: string,
    private readonly more: { instanceId?: string; serverAssignor?: string } = {},
  ) {}

  async heartbeat(memberEpoch = this.epoch) {
    const topicPartitions = memberEpoch === 0
      ? []
      : [{ topicId: TOPIC_ID, partitions: [...this.owned] }];
    const isNews = memberEpoch === 0 || this.reported !== this.owned.join();
    this.reported = this.owned.join();
    const response = await this.world.ask("ConsumerGroupHeartbeat", {
      ...UNCHANGED_HEARTBEAT,
      memberId: this.memberId,
      memberEpoch,
      rebalanceTimeoutMs: 30_000,
      ...this.more,
      ...(memberEpoch === 0 ? { subscribedTopicNames: ["t"] } : { serverAssignor: null }),
      topicPartitions: isNews ? topicPartitions : null,
    });
    if (response.errorCode === kafkaError.none) this.epoch = response.memberEpoch;
    return response;
  }

  /** Accepts the assignment from a heartbeat, and reports it back. */
  async reconcile(): Promise<readonly number[]> {
    const { assignment } = await this.heartbeat();
    if (assignment !== null) {
      this.owned = assignment.topicPartitions.flatMap(({ partitions }) => [...partitions]);
      await this.heartbeat();
    }
    return this.owned;
  }

  commit(partition: number, offset: number): Promise<number> {
    const member = { groupId: "g", memberId: this.memberId, generationId: this.epoch };
    return this.world.commit(member, partition, offset, "a remark");
  }
}

Deno.test("a partition moves once its consumer has committed and released it", async () => {
  using world = await GroupsWorld.start();
  const first = new JavaConsumer(world, "a");
  assertEquals(await first.reconcile(), [0, 1, 2, 3, 4, 5]);
  const second = new JavaConsumer(world, "b");
  assertEquals(await second.reconcile(), [], "all are still another one's");

  const { assignment } = await first.heartbeat();
  const kept = assignment!.topicPartitions.flatMap(({ partitions }) => [...partitions]);
  assertEquals(kept.length, 3);
  const moved = first.owned.filter((partition) => !kept.includes(partition));
  assertEquals(await first.commit(moved[0], 7), kafkaError.none);
  assertEquals(await second.reconcile(), [], "it was not released yet");
  first.owned = kept;
  const beforeRelease = { groupId: "g", memberId: "a", generationId: first.epoch };
  assertEquals((await first.heartbeat()).assignment, null, "nothing new for it");
  assertEquals(await second.reconcile(), moved);
  assertEquals(await world.commit(beforeRelease, moved[0], 9), kafkaError.staleMemberEpoch);
  assertEquals(await first.commit(moved[0], 9), kafkaError.none, "its epoch is current");
  assertEquals(await second.commit(moved[0], 8), kafkaError.none);

  const { groups: [described] } = await world.ask("ConsumerGroupDescribe", {
    groupIds: ["g"],
    includeAuthorizedOperations: false,
  });
  assertEquals([described.groupState, described.assignorName], ["Stable", "uniform"]);
  assertEquals(
    described.members.map(({ memberId, assignment }) => [
      memberId,
      assignment.topicPartitions[0].partitions,
    ]),
    [["a", kept], ["b", moved]],
  );
  assertEquals((await second.heartbeat(-1)).memberEpoch, -1);
  assertEquals((await first.reconcile()).length, 6);
});

Deno.test("a commit under the epoch of an earlier assignment is rejected", async () => {
  using world = await GroupsWorld.start();
  const first = new JavaConsumer(world, "a");
  await first.reconcile();
  const stale = { groupId: "g", memberId: "a", generationId: first.epoch };
  const second = new JavaConsumer(world, "b");
  await second.reconcile();
  const [kept] = await first.reconcile();
  const [moved] = await second.reconcile();
  await second.heartbeat(-1);
  assertEquals((await first.reconcile()).length, 6);
  assertEquals(await world.commit(stale, moved, 10, ""), kafkaError.staleMemberEpoch);
  assertEquals(await world.commit(stale, kept, 10, ""), kafkaError.none, "it never moved");
  assertEquals(await first.commit(moved, 10), kafkaError.none);
});

Deno.test("a consumer that was removed, or replaced under its instance id, gets an error", async () => {
  using world = await GroupsWorld.start();
  const first = new JavaConsumer(world, "a", { instanceId: "place" });
  await first.reconcile();
  assertEquals((await first.heartbeat(-2)).memberEpoch, -2);
  const next = new JavaConsumer(world, "b", { instanceId: "place" });
  assertEquals((await next.reconcile()).length, 6);
  first.epoch = 1;
  assertEquals((await first.heartbeat()).errorCode, kafkaError.fencedInstanceId);
  await next.heartbeat(-1);
  assertEquals((await next.heartbeat(5)).errorCode, kafkaError.unknownMemberId);
  const other = new JavaConsumer(world, "c", { serverAssignor: "mine" });
  assertEquals((await other.heartbeat()).errorCode, kafkaError.unsupportedAssignor);
});

/**
 * Returns a function that sends one member's heartbeat with the given fields, and returns an error
 * or the number of assigned partitions.
 */
function heartbeatSender(world: GroupsWorld) {
  return async (
    fields: Partial<KafkaRequestInput<"ConsumerGroupHeartbeat">>,
    broker: 1 | 2 = 1,
  ) => {
    const response = await world.ask("ConsumerGroupHeartbeat", {
      ...UNCHANGED_HEARTBEAT,
      ...(fields.memberEpoch === 0 ? { rebalanceTimeoutMs: 30_000, topicPartitions: [] } : {}),
      ...fields,
    }, { broker });
    if (response.errorCode !== kafkaError.none) return { error: response.errorCode };
    return response.assignment?.topicPartitions.flatMap(({ partitions }) => partitions).length;
  };
}

Deno.test("a pattern matches topics that are created later, even after a change of broker", async () => {
  using world = await GroupsWorld.start();
  const heartbeat = heartbeatSender(world);
  world.topicNames = ["other", "s"];
  assertEquals(await heartbeat({ memberEpoch: 0, subscribedTopicRegex: "(" }), {
    error: kafkaError.invalidRegularExpression,
  });
  assertEquals(await heartbeat({ memberEpoch: 0, subscribedTopicRegex: "s|t" }), 0);
  assertEquals(
    await heartbeat({}, 2),
    { error: kafkaError.notCoordinator },
    "it is to say all again",
  );
  assertEquals(await heartbeat({ subscribedTopicRegex: "s|t" }, 2), 0);
  world.topicNames = ["other", "s", "t"];
  await world.advance(2_000);
  assertEquals(await heartbeat({}, 2), 6);
  assertEquals(await heartbeat({ subscribedTopicRegex: "s" }, 2), 0);
});

Deno.test("a consumer that was removed cannot rejoin silently by listing its topics", async () => {
  using world = await GroupsWorld.start();
  const heartbeat = heartbeatSender(world);
  assertEquals(await heartbeat({ memberEpoch: 0, subscribedTopicNames: ["t"] }), 6);
  await heartbeat({ memberEpoch: -1 });
  assertEquals(await heartbeat({ subscribedTopicNames: ["t"] }), {
    error: kafkaError.unknownMemberId,
  });
});
