import { assert, assertEquals } from "@std/assert";
import { limits } from "../../../lib/base/limits.ts";
import { joinMembers } from "../../../lib/queue/metadata/group_batches.ts";
import type { ConsumerGroup } from "../../../lib/queue/metadata/group_records.ts";
import { joinGroup } from "../../../lib/queue/metadata/groups.ts";
import { clusterOf, joining } from "../metadata/fixture.ts";
import { processorMs } from "../../processor_time.ts";

Deno.test("members of many groups that join together are judged by each other, at one look", () => {
  const cluster = clusterOf(3, 1).withTopic("t", 1_024);
  cluster.run(joinGroup, joining("a", { group: "first" }));
  const groups = cluster.machine.state.groups as Map<string, ConsumerGroup>;
  for (let at = 3; at < limits.groupsPartitions / 1_024; at += 1) {
    groups.set(`g${at}`, { ...groups.get("first")!, name: `g${at}` });
  }
  let looks = 0;
  groups.values = () => {
    looks += 1;
    return Map.prototype.values.call(groups);
  };
  const joins = ["x", "y", "z"]
    .map((name) => ({ fields: joining("a", { group: name }), returning: false }));
  const { refusals } = cluster.run(joinMembers, { joins });
  assertEquals(refusals.map((refusal) => refusal?.code), [
    undefined,
    undefined,
    "too_many_groups",
  ]);
  assertEquals(looks, 1);
});

Deno.test("attack: thousands of members take one place of a large group after each other", () => {
  const cluster = clusterOf(3, 1);
  const topics = ["t", "u", "v", "w"];
  for (const topic of topics) cluster.createTopic(topic, limits.topicPartitions);
  cluster.run(joinGroup, joining("a", { topics, instance: "one" }));
  const joins = Array.from({ length: 8_000 }, (_, at) => ({
    fields: joining(`m${at}`, { topics, instance: "one" }),
    returning: false,
  }));
  const startMs = processorMs();
  cluster.run(joinMembers, { joins });
  const tookMs = Math.round(processorMs() - startMs);
  assertEquals(cluster.machine.state.groups.get("g")?.members.map(({ id }) => id), ["m7999"]);
  // All managers wait meanwhile.
  assert(tookMs < 1_500, `${tookMs} ms`);
});
