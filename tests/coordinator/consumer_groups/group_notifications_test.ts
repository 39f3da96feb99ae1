/** These tests check which members of a group are notified of a change to its assignment. */

import { assert, assertEquals } from "@std/assert";
import { AssignmentChanges } from "../../../lib/coordinator/consumer_groups/group_notifications.ts";
import {
  joinGroup,
  leaveGroup,
  releasePartitions,
} from "../../../lib/manager/metadata/migrations/single_member_commands.ts";
import { type Cluster, clusterOf, joining } from "../../manager/metadata/fixture.ts";

const MEMBERS = 50;

function join(cluster: Cluster, member: string): void {
  cluster.run(joinGroup, joining(member, { strategy: "round_robin" }));
}

/** Makes every member release its revoked partitions. */
function finishRebalance(cluster: Cluster): void {
  const { partitions } = cluster.machine.state.groups.get("g")!;
  for (const { raftGroupId, owner, target, generation } of partitions) {
    if (owner === target) continue;
    const released = { group: "g", member: owner, partitions: [{ raftGroupId, generation }] };
    cluster.run(releasePartitions, released);
  }
}

/** Returns the members that are affected by a change since `generation`. */
function affectedMembers(
  changes: AssignmentChanges,
  cluster: Cluster,
  generation: number,
): string[] {
  const group = cluster.machine.state.groups.get("g")!;
  return group.members.map(({ id }) => id).filter((id) =>
    !changes.isUpToDate(group, id, generation)
  );
}

Deno.test("a change affects only the members whose partitions it moves", () => {
  const cluster = clusterOf(3, 1).withTopic("t", 100);
  const changes = new AssignmentChanges();
  const observe = () => changes.observe(cluster.machine.state.groups);
  for (let at = 0; at < MEMBERS; at += 1) join(cluster, `m${10 + at}`);
  finishRebalance(cluster);
  observe();
  const group = () => cluster.machine.state.groups.get("g")!;
  let { generation } = group();
  assertEquals(affectedMembers(changes, cluster, generation), []);
  assertEquals(affectedMembers(changes, cluster, generation - 1).length, MEMBERS);

  join(cluster, "new");
  observe();
  const moving = group().partitions.filter(({ owner, target }) => owner !== target);
  const concerned = new Set(moving.flatMap(({ owner, target }) => [owner, target!]));
  assert(concerned.has("new") && concerned.size < 5);
  assertEquals(new Set(affectedMembers(changes, cluster, generation)), concerned);

  generation = group().generation;
  const [{ raftGroupId, owner, generation: granted }] = moving;
  const partitions = [{ raftGroupId, generation: granted }];
  cluster.run(releasePartitions, { group: "g", member: owner, partitions });
  observe();
  assertEquals(new Set(affectedMembers(changes, cluster, generation)), new Set([owner, "new"]));

  generation = group().generation;
  cluster.run(leaveGroup, { group: "g", member: "new" });
  observe();
  assert(affectedMembers(changes, cluster, generation).length < 5);
});

Deno.test("a change that was not observed affects every member", () => {
  const cluster = clusterOf(3, 1).withTopic("t", 4);
  const changes = new AssignmentChanges();
  join(cluster, "a");
  const { generation } = cluster.machine.state.groups.get("g")!;
  join(cluster, "b");
  changes.observe(cluster.machine.state.groups);
  assertEquals(affectedMembers(changes, cluster, generation), ["a", "b"]);
});
