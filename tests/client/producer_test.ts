/**
 * These tests check the producer's batching, ordering, retries and buffer limits against one fake
 * partition.
 */

import { assert, assertEquals, assertRejects } from "@std/assert";
import process from "node:process";
import { utf8 } from "../../lib/base/encoding/bytes.ts";
import { TrilogError } from "../../lib/base/errors.ts";
import { limits } from "../../lib/base/limits.ts";
import type { ProducerOptions } from "../../lib/client/producer/producer_options.ts";
import { rejectsWith, throwsWith } from "../support/refusals.ts";
import { FakePartition, numbered, prepared, produceAll, unprepared } from "./producer_world.ts";

Deno.test("messages get the offsets of the log, in the order in which they were sent", async () => {
  const partition = new FakePartition();
  const texts = numbered(500);
  const results = await produceAll(partition, texts);
  assertEquals(partition.log, texts);
  assertEquals(results.map(({ offset }) => offset), texts.map((_, at) => at));
});

Deno.test("when requests and responses are lost, every message is in the log once and in order", async () => {
  for (let seed = 1; seed <= 20; seed += 1) {
    const partition = new FakePartition(seed);
    partition.loss = 0.2;
    const texts = numbered(300);
    const results = await produceAll(partition, texts, { batchBytes: 200, deliveryMs: 10_000_000 });
    assertEquals(partition.log, texts, `seed ${seed}`);
    assertEquals(results.map(({ offset }) => offset), texts.map((_, at) => at), `seed ${seed}`);
  }
});

Deno.test("no more than five batches are in flight", async () => {
  const partition = new FakePartition();
  await produceAll(partition, numbered(1_000), { batchBytes: 150 });
  assertEquals(partition.mostInFlight, 5);
});

Deno.test("a second batch is sent immediately if it is a quarter full", async () => {
  const batchesInFlight = async (messages: number) => {
    const { partition, producer } = await prepared({ batchBytes: 2_000, lingerMs: 1_000 });
    const value = utf8("x".repeat(100));
    for (let at = 0; at < messages; at += 1) producer.enqueue("t", { value }, () => {});
    await partition.clock.run(0.5);
    const count = partition.inFlight;
    await partition.settle(producer.stop());
    return count;
  };
  // The first 18 messages fill a batch.
  assertEquals([await batchesInFlight(20), await batchesInFlight(23)], [1, 2]);
});

Deno.test("while five batches are in flight, the next one grows to four times the size", async () => {
  const partition = new FakePartition();
  await produceAll(partition, numbered(1_000), { batchBytes: 150 });
  const largest = Math.max(...partition.batchSizes);
  assert(largest >= 4 * 150 && largest < 5 * 150, `${largest} bytes`);
});

Deno.test("messages that arrive while a batch is in flight share the next one", async () => {
  const partition = new FakePartition();
  await produceAll(partition, numbered(200));
  assert(partition.batchSizes.length < 60, `${partition.batchSizes.length} batches`);
});

Deno.test("an unacknowledged message times out with an unknown outcome", async () => {
  const partition = new FakePartition();
  partition.loss = 1;
  const results = await produceAll(partition, numbered(3), { deliveryMs: 5_000 });
  assertEquals(results.map(({ error }) => error?.code), Array(3).fill("outcome_unknown"));
});

Deno.test("a message that is refused until it times out, even as out of order, fails as unavailable", async () => {
  for (
    const [code, deliveryMs] of [["not_leader", 5_000], ["out_of_order_sequence", 100]] as const
  ) {
    const partition = new FakePartition();
    partition.refusal = new TrilogError(code, "Cannot append batch: test");
    const results = await produceAll(partition, numbered(3), { deliveryMs });
    assertEquals(results.map(({ error }) => error?.code), Array(3).fill("unavailable"), code);
  }
});

Deno.test("after a refusal, later messages continue under a new producer id", async () => {
  const { partition, producer } = await prepared();
  const codes: (string | undefined)[] = [];
  const note = (error: TrilogError | null) => codes.push(error?.code);
  partition.refusal = new TrilogError("invalid_batch", "Cannot append batch: broken");
  producer.enqueue("t", { value: utf8("refused") }, note);
  await partition.clock.run(50);
  partition.refusal = null;
  producer.enqueue("t", { value: utf8("taken") }, note);
  await partition.settle(producer.stop());
  assertEquals(codes, ["invalid_batch", undefined]);
  assertEquals(partition.log, ["taken"]);
});

Deno.test("a full buffer makes callers wait until something is acknowledged", async () => {
  const { partition, producer } = await prepared({ bufferBytes: 1_000 });
  producer.enqueue("t", { value: new Uint8Array(2_000) }, () => {});
  assertEquals(producer.canSend, false);
  await partition.settle(producer.ready());
  assertEquals(producer.canSend, true);
  await partition.settle(producer.stop());
});

Deno.test("the limit of the buffer holds however many batches were sent before", async () => {
  const { partition, producer } = await prepared({ bufferBytes: 1_000 });
  for (let batch = 0; batch < 100; batch += 1) {
    await partition.settle(producer.send("t", { value: "small" }));
  }
  let taken = 0;
  for (; producer.canSend && taken < 100; taken += 1) {
    producer.enqueue("t", { value: "x".repeat(100) }, () => {});
  }
  await partition.settle(producer.stop());
  assertEquals(taken, 9);
});

Deno.test("a message that is too large is refused at once and disturbs no other", async () => {
  const { partition, producer } = await prepared();
  const large = { value: new Uint8Array(limits.largeMessageBytes + 1) };
  throwsWith("message_too_large", () => producer.enqueue("t", large, () => {}));
  producer.enqueue("t", { value: utf8("fine") }, () => {});
  await partition.settle(producer.stop());
  assertEquals(partition.log, ["fine"]);
});

Deno.test("stop waits for messages whose topic is still being looked up, and takes no more", async () => {
  const { partition, producer } = unprepared();
  const sent = [producer.send("t", { value: utf8("a") }), producer.send("t", { value: utf8("b") })];
  const stopped = producer.stop();
  await rejectsWith("shutting_down", () => producer.send("t", { value: utf8("c") }));
  await partition.settle(stopped);
  assertEquals((await Promise.all(sent)).map(({ offset }) => offset), [0, 1]);
  assertEquals(partition.log, ["a", "b"]);
});

Deno.test("flush waits for what was sent before it, however much others send meanwhile", async () => {
  const { partition, producer } = await prepared({ batchBytes: 100 });
  let sent = 0;
  let delivered = 0;
  let flushed = false;
  const send = () => {
    sent += 1;
    producer.enqueue("t", { value: utf8(`message ${sent}`) }, () => delivered += 1);
  };
  const feed = () => {
    for (let count = 0; count < 10; count += 1) send();
    if (!flushed && sent < 20_000) partition.clock.after(1, feed);
  };
  feed();
  await partition.clock.run(50);
  const before = sent;
  const done = producer.flush().then(() => {
    flushed = true;
    return delivered;
  });
  await partition.settle(done);
  assert(await done >= before, "all that was sent before is delivered");
  assert(sent < 20_000, "it resolved while others send");
  await partition.clock.run(5);
  await partition.settle(producer.stop());
  assertEquals(delivered, sent);
});

Deno.test("flush waits for a message whose topic is still being looked up", async () => {
  const { partition, producer } = unprepared();
  const sent = producer.send("t", { value: "a" });
  await partition.settle(producer.flush());
  assertEquals(partition.log, ["a"]);
  assertEquals(await sent, { partition: 0, offset: 0 });
});

Deno.test("flush and stop resolve after a message was refused, with or without others", async () => {
  for (const others of [0, 1]) {
    const { partition, producer } = await prepared();
    for (let count = 0; count < others; count += 1) {
      producer.enqueue("t", { value: "fine" }, () => {});
    }
    const large = new Uint8Array(limits.largeMessageBytes + 1);
    throwsWith("message_too_large", () => producer.enqueue("t", { value: large }, () => {}));
    await partition.settle(producer.flush());
    await assertRejects(() => producer.send("t", { value: large }), TrilogError, "limit");
    await partition.settle(producer.stop());
    assertEquals(partition.log.length, others);
  }
});

Deno.test("flush resolves when its messages fail", async () => {
  const { partition, producer } = unprepared({ deliveryMs: 1_000 });
  partition.loss = 1;
  const sent = producer.send("t", { value: "a" });
  const failed = assertRejects(() => sent, TrilogError);
  await partition.settle(producer.flush());
  assertEquals((await failed).code, "outcome_unknown");
});

Deno.test("the size limit applies to a message's value, and a key and headers fit in addition", async () => {
  const { partition, producer } = await prepared();
  const value = new Uint8Array(limits.messageBytes).fill(97);
  const headers = [{ key: "trace", value: new Uint8Array(16 * 1024) }];
  await partition.settle(producer.send("t", { key: "a key", value, headers }));
  assertEquals(partition.log[0].length, limits.messageBytes);
  headers[0].value = new Uint8Array(limits.largeRecordBytes - limits.messageBytes);
  await rejectsWith(
    "message_too_large",
    () => producer.send("t", { key: "a key", value, headers }),
  );
  await partition.settle(producer.stop());
});

Deno.test("a batch that cannot hold the next message is sent immediately, regardless of the linger time", async () => {
  const { partition, producer } = await prepared({
    batchBytes: limits.batchBytes,
    lingerMs: 60_000,
  });
  const times: number[] = [];
  for (let count = 0; count < 3; count += 1) {
    const value = new Uint8Array(600 * 1024).fill(97);
    producer.enqueue("t", { value }, () => times.push(partition.clock.monotonicMs()));
  }
  await partition.clock.run(1_000);
  assertEquals(times.length, 3);
  await partition.settle(producer.stop());
});

Deno.test("text is sent as UTF-8, and what is neither text nor bytes is refused by name", async () => {
  const { partition, producer } = unprepared();
  await partition.settle(producer.send("t", { key: "k", value: "grün" }));
  assertEquals(partition.log, ["grün"]);
  const wrong: unknown[] = [
    { value: 5 },
    {},
    { key: {}, value: "x" },
    { value: "x", timestampMs: 1.5 },
    { value: "x", timestampMs: -1 },
    { value: "x", timestampMs: Number.MAX_SAFE_INTEGER },
    { value: "x", headers: [{ key: 1, value: null }] },
    { value: "x", headers: [{ key: "h" }] },
    { value: "x", headers: [null] },
    { value: "x", headers: "h" },
    null,
    undefined,
  ];
  for (const message of wrong) {
    await rejectsWith("invalid_argument", () => producer.send("t", message as { value: string }));
  }
  await partition.settle(producer.stop());
  assertEquals(partition.log.length, 1);
});

Deno.test("options that cannot work are refused by name", () => {
  const wrong: unknown[] = [
    { bufferBytes: 0 },
    { batchBytes: NaN },
    { lingerMs: -1 },
    { deliveryMs: "soon" },
    { compression: "zip" },
    { acks: "all" },
  ];
  for (const options of wrong) {
    const [name] = Object.keys(options as object);
    throwsWith("invalid_argument", () => unprepared(options as ProducerOptions), name);
  }
});

Deno.test("a callback that throws does not make a delivered message look like a failed one", async () => {
  const { partition, producer } = await prepared();
  const thrown: unknown[] = [];
  const { clock } = partition;
  const nextTurn = clock.nextTurn.bind(clock);
  clock.nextTurn = (run) =>
    nextTurn(() => {
      try {
        run();
      } catch (error) {
        thrown.push(error);
      }
    });
  const own = new Error("a fault of the program");
  producer.enqueue("t", { value: "a" }, () => {
    throw own;
  });
  const second = producer.send("t", { value: "b" });
  await partition.settle(producer.stop());
  assertEquals(await second, { partition: 0, offset: 1 });
  await partition.clock.run(1);
  assertEquals([partition.log, thrown], [["a", "b"], [own]]);
});

Deno.test("a recreated topic gets all later messages of a producer, once and in order", async () => {
  const { partition, producer } = unprepared({ lingerMs: 1 }, new FakePartition(3));
  const send = (value: string) => partition.settle(producer.send("t", { value }));
  for (const value of numbered(20)) await send(`old ${value}`);
  partition.replace();
  assertEquals((await send("first")).offset, 0);
  for (const value of numbered(20)) await send(value);
  assertEquals(partition.log, ["first", ...numbered(20)]);
  await partition.settle(producer.stop());
});

Deno.test("a batch that times out before it was sent fails as unavailable, and is not sent", async () => {
  const { partition, producer } = await prepared({ deliveryMs: 5_000, batchBytes: 100 });
  partition.loss = 1;
  const codes: (string | undefined)[] = [];
  let attempts = 0;
  const ask = partition.askLeader.bind(partition);
  partition.askLeader = (...args: Parameters<typeof ask>) => {
    attempts += 1;
    return ask(...args);
  };
  for (let at = 0; at < 20; at += 1) {
    producer.enqueue("t", { value: new Uint8Array(400) }, (error) => codes.push(error?.code));
  }
  await partition.settle(producer.stop());
  // Each of the first five batches was attempted twice.
  const expected = [...Array(5).fill("outcome_unknown"), ...Array(15).fill("unavailable")];
  assertEquals([codes, attempts], [expected, 10]);
});

Deno.test("while there is no route, a producer looks one up a few times per second", async () => {
  const { partition, producer } = unprepared();
  const { route } = partition;
  let asked = 0;
  partition.route = () => {
    asked += 1;
    if (partition.clock.nowMs > 10_000) return route.call(partition);
    return Promise.reject(new TrilogError("unavailable", "Cannot use t/0: no broker"));
  };
  await partition.settle(producer.send("t", { value: "a" }));
  assert(asked > 20 && asked < 200, `asked ${asked} times`);
  await partition.settle(producer.stop());
});

Deno.test("a recreated topic gets each message once, even if a response is lost at that moment", async () => {
  const { partition, producer } = unprepared({ batchBytes: 1 });
  // After a refusal, the next messages have the first sequence numbers of a new producer id.
  partition.refusal = new TrilogError("invalid_batch", "Cannot append batch: broken");
  await partition.settle(assertRejects(() => producer.send("t", { value: "refused" })));
  partition.refusal = null;
  await partition.clock.run(50);
  partition.replace();
  const { route, askLeader } = partition;
  let routes = 0;
  // The first of two batches gets its route after the second.
  partition.route = async () => {
    routes += 1;
    for (let turn = 0; routes === 1 && turn < 5; turn += 1) await undefined;
    return await route.call(partition);
  };
  let responses = 0;
  partition.askLeader = async <_Request, Reply>(...args: Parameters<typeof askLeader>) => {
    const response = await askLeader.call(partition, ...args);
    responses += 1;
    if (responses > 1) return response as Reply;
    throw new TrilogError("deadline_exceeded", "Cannot call b1: no answer");
  };
  const sent = ["a", "b"].map((value) => producer.send("t", { value }));
  await partition.settle(Promise.all(sent));
  assertEquals(partition.log, ["a", "b"]);
  await partition.settle(producer.stop());
});

Deno.test("during an outage, queued batches are not checksummed again for each batch that times out", async () => {
  const { partition, producer } = await prepared({ batchBytes: 1, deliveryMs: 1_000 });
  partition.refusal = new TrilogError("unavailable", "Cannot reach b1: it is down");
  const value = new Uint8Array(50_000);
  let failed = 0;
  for (let at = 0; at < 1_000; at += 1) producer.enqueue("t", { value }, () => failed += 1);
  const before = process.cpuUsage();
  await partition.settle(producer.stop());
  assertEquals(failed, 1_000);
  const usedMs = process.cpuUsage(before).user / 1_000;
  assert(usedMs < 1_500, `${usedMs} ms of processor time`);
});
