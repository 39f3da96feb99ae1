/** Positions of groups and of HTTP consumers, in partitions up to level 1, in homes from level 2 on. */

import { assert, assertEquals } from "@std/assert";
import {
  claimMethod,
  commitMethod,
  committedOffsetMethod,
  consumerPositionMethod,
  deleteConsumerMethod,
  deleteGroupMethod,
  dequeueMethod,
  groupRequestMethod,
  HOMES_TOPIC,
  keepOffsetMethod,
  keptOffsetMethod,
  type Method,
} from "../../../lib/queue/protocol/mod.ts";
import { homeOf } from "../../../lib/queue/client/homes.ts";
import { batchOf } from "../partition/support.ts";
import { ATTEMPT_MS, codeOf, NAMES, TARGET, TestBrokers } from "./cluster.ts";

const GROUPS = ["a", "b", "c", "d", "e"];

/** Asks whoever leads the partition, as clients do. */
function asker(cluster: TestBrokers) {
  return <Request, Answer>(
    method: Method<Request, Answer>,
    request: Omit<Request, "groupId" | "epoch">,
  ): Promise<Answer> =>
    cluster.until(method.name, () => {
      const [leader] = cluster.leaders();
      return leader === undefined
        ? null
        : cluster.call(leader, method, { ...TARGET, ...request } as Request, 2 * ATTEMPT_MS);
    });
}

async function fill(cluster: TestBrokers): Promise<void> {
  const ask = asker(cluster);
  cluster.managers.groups = [...GROUPS, "kafka", "busy"];
  await cluster.produce("b1", batchOf(9));
  for (const [at, group] of GROUPS.entries()) {
    const claimant = { group, generation: 5, member: "m" };
    assertEquals((await ask(claimMethod, { ...claimant, born: 3 })).offset, null);
    await ask(commitMethod, { ...claimant, offset: at });
  }
  const kept = { group: "kafka", born: 3, generation: 4, offset: 7, metadata: "a remark" };
  // A partition of the first level cannot keep the epoch.
  await ask(keepOffsetMethod, { ...kept, member: "", leaderEpoch: 2 });
  for (const consumer of [1, 2]) {
    const { offset } = await ask(dequeueMethod, { consumer, requestId: "first", turn: 0 });
    assertEquals(offset, 0);
  }
}

/** Asks the leader of the group's home, as managers do. */
async function deleteGroup(cluster: TestBrokers, group: string): Promise<void> {
  const { name: method, request: codec } = deleteGroupMethod;
  const request = codec.encode({ requestId: "d", group });
  const ask = { method, request, asker: null, maxWaitMs: 0 };
  const { queue } = cluster.get("b1").broker;
  const bounds = { deadlineMs: 15_000 };
  await queue.partitionRequest(HOMES_TOPIC, homeOf(group), groupRequestMethod, ask, bounds);
}

async function checkAll(cluster: TestBrokers): Promise<void> {
  const ask = asker(cluster);
  for (const [at, group] of GROUPS.entries()) {
    const { offset, lag } = await ask(committedOffsetMethod, { group, born: 3 });
    assertEquals([offset, lag], [at, 9 - at], group);
    const made = await ask(committedOffsetMethod, { group, born: 6 });
    assertEquals(made.offset, null, "that of a group of the same name which was deleted");
  }
  const kafka = { group: "kafka", born: 3, generation: null };
  assertEquals(await ask(keptOffsetMethod, kafka), {
    offset: 7,
    metadata: "a remark",
    undecided: false,
    leaderEpoch: null,
  });
  assertEquals(await ask(consumerPositionMethod, { consumer: 1 }), { size: 8, turn: 1 });
  const again = await ask(dequeueMethod, { consumer: 1, requestId: "first", turn: 0 });
  assertEquals(again.offset, 0, "a repeat gets the same message");
}

Deno.test("groups and consumers go on where they were when homes take them over, and after restarts", async () => {
  // Homes have snapshots before the restart.
  await using cluster = await TestBrokers.hosting(3, 4_096);
  const ask = asker(cluster);
  await fill(cluster);
  await checkAll(cluster);
  // A member commits all the time.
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
  cluster.managers.level = 2;
  await cluster.until("b1 hears of it", () => cluster.get("b1").broker.level === 2);
  await checkAll(cluster);
  const hasNone = (name: string) => cluster.partition(name)!.machine.positionsLeft === null;
  await cluster.until("the partition has handed all over", () => NAMES.every(hasNone));
  const homes = () => [...cluster.get("b1").broker.hosting.served()].filter(({ home }) => home);
  const hasSnapshot = () => homes().some(({ replica }) => replica.store.snapshots().length > 0);
  await cluster.until("a home has a snapshot", () => hasSnapshot());
  done = true;
  await busy;
  assert(committed > 9);
  for (const name of NAMES) await cluster.kill(name);
  for (const name of NAMES) cluster.start(name);
  await cluster.led("b1");
  await checkAll(cluster);
  assertEquals((await ask(committedOffsetMethod, { group: "busy", born: 3 })).offset, 9);
  // Fences hold, whoever claimed where.
  await ask(claimMethod, { group: "a", born: 3, generation: 6, member: "n" });
  const [leader] = cluster.leaders();
  const late = { ...TARGET, group: "a", generation: 5, member: "m", offset: 8 };
  assertEquals(await codeOf(cluster.call(leader, commitMethod, late)), "fenced");
  const impossible = { ...late, generation: 6, member: "n", offset: 10 };
  assertEquals(await codeOf(cluster.call(leader, commitMethod, impossible)), "offset_out_of_range");
  const next = await ask(dequeueMethod, { consumer: 1, requestId: "second", turn: 1 });
  assertEquals(next.offset, 1);
  assertEquals(await ask(deleteConsumerMethod, { consumer: 2 }), { existed: true });
});

Deno.test("homes forget groups that were deleted, and all of a deleted topic", async () => {
  await using cluster = await TestBrokers.start(1);
  cluster.managers.level = 2;
  await cluster.host("b1");
  const ask = asker(cluster);
  await fill(cluster);
  const { machine } = cluster.partition("b1")!;
  await cluster.until("the homes have all", async () => {
    await cluster.produce("b1", batchOf(1));
    return machine.positionsLeft === null;
  });
  await deleteGroup(cluster, "a");
  cluster.managers.registeredConsumers = 2;
  const { broker } = cluster.get("b1");
  const left = () =>
    [...broker["homes"].kept()].flatMap(({ groups, consumers }) => [
      ...[...groups].map(([group]) => group),
      ...consumers,
    ]);
  const rest = [1, "b", "c", "d", "e", "kafka"].join();
  await cluster.until("a and 2 are gone", () => left().sort().join() === rest);
  assertEquals((await ask(committedOffsetMethod, { group: "a", born: 0 })).offset, null);
  cluster.managers.wanted.delete("g");
  cluster.managers.version += 1;
  await cluster.until("nothing is left", () => left().length === 0);
});
