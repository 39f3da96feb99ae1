/** This test interrupts the rebalance of a classic group with the failure of a process. */

import { assertEquals } from "@std/assert";
import { GroupCluster } from "../../../coordinator/consumer_groups/group_cluster.ts";
import { assignmentOf } from "../../../manager/kafka_group_fixture.ts";
import { joinOf } from "./fixture.ts";
import { subscriptionOwning } from "./simulated_members.ts";

/** Joins as a new process of a static member, and returns its identity. */
async function join(cluster: GroupCluster, owned: readonly number[]) {
  const protocols = [{ name: "cooperative-sticky", metadata: subscriptionOwning(owned) }];
  const request = { ...joinOf("g"), groupInstanceId: "a", protocols };
  const { memberId, generationId } = await cluster.kafka("JoinGroup", 5, request);
  return { groupId: "g", groupInstanceId: "a", memberId, generationId: generationId! };
}

function syncOf(member: Awaited<ReturnType<typeof join>>, ...assigned: number[]) {
  const assignments = [{ memberId: member.memberId, assignment: assignmentOf(...assigned) }];
  return { ...member, assignments };
}

Deno.test("a static member that restarts causes a rebalance only if it was revoking a partition", async () => {
  const cluster = await GroupCluster.start(2);
  const revoking = await join(cluster, [0, 1]);
  await cluster.kafka("SyncGroup", 3, syncOf(revoking, 0));
  const second = await join(cluster, [0]);
  await cluster.kafka("SyncGroup", 3, syncOf(second, 0, 1));
  const third = await join(cluster, []);
  assertEquals(
    [second.generationId > revoking.generationId, third.generationId],
    [true, second.generationId],
  );
});
