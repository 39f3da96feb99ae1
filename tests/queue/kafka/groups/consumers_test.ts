/** Consumers with `group.protocol=consumer`: the servers divide partitions among them. */

import { assert, assertEquals } from "@std/assert";
import { kafkaError } from "../../../../lib/queue/kafka/error_codes.ts";
import type { Asked } from "../../../../lib/queue/kafka/messages/mod.ts";
import { GroupsWorld, TOPIC_ID } from "./fixture.ts";

/** A heartbeat of member `a` that says nothing new. */
const SILENT = {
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

/** A consumer as Java's is one: it reports what it owns, and commits before it lets go. */
class JavaConsumer {
  epoch = 0;
  owned: readonly number[] = [];
  /** The owned partitions that it has reported last. */
  private reported: string | null = null;

  constructor(
    private readonly world: GroupsWorld,
    readonly memberId: string,
    private readonly more: { instanceId?: string; serverAssignor?: string } = {},
  ) {}

  async beat(memberEpoch = this.epoch) {
    const topicPartitions = [{ topicId: TOPIC_ID, partitions: [...this.owned] }];
    const isNews = memberEpoch === 0 || this.reported !== this.owned.join();
    this.reported = this.owned.join();
    const answer = await this.world.ask("ConsumerGroupHeartbeat", {
      ...SILENT,
      memberId: this.memberId,
      memberEpoch,
      rebalanceTimeoutMs: 30_000,
      ...this.more,
      ...(memberEpoch === 0 ? { subscribedTopicNames: ["t"] } : { serverAssignor: null }),
      topicPartitions: isNews ? topicPartitions : null,
    });
    if (answer.errorCode === kafkaError.none) this.epoch = answer.memberEpoch;
    return answer;
  }

  /** Takes what it is told, and reports it. */
  async reconcile(): Promise<readonly number[]> {
    const { assignment } = await this.beat();
    if (assignment !== null) {
      this.owned = assignment.topicPartitions.flatMap(({ partitions }) => [...partitions]);
      await this.beat();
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

  const { assignment } = await first.beat();
  const kept = assignment!.topicPartitions.flatMap(({ partitions }) => [...partitions]);
  assertEquals(kept.length, 3);
  const moved = first.owned.filter((partition) => !kept.includes(partition));
  assertEquals(await first.commit(moved[0], 7), kafkaError.none);
  assertEquals(await second.reconcile(), [], "it was not released yet");
  first.owned = kept;
  assertEquals((await first.beat()).assignment, null, "nothing new for it");
  assertEquals(await second.reconcile(), moved);
  assertEquals(await first.commit(moved[0], 9), kafkaError.staleMemberEpoch);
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
  assertEquals((await second.beat(-1)).memberEpoch, -1);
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
  await second.beat(-1);
  assertEquals((await first.reconcile()).length, 6);
  assertEquals(await world.commit(stale, moved, 10, ""), kafkaError.staleMemberEpoch);
  assertEquals(await world.commit(stale, kept, 10, ""), kafkaError.none, "it never moved");
  assertEquals(await first.commit(moved, 10), kafkaError.none);
});

Deno.test("a consumer that was expelled, or replaced under its instance, is told so", async () => {
  using world = await GroupsWorld.start();
  const first = new JavaConsumer(world, "a", { instanceId: "place" });
  await first.reconcile();
  assertEquals((await first.beat(-2)).memberEpoch, -2);
  const next = new JavaConsumer(world, "b", { instanceId: "place" });
  assertEquals((await next.reconcile()).length, 6);
  first.epoch = 1;
  assertEquals((await first.beat()).errorCode, kafkaError.fencedInstanceId);
  await next.beat(-1);
  assertEquals((await next.beat(5)).errorCode, kafkaError.unknownMemberId);
  const other = new JavaConsumer(world, "c", { serverAssignor: "mine" });
  assertEquals((await other.beat()).errorCode, kafkaError.unsupportedAssignor);
});

Deno.test("members that divide partitions among themselves have their group to themselves", async () => {
  using world = await GroupsWorld.start();
  await world.join("g");
  const consumer = new JavaConsumer(world, "a");
  const { errorCode, errorMessage } = await consumer.beat();
  assertEquals(errorCode, kafkaError.groupIdNotFound);
  assert(errorMessage?.includes("divide the partitions among themselves"));
});

/** Heartbeats of one member, which say only what is given; they give an error, or a count of partitions. */
function beatsOf(world: GroupsWorld) {
  return async (said: Partial<Asked<"ConsumerGroupHeartbeat">>, broker: 1 | 2 = 1) => {
    const answer = await world.ask("ConsumerGroupHeartbeat", { ...SILENT, ...said }, { broker });
    if (answer.errorCode !== kafkaError.none) return { error: answer.errorCode };
    return answer.assignment?.topicPartitions.flatMap(({ partitions }) => partitions).length;
  };
}

Deno.test("a pattern finds topics that come later, also after a change of brokers", async () => {
  using world = await GroupsWorld.start();
  const beat = beatsOf(world);
  world.topicNames = ["other", "s"];
  assertEquals(await beat({ memberEpoch: 0, subscribedTopicRegex: "(" }), {
    error: kafkaError.invalidRegularExpression,
  });
  assertEquals(await beat({ memberEpoch: 0, subscribedTopicRegex: "s|t" }), 0);
  assertEquals(await beat({}, 2), { error: kafkaError.notCoordinator }, "it is to say all again");
  assertEquals(await beat({ subscribedTopicRegex: "s|t" }, 2), 0);
  world.topicNames = ["other", "s", "t"];
  await world.pass(2_000);
  assertEquals(await beat({}, 2), 6);
  assertEquals(await beat({ subscribedTopicRegex: "s" }, 2), 0);
});

Deno.test("a consumer that has lost its place does not slip in again by naming its topics", async () => {
  using world = await GroupsWorld.start();
  const beat = beatsOf(world);
  assertEquals(await beat({ memberEpoch: 0, subscribedTopicNames: ["t"] }), 6);
  await beat({ memberEpoch: -1 });
  assertEquals(await beat({ subscribedTopicNames: ["t"] }), { error: kafkaError.unknownMemberId });
});
