/** These tests receive, delete and hide the messages of standard queues. */

import { assert, assertEquals, assertRejects } from "@std/assert";
import { TrilogError } from "../../../lib/base/errors.ts";
import { bodiesOf, HOUR_MS, TestQueue } from "./queue_world.ts";

async function refusal({ world }: TestQueue, call: Promise<unknown>): Promise<string> {
  return (await assertRejects(() => world.settle(call), TrilogError)).code;
}

Deno.test("SQS queues: a short poll sees all earlier messages, and returns at once without any", async () => {
  const queue = await TestQueue.start();
  const { clock } = queue.world.client;
  for (let round = 0; round < 5; round += 1) {
    await queue.send("a", "b", "c");
    const messages = await queue.receive();
    assertEquals(bodiesOf(messages), ["a", "b", "c"]);
    const startMs = clock.monotonicMs();
    assertEquals(await queue.bodies(), []);
    assert(clock.monotonicMs() - startMs < 40);
    assertEquals(await queue.counts(), [0, 3, 0]);
    assertEquals(await queue.delete(...messages), ["done", "done", "done"]);
  }
  assertEquals(await queue.counts(), [0, 0, 0]);
});

Deno.test("SQS queues: a deadline survives a failover, and only the latest receipt changes it", async () => {
  const queue = await TestQueue.start();
  await queue.send("a", "b");
  const [a, b] = await queue.receive({ visibilityMs: 10_000 });
  assertEquals(await queue.hide(HOUR_MS, b), ["done"]);
  await queue.failOver();
  assertEquals(await queue.bodies(), []);
  const again = await queue.receive({ waitMs: 20_000 });
  assertEquals([bodiesOf(again), again[0].receiveCount], [["a"], 2]);
  assertEquals(await queue.hide(0, a, b), ["expired", "done"]);
  assertEquals(await queue.bodies(), ["b"]);
  assertEquals(await queue.delete(a, a), ["done", "done"]);
  assertEquals([await queue.delete(a), await queue.hide(0, again[0])], [["done"], ["missing"]]);
});

Deno.test("SQS queues: one receive hides a message for at most twelve hours in total", async () => {
  const queue = await TestQueue.start();
  await queue.send("a");
  const [first] = await queue.receive();
  assertEquals(await queue.hide(12 * HOUR_MS, first), ["done"]);
  await queue.failOver();
  await queue.world.cluster.run(10_000);
  assertEquals(await queue.hide(12 * HOUR_MS, first), ["too_long"]);
  assertEquals(await queue.hide(12 * HOUR_MS - 30_000, first), ["done"]);
  assertEquals(await queue.hide(0, first), ["done"]);
  assertEquals(await queue.hide(12 * HOUR_MS, ...await queue.receive()), ["done"]);
});

Deno.test("SQS queues: a message keeps the time of its first receive", async () => {
  const queue = await TestQueue.start();
  await queue.send("a");
  await queue.world.cluster.run(2_000);
  const [first] = await queue.receive({ visibilityMs: 1_000 });
  const [second] = await queue.receive({ waitMs: 5_000 });
  assert(first.firstReceivedAtMs !== first.timestampMs);
  assertEquals(second.firstReceivedAtMs, first.firstReceivedAtMs);
});

Deno.test("SQS queues: an invented receipt deletes nothing", async () => {
  const queue = await TestQueue.start();
  await queue.send("a", "b");
  const [a] = await queue.receive({ maxMessages: 1 });
  const at = (offset: number) => ({ ...a, receipt: { ...a.receipt, offset } });
  await queue.delete(at(1), at(2), at(Number.MAX_SAFE_INTEGER));
  await queue.send("c");
  assertEquals(await queue.bodies(), ["b", "c"]);
  assertEquals(await refusal(queue, queue.poll({ maxMessages: 11 })), "invalid_argument");
  assertEquals(await refusal(queue, queue.poll({ visibilityMs: 2 ** 52 })), "invalid_argument");
});

Deno.test("SQS queues: a message that is deleted as it becomes visible is not delivered afterwards", async () => {
  const queue = await TestQueue.start();
  for (let round = 0; round < 20; round += 1) {
    await queue.send("a");
    const [{ receipt }] = await queue.receive({ visibilityMs: 0 });
    const hidden = queue.sqs.changeVisibility([{ receipt, visibilityMs: HOUR_MS }]);
    const [[result], messages] = await queue.world.settle(
      Promise.all([hidden, queue.poll({ maxMessages: 1 })]),
    );
    assertEquals(messages.length, result === "done" ? 0 : 1);
    await queue.world.settle(queue.sqs.delete([receipt]));
  }
});

Deno.test("SQS queues: a long poll lasts as long as requested, even across a failover", async () => {
  const queue = await TestQueue.start();
  const { client: { clock }, cluster } = queue.world;
  const startMs = clock.monotonicMs();
  const poll = queue.poll({ waitMs: 20_000 });
  await cluster.run(10_000);
  await queue.failOver();
  assertEquals(await queue.world.settle(poll), []);
  const tookMs = clock.monotonicMs() - startMs;
  assert(tookMs >= 20_000 && tookMs < 20_500, `${tookMs}`);
});

Deno.test("SQS queues: an abandoned poll takes no message, and idle polls write nothing", async () => {
  const queue = await TestQueue.start();
  const { world } = queue;
  const caller = new AbortController();
  const abandoned = queue.poll({ waitMs: 20_000, signal: caller.signal });
  await world.cluster.run(1_000);
  const { replica } = queue.coordinator().served;
  const { commit } = replica.status();
  const waiting = queue.poll({ waitMs: 20_000 });
  await world.cluster.run(6_000);
  assertEquals(replica.status().commit, commit);
  caller.abort();
  await world.cluster.run(50);
  await queue.send("a");
  const [none, [message]] = await world.settle(Promise.all([abandoned, waiting]));
  assertEquals([none, message.receiveCount], [[], 1]);
});

Deno.test("SQS queues: deleting a queue ends its polls, and a new queue of its name starts afresh", async () => {
  const queue = await TestQueue.start();
  const { world } = queue;
  await queue.send("old");
  const [old] = await queue.receive();
  const poll = queue.poll({ waitMs: 20_000 }).catch(({ code }) => code);
  await world.cluster.run(500);
  await world.settle(world.client.deleteTopic("mail", { acceptLoss: true }));
  await world.settle(queue.sqs.remove());
  assertEquals(await world.settle(poll), "no_such_topic");
  assertEquals(await world.settle(world.client.jobGroups()), []);
  await world.settle(world.client.createTopic("mail", { untilDone: true }));
  await world.produce("mail", "new");
  assertEquals(await queue.bodies({ visibilityMs: 0 }), ["new"]);
  await queue.delete(old);
  await world.settle(queue.sqs.remove());
  assertEquals((await queue.receive())[0].receiveCount, 2);
});

Deno.test("SQS queues: a purge removes messages in every state and frees their ids", async () => {
  const queue = await TestQueue.start();
  const { world } = queue;
  const enqueue = (options: object) => world.settle(world.client.enqueue("mail", "x", options));
  await queue.send("a");
  const [hidden] = await queue.receive();
  await enqueue({ delayMs: 3_000 });
  await enqueue({ id: "once" });
  assertEquals(await queue.counts(), [1, 1, 1]);
  await world.settle(queue.sqs.purge());
  assertEquals([await queue.counts(), await queue.hide(0, hidden)], [[0, 0, 0], ["missing"]]);
  assertEquals(await queue.bodies({ waitMs: 5_000 }), []);
  assertEquals((await enqueue({ id: "once" })).duplicate, false);
  assertEquals(await queue.bodies(), ["x"]);
});

Deno.test("SQS queues: messages expire at their age, both for receives and for counts", async () => {
  const queue = await TestQueue.start({ retentionMs: 60_000 });
  const counted = await TestQueue.create(queue.world, "counted", { retentionMs: 60_000 });
  for (const one of [queue, counted]) await one.send("a", "b");
  for (const one of [queue, counted]) await one.receive({ maxMessages: 1, visibilityMs: 0 });
  // The margins allow for the simulated clocks, which differ by up to five seconds.
  await queue.world.cluster.run(54_000);
  for (const one of [queue, counted]) await one.send("c");
  assertEquals(await counted.counts(), [3, 0, 0]);
  await queue.world.cluster.run(12_000);
  assertEquals([await queue.bodies(), await counted.counts()], [["c"], [1, 0, 0]]);
});

Deno.test("SQS queues: a paused group delivers nothing, and a concurrency limit counts hidden messages", async () => {
  const queue = await TestQueue.start();
  const { world } = queue;
  const jobs = world.client.jobs("sqs.mail");
  await queue.send("a", "b", "c");
  await world.settle(jobs.pause());
  assertEquals(await queue.bodies(), []);
  await world.settle(jobs.configure({ concurrency: 2 }));
  assertEquals(await queue.bodies(), [], "a new limit does not end the pause");
  await world.settle(jobs.resume());
  const messages = await queue.receive();
  assertEquals([messages.length, await queue.bodies()], [2, []]);
  const poll = queue.poll({ waitMs: 20_000 });
  await queue.delete(messages[0]);
  assertEquals(bodiesOf(await world.settle(poll)), ["c"]);
});

Deno.test("SQS queues: ten messages of the largest size arrive in several responses", async () => {
  const queue = await TestQueue.start();
  await queue.send(...Array.from("0123456789", (digit) => digit.repeat(1024 * 1024)));
  const seen = [];
  for (let left = 10; left > 0; left -= 1) seen.push(...await queue.bodies());
  assertEquals(seen.map(([digit]) => digit).join(""), "0123456789");
});
