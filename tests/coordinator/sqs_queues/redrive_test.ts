/** These tests move messages to dead-letter queues and back. */

import { assert, assertEquals } from "@std/assert";
import { TrilogError } from "../../../lib/base/errors.ts";
import { GroupMachine } from "../../../lib/coordinator/machine.ts";
import { type MoveTask, produceMethod } from "../../../lib/protocol/mod.ts";
import { World } from "../../support/backup_world.ts";
import { bodiesOf, TestQueue } from "./queue_world.ts";

const TASK = { id: "task", destination: null, origins: ["mail"], maxPerSecond: null };

/** Returns two queues, after some messages have moved from the first to the second. */
async function withDeadLetters(count: number, isFifo = false) {
  const world = await World.start(1);
  const dead = await TestQueue.create(world, "dead", { isFifo });
  const redrive = { queue: "dead", maxReceiveCount: 1 };
  const mail = await TestQueue.create(world, "mail", { isFifo, redrive });
  const bodies = Array.from({ length: count }, (_, number) => `a${number}`);
  await mail.send(...bodies);
  while ((await mail.receive({ visibilityMs: 0 })).length > 0);
  assertEquals([await mail.counts(), await dead.counts()], [[0, 0, 0], [count, 0, 0]]);
  const start = (more: Partial<MoveTask> = {}) =>
    world.settle(dead.sqs.startMove({ ...TASK, ...more }));
  const latest = async () => (await world.settle(dead.sqs.listMoves()))[0];
  return { world, mail, dead, bodies, start, latest };
}

Deno.test("redrive: a message keeps its identity and receive count through a chain of queues", async () => {
  const world = await World.start(1);
  const to = (queue: string) => ({ redrive: { queue, maxReceiveCount: 2 } });
  const last = await TestQueue.create(world, "last");
  const middle = await TestQueue.create(world, "middle", to("last"));
  const first = await TestQueue.create(world, "first", to("middle"));
  await first.send("a");
  const seen = [];
  for (const queue of [first, middle, last]) {
    for (let left = 3; left > 0; left -= 1) seen.push(...await queue.receive({ visibilityMs: 0 }));
  }
  assertEquals(seen.map(({ receiveCount }) => receiveCount), [1, 2, 3, 4, 5, 6, 7]);
  const { origin, deadLetterSource } = seen.at(-1)!;
  assertEquals(typeof origin.clusterId, "string");
  const unmoved = { ...origin, clusterId: null, receives: 0 };
  assertEquals([unmoved, deadLetterSource], [seen[0].origin, "middle"]);
});

Deno.test("redrive: messages stay in their queue while the dead-letter queue is missing", async () => {
  const queue = await TestQueue.start({ redrive: { queue: "dead", maxReceiveCount: 1 } });
  await queue.send("a");
  for (let left = 20; left > 0; left -= 1) {
    assertEquals(await queue.bodies({ visibilityMs: 0 }), ["a"]);
  }
  const dead = await TestQueue.create(queue.world, "dead");
  await queue.world.cluster.run(5_000);
  assertEquals([await queue.bodies(), await dead.bodies()], [[], ["a"]]);
});

Deno.test("move tasks: messages return once and in order although the coordinator fails", async () => {
  const { world, mail, dead, bodies, start, latest } = await withDeadLetters(30, true);
  assertEquals([await start({ maxPerSecond: 10 }), await start()], [true, true]);
  assertEquals(await start({ id: "another" }), false);
  await world.cluster.run(1_010);
  await dead.failOver();
  await world.cluster.run(50_000);
  assertEquals([(await latest()).status, await dead.counts()], ["completed", [0, 0, 0]]);
  assertEquals((await world.values("mail")).slice(30), bodies.map((body) => `a=${body}`));
  assertEquals(await mail.counts(), [30, 0, 0]);
  const [{ receiveCount, deadLetterSource }] = await mail.receive();
  assertEquals([receiveCount, deadLetterSource], [1, null]);
  const { machine } = dead.coordinator().served;
  const restored = new GroupMachine();
  restored.restore(machine.snapshot());
  assertEquals([restored.moves.size, restored.checksum()], [1, machine.checksum()]);
});

Deno.test("move tasks: a task keeps to its rate, and stops when it is cancelled", async () => {
  const { world, dead, start, latest } = await withDeadLetters(10);
  const other = await TestQueue.create(world, "other");
  await start({ destination: "other", maxPerSecond: 1 });
  await world.cluster.run(2_500);
  assertEquals((await world.settle(dead.sqs.cancelMove("task")))!.moved, 3);
  assertEquals(await world.settle(dead.sqs.cancelMove("unknown")), null);
  await world.cluster.run(5_000);
  const { status, moved, toMove } = await latest();
  assertEquals([status, moved, toMove], ["cancelled", 3, 10]);
  assertEquals(bodiesOf(await other.receive()), ["a0", "a1", "a2"]);
  assert(await start({ id: "next" }));
});

Deno.test("move tasks: a missing destination or a foreign origin fails the task and loses nothing", async () => {
  const { world, mail, dead, start, latest } = await withDeadLetters(3);
  const failures = [];
  for (const task of [{ id: "1", destination: "missing" }, { id: "2", origins: ["another"] }]) {
    await start(task);
    await world.cluster.run(1_000);
    failures.push((await latest()).failure);
  }
  assertEquals(failures, ["no_such_queue", "unknown_origin"]);
  assertEquals([await mail.counts(), await dead.counts()], [[0, 0, 0], [3, 0, 0]]);
});

for (const fault of ["a failover", "a lost response"]) {
  Deno.test(`move tasks: after ${fault}, the unfinished batch comes first`, async () => {
    const { world, dead, start, latest } = await withDeadLetters(10);
    const other = await TestQueue.create(world, "other");
    // Messages that have been received before are delivered in the order of their due times.
    await dead.receive({ visibilityMs: 0 });
    const { client } = dead.coordinator().broker.broker.coordinators.options;
    const send = client.partitionRequest;
    let isStored = false;
    client.partitionRequest = async (topic, ...rest) => {
      const response = await send.call(client, topic, ...rest);
      if (topic !== "other" || rest[1] !== produceMethod) return response;
      client.partitionRequest = send;
      isStored = true;
      if (fault === "a failover") await new Promise(() => {});
      throw new TrilogError("outcome_unknown", "Cannot produce: no response");
    };
    await start({ destination: "other", maxPerSecond: 1 });
    await world.cluster.until("the first message is stored", () => isStored);
    await (fault === "a failover" ? dead.failOver() : world.cluster.run(3_000));
    await world.settle(dead.sqs.cancelMove("task"));
    await world.cluster.run(21_000);
    const [moved, left] = [await other.bodies(), await dead.bodies()];
    assertEquals([moved[0], moved.length + left.length], ["a0", 10]);
    assertEquals((await latest()).moved, moved.length);
  });
}
