/** These tests check the committed offsets of groups and HTTP consumers, which coordinators store. */

import { assert, assertEquals } from "@std/assert";
import {
  claimMethod,
  commitMethod,
  committedOffsetMethod,
  COORDINATOR_TOPIC,
  deleteGroupMethod,
  groupRequestMethod,
  type Method,
  storedOffsetMethod,
  storeOffsetMethod,
} from "../../lib/protocol/mod.ts";
import {
  consumerPositionMethod,
  deleteConsumerMethod,
  dequeueMethod,
} from "../../lib/protocol/registrations/broker_methods.ts";
import { coordinatorPartitionOf } from "../../lib/client/connection/coordinators.ts";
import { batchOf } from "../partition/support.ts";
import { ATTEMPT_MS, codeOf, NAMES, TARGET, TestBrokers } from "./cluster.ts";
import { CoordinatorPartition } from "../../lib/coordinator/coordinator_partition.ts";

const GROUPS = ["a", "b", "c", "d", "e"];

/** Returns a function that sends a request to the partition's current leader, as a client does. */
function requester(cluster: TestBrokers) {
  return <Request, Reply>(
    method: Method<Request, Reply>,
    request: Omit<Request, "raftGroupId" | "epoch">,
  ): Promise<Reply> =>
    cluster.until(method.name, () => {
      const [leader] = cluster.leaders();
      return leader === undefined
        ? null
        : cluster.call(leader, method, { ...TARGET, ...request } as Request, 2 * ATTEMPT_MS);
    });
}

async function fill(cluster: TestBrokers): Promise<void> {
  const ask = requester(cluster);
  cluster.managers.groups = [...GROUPS, "kafka", "busy"];
  await cluster.produce("b1", batchOf(9));
  for (const [at, group] of GROUPS.entries()) {
    const claimant = { group, generation: 5, member: "m" };
    assertEquals((await ask(claimMethod, { ...claimant, born: 3 })).offset, null);
    await ask(commitMethod, { ...claimant, offset: at });
  }
  const kept = { group: "kafka", born: 3, generation: 4, offset: 7, metadata: "a remark" };
  await ask(storeOffsetMethod, { ...kept, member: "", leaderEpoch: 2 });
  for (const consumer of [1, 2]) {
    const { offset } = await ask(dequeueMethod, { consumer, requestId: "first", sequence: 0 });
    assertEquals(offset, 0);
  }
}

/** Sends the deletion to the group's coordinator, as the managers do. */
async function deleteGroup(cluster: TestBrokers, group: string): Promise<void> {
  const { name: method, request: codec } = deleteGroupMethod;
  const request = codec.encode({ requestId: "d", group });
  const ask = { method, request, asker: null, maxWaitMs: 0 };
  const { client } = cluster.get("b1").broker;
  const bounds = { deadlineMs: 15_000 };
  await client.partitionRequest(
    COORDINATOR_TOPIC,
    coordinatorPartitionOf(group),
    groupRequestMethod,
    ask,
    bounds,
  );
}

async function checkAll(cluster: TestBrokers): Promise<void> {
  const ask = requester(cluster);
  for (const [at, group] of GROUPS.entries()) {
    const { offset, lag } = await ask(committedOffsetMethod, { group, born: 3 });
    assertEquals([offset, lag], [at, 9 - at], group);
    const made = await ask(committedOffsetMethod, { group, born: 6 });
    assertEquals(made.offset, null, "that of a group of the same name which was deleted");
  }
  const kafka = { group: "kafka", born: 3, generation: null };
  assertEquals(await ask(storedOffsetMethod, kafka), {
    offset: 7,
    metadata: "a remark",
    undecided: false,
    leaderEpoch: 2,
  });
  assertEquals(await ask(consumerPositionMethod, { consumer: 1 }), { size: 8, sequence: 1 });
  const again = await ask(dequeueMethod, { consumer: 1, requestId: "first", sequence: 0 });
  assertEquals(again.offset, 0, "a repeat gets the same message");
}

Deno.test("groups and consumers keep their offsets across snapshots and restarts", async () => {
  // Small segments make the coordinator partitions take snapshots before the restart.
  await using cluster = await TestBrokers.hosting(3, 4_096);
  const ask = requester(cluster);
  await fill(cluster);
  await checkAll(cluster);
  // One member commits continuously.
  const claimant = { group: "busy", generation: 5, member: "m" };
  await ask(claimMethod, { ...claimant, born: 3 });
  let committed = 0;
  let done = false;
  const busy = (async () => {
    while (!done) {
      const { offset } = await ask(commitMethod, { ...claimant, offset: Math.min(9, committed) });
      assertEquals(offset, Math.min(9, committed));
      committed += 1;
    }
  })();
  const coordinatorPartitions = () =>
    [...cluster.get("b1").broker.hosting.served()].filter((served) =>
      served instanceof CoordinatorPartition
    );
  const hasSnapshot = () =>
    coordinatorPartitions().some(({ replica }) => replica.store.snapshots().length > 0);
  await cluster.until("a home has a snapshot", () => hasSnapshot());
  done = true;
  await busy;
  assert(committed > 9);
  for (const name of NAMES) await cluster.kill(name);
  for (const name of NAMES) cluster.start(name);
  await cluster.waitForLeader("b1");
  await checkAll(cluster);
  assertEquals((await ask(committedOffsetMethod, { group: "busy", born: 3 })).offset, 9);
  // A claim fences earlier members.
  await ask(claimMethod, { group: "a", born: 3, generation: 6, member: "n" });
  const [leader] = cluster.leaders();
  const late = { ...TARGET, group: "a", generation: 5, member: "m", offset: 8 };
  assertEquals(await codeOf(cluster.call(leader, commitMethod, late)), "fenced");
  const impossible = { ...late, generation: 6, member: "n", offset: 10 };
  assertEquals(await codeOf(cluster.call(leader, commitMethod, impossible)), "offset_out_of_range");
  const next = await ask(dequeueMethod, { consumer: 1, requestId: "second", sequence: 1 });
  assertEquals(next.offset, 1);
  assertEquals(await ask(deleteConsumerMethod, { consumer: 2 }), { existed: true });
});

Deno.test("coordinators delete the offsets of deleted groups and of deleted topics", async () => {
  await using cluster = await TestBrokers.start(1);
  await cluster.host("b1");
  const ask = requester(cluster);
  await fill(cluster);
  await deleteGroup(cluster, "a");
  cluster.managers.registeredConsumers = 2;
  const { broker } = cluster.get("b1");
  const left = () =>
    [...broker["coordinators"].offsets.storedOffsets()].flatMap(({ groups, consumers }) => [
      ...[...groups].map(([group]) => group),
      ...consumers,
    ]);
  const rest = [1, "b", "c", "d", "e", "kafka"].join();
  await cluster.until("a and 2 are gone", () => left().sort().join() === rest);
  assertEquals((await ask(committedOffsetMethod, { group: "a", born: 0 })).offset, null);
  cluster.managers.assigned.delete("g");
  cluster.managers.version += 1;
  await cluster.until("nothing is left", () => left().length === 0);
});
