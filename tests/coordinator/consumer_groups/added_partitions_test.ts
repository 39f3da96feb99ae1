/**
 * These tests check that a consumer group that started at the end of a topic still reads all
 * messages of partitions that are added later.
 */

import { assertEquals } from "@std/assert";
import { textOf } from "../../../lib/base/encoding/bytes.ts";
import { SECOND_LEVEL, THIRD_LEVEL } from "../../../lib/base/stored_levels.ts";
import { MembershipState } from "../../../lib/coordinator/consumer_groups/membership_state.ts";
import { groupOf } from "../../manager/metadata/fixture.ts";
import { GroupCluster } from "./group_cluster.ts";

/**
 * Runs a member that starts at the end of the topic for a few seconds, and returns the values that
 * it received.
 */
async function consume(
  { client, time }: GroupCluster,
  meanwhile = async () => {},
): Promise<string[]> {
  const consumer = client.consumer("g", ["t"], { from: "latest" });
  const values: string[] = [];
  const reading = (async () => {
    for await (const { value } of consumer) values.push(textOf(value!));
  })();
  await time.run(2_000);
  await meanwhile();
  await time.run(1_000);
  await time.settle(Promise.all([consumer.stop(), reading]));
  return values;
}

Deno.test("a group that starts at the end reads added partitions and a recreated topic completely", async () => {
  const cluster = await GroupCluster.start(2);
  for (const partition of [0, 1]) await cluster.produce(partition, "old");
  const whileRunning = await consume(cluster, async () => {
    await cluster.growTopic(3);
    await cluster.produce(2, "added while a member runs");
  });
  assertEquals(whileRunning, ["added while a member runs"]);

  await cluster.growTopic(4);
  await cluster.produce(3, "added without members");
  await cluster.failOver();
  assertEquals(await consume(cluster), ["added without members"]);

  await cluster.deleteTopic();
  await cluster.createTopic(1);
  await cluster.produce(0, "recreated");
  assertEquals(await consume(cluster), ["recreated"]);
});

Deno.test("added partitions are recorded from feature level 3 on, survive a snapshot, and are deleted with their group", () => {
  const grown = (level: number) => {
    const members = new MembershipState();
    members.groups.set("g", groupOf("g", ["a"], ["t"]));
    members.groups.set("other", groupOf("other", ["a"], ["u"]));
    for (const version of [1, 2, 3]) {
      const partitions = ["p/1/0", "p/1/1", "p/1/2"].slice(0, version);
      members.updateTopics({ version, topics: [{ name: "t", partitions }] }, level);
    }
    return MembershipState.restore(members.store());
  };
  const addedIn = (members: MembershipState, group = "g") =>
    [0, 1, 2].filter((partition) => members.isAddedPartition(group, "t", partition));
  assertEquals(addedIn(grown(SECOND_LEVEL)), []);
  const members = grown(THIRD_LEVEL);
  assertEquals([addedIn(members), addedIn(members, "other")], [[1, 2], []]);
  members.removeGroup("g");
  assertEquals(addedIn(members), []);
});
