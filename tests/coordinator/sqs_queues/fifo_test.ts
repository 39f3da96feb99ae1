/** These tests check the message groups of FIFO queues. A body starts with the name of its group. */

import { assert, assertEquals } from "@std/assert";
import { sleep } from "../../../lib/base/time/clock.ts";
import { bodiesOf, HOUR_MS, TestQueue } from "./queue_world.ts";

const FIFO = { isFifo: true };

Deno.test("FIFO queues: a response has several messages of a group, which then stays hidden", async () => {
  const queue = await TestQueue.start(FIFO);
  await queue.send("a1", "b1", "a2", "b2", "a3", "c1");
  const [a1, a2] = await queue.receive({ maxMessages: 2 });
  assertEquals(bodiesOf([a1, a2]), ["a1", "a2"]);
  assertEquals(await queue.counts(), [4, 2, 0]);
  await queue.delete(a1);
  assertEquals(await queue.bodies(), ["b1", "b2", "c1"]);
  await queue.delete(a2);
  assertEquals(await queue.bodies(), ["a3"]);
});

for (const failsOver of [false, true]) {
  const when = failsOver ? "after a failover" : "under one leader";
  Deno.test(`FIFO queues: no message overtakes a hidden one of its group ${when}`, async () => {
    const queue = await TestQueue.start(FIFO);
    await queue.send("a1", "a2", "a3", "a4");
    const [a1, a2, a3] = await queue.receive({ maxMessages: 3 });
    if (failsOver) await queue.failOver();
    await queue.hide(0, a3);
    assertEquals(await queue.bodies(), []);
    await queue.hide(0, a1);
    const first = await queue.receive();
    assertEquals(bodiesOf(first), ["a1"]);
    await queue.delete(...first);
    assertEquals(await queue.bodies(), []);
    await queue.hide(0, a2);
    if (failsOver) await queue.failOver();
    const others = await queue.receive();
    assertEquals(bodiesOf(others), ["a2", "a3", "a4"]);
    assertEquals(others.map(({ receiveCount }) => receiveCount), [2, 2, 1]);
  });
}

Deno.test("FIFO queues: an expired receipt is refused", async () => {
  const queue = await TestQueue.start(FIFO);
  await queue.send("a1");
  const [a1] = await queue.receive({ visibilityMs: 1_000 });
  await queue.world.cluster.run(1_000);
  assertEquals([await queue.delete(a1), await queue.hide(HOUR_MS, a1)], [["expired"], ["expired"]]);
  assertEquals(await queue.bodies(), ["a1"]);
});

Deno.test("FIFO queues: a repeated attempt id gets the same messages until one is changed", async () => {
  const queue = await TestQueue.start(FIFO);
  await queue.send("a1", "a2");
  const attempt = { attemptId: "first", visibilityMs: 5_000 };
  const messages = await queue.receive(attempt);
  for (let left = 3; left > 0; left -= 1) {
    await queue.world.cluster.run(3_000);
    assertEquals(await queue.receive(attempt), messages);
  }
  assertEquals(await queue.bodies({ attemptId: "second" }), []);
  await queue.hide(HOUR_MS, messages[1]);
  assertEquals(await queue.bodies(attempt), []);
});

Deno.test("FIFO queues: a purge frees the groups", async () => {
  const queue = await TestQueue.start(FIFO);
  await queue.send("a1", "a2", "a3");
  await queue.receive({ maxMessages: 2 });
  await queue.world.settle(queue.sqs.purge());
  await queue.send("a4", "a5");
  assertEquals(await queue.bodies(), ["a4", "a5"]);
});

Deno.test("FIFO queues: a group with a backlog does not keep a single consumer from older messages", async () => {
  const queue = await TestQueue.start(FIFO);
  await queue.send("a1", "b1", "a2", "a3", "a4", "a5", "c1", "a6");
  const seen = [];
  for (let left = 8; left > 0; left -= 1) {
    const messages = await queue.receive({ maxMessages: 1 });
    seen.push(...bodiesOf(messages));
    await queue.delete(...messages);
  }
  assertEquals(seen, ["a1", "b1", "a2", "a3", "a4", "a5", "c1", "a6"]);
});

for (const seed of [1, 2, 3]) {
  Deno.test(`FIFO queues: careless consumers and failovers never reorder a group (seed ${seed})`, async () => {
    const queue = await TestQueue.start(FIFO, seed);
    const { world, sqs } = queue;
    const { client: { clock }, cluster: { random } } = world;
    const upTo = (count: number) => random.below(count);
    const COUNT = 40;
    /** For each group, the number of messages whose deletion has been requested or confirmed. */
    const requested = new Map<string, number>();
    /** For each message, whether each of the deletions that were requested succeeds. */
    const deletions = new Map<string, Promise<boolean>[]>();
    const deleted = new Set<string>();
    const consume = async () => {
      const options = { maxMessages: 1 + upTo(10), visibilityMs: 20 + upTo(300), waitMs: 500 };
      const messages = await queue.poll(options);
      const stopped = new Set<string>();
      for (const [at, body] of bodiesOf(messages).entries()) {
        const [group, number] = [body[0], Number(body.slice(1))];
        if (stopped.has(group)) continue;
        assert(number <= (requested.get(group) ?? 0), `${body} came too early`);
        const { receipt } = messages[at];
        await sleep(clock, upTo(30));
        stopped.add(group);
        if (upTo(8) === 0) await sqs.changeVisibility([{ receipt, visibilityMs: upTo(2) * 200 }]);
        else if (upTo(8) > 0) {
          requested.set(group, Math.max(number + 1, requested.get(group) ?? 0));
          // The response to the deletion of the previous message may be delayed by a failover.
          const earlier = [...deletions.get(group + (number - 1)) ?? []];
          const deletion = sqs.delete([receipt]).then(([outcome]) => outcome === "done");
          deletions.set(body, [...deletions.get(body) ?? [], deletion]);
          if (!await deletion) continue;
          assert(number === 0 || (await Promise.all(earlier)).includes(true), `${body} overtook`);
          deleted.add(body);
          stopped.delete(group);
        }
      }
    };
    const consumers = Promise.all([1, 2, 3, 4].map(async () => {
      while (deleted.size < 3 * COUNT) await consume();
    }));
    for (let number = 0; number < COUNT; number += 1) {
      await queue.send(`a${number}`, `b${number}`, `c${number}`);
      if (number % 15 === 14) await queue.failOver();
    }
    await world.settle(consumers);
    assertEquals(await queue.counts(), [0, 0, 0]);
  });
}

Deno.test("FIFO queues: a late release after a failover does not reveal what a retry has got", async () => {
  const queue = await TestQueue.start({ isFifo: true });
  await queue.send("a1");
  const { client } = queue.sqs;
  const { newRequestId } = client;
  client.newRequestId = () => (client.newRequestId = newRequestId, "lost");
  await queue.receive({ attemptId: "attempt" });
  const [retried] = await queue.receive({ attemptId: "attempt" });
  await queue.failOver();
  await queue.world.settle(queue.sqs.release("lost", 5_000));
  assertEquals([await queue.bodies(), await queue.delete(retried)], [[], ["done"]]);
});

Deno.test("FIFO queues: a purge that fails keeps the ids of the messages that remain", async () => {
  const queue = await TestQueue.start({ isFifo: true });
  const { world, sqs } = queue;
  const send = () => world.settle(world.client.enqueue("mail", "x", { id: "once" }));
  await send();
  sqs.call = () => Promise.reject(new Error("no coordinator"));
  const failure = await world.settle(sqs.purge().catch(({ message }) => message));
  assertEquals([failure, (await send()).duplicate], ["no coordinator", true]);
});

Deno.test("FIFO queues: a release that arrives with the retry does not reveal its messages", async () => {
  const queue = await TestQueue.start({ isFifo: true });
  await queue.send("a1");
  const { sqs, sqs: { client } } = queue;
  const { newRequestId } = client;
  client.newRequestId = () => (client.newRequestId = newRequestId, "lost");
  await queue.receive({ attemptId: "attempt" });
  // The release is served while the retry's entry is still to be written.
  const { broker, served } = queue.coordinator();
  const { sqs: dispatcher } = broker.broker.coordinators.leaderships.all.get(served).work;
  const { change } = dispatcher;
  dispatcher.change = async (...request) => {
    dispatcher.change = change;
    await sqs.release("lost", 5_000);
    return await dispatcher.change(...request);
  };
  assertEquals(await queue.bodies({ attemptId: "attempt" }), ["a1"]);
});
