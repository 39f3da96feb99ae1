/** These tests check the measure of lateness, and which appends a late server starts or refuses. */

import { assert, assertEquals } from "@std/assert";
import { AppendQueue } from "../../lib/base/load/append_queue.ts";
import { sleep } from "../../lib/base/time/clock.ts";
import { EventLoopDelay } from "../../lib/base/load/event_loop_delay.ts";
import { limits } from "../../lib/base/limits.ts";
import { VirtualClock } from "../support/virtual_time.ts";

/** Returns a server that finishes `perSecond` appends a second, in the order of their starts. */
function serverOf(perSecond: number, isLate = true) {
  const clock = new VirtualClock();
  const loop = { isLate };
  const queue = new AppendQueue(clock, loop);
  const [started, refused, waitsMs] = [[], [], []];
  let [count, freeAtMs] = [0, 0];
  const add = (more = {}) => {
    const [number, sinceMs] = [count++, clock.monotonicMs()];
    const start = () => {
      started.push(number);
      freeAtMs = Math.max(freeAtMs, clock.monotonicMs()) + 1_000 / perSecond;
      waitsMs.push(freeAtMs - sinceMs);
      return sleep(clock, freeAtMs - clock.monotonicMs());
    };
    return queue.run({ start, refuse: () => Promise.resolve(refused.push(number)), ...more });
  };
  const burst = (length: number, more = {}) => Promise.all(Array.from({ length }, () => add(more)));
  const offer = async (rate: number, seconds: number) => {
    for (let step = 0; step < 10 * seconds; step += 1) {
      burst(rate / 10);
      await clock.run(100);
    }
  };
  return { clock, loop, queue, started, refused, waitsMs, burst, offer };
}

Deno.test("a server that is on time starts everything at once", () => {
  const { burst, started } = serverOf(100, false);
  burst(5_000);
  assertEquals(started.length, 5_000);
});

Deno.test("a late server finishes a long burst in order, and refuses none of it", async () => {
  const { clock, burst, started, refused } = serverOf(100);
  await clock.settle(burst(1_000));
  assertEquals([started, refused], [[...Array(1_000).keys()], []]);
});

Deno.test("a lasting overload is served at full speed with bounded waits, and leaves no trace", async () => {
  const { offer, started, refused, waitsMs, queue } = serverOf(200);
  await offer(1_000, 10);
  const before = started.length;
  await offer(1_000, 5);
  assertEquals(started.length - before, 1_000);
  assert(Math.max(...waitsMs.slice(before)) < limits.appendWaitMs + 1_000);
  assert(new Set(started).isDisjointFrom(new Set(refused)));
  await offer(100, 5);
  const { refusedCount } = queue;
  await offer(100, 5);
  assertEquals(refused.length, refusedCount);
  assert(waitsMs.at(-1) < 100);
});

/**
 * Returns the appends a second that a late server stores for connections which send their next
 * request as soon as they have an answer. A refusal takes `refusalCost` of the time of an append,
 * and each append also waits `latencyMs` for its replicas.
 */
async function rateOf({ perSecond, connections, refusalCost = 0, latencyMs = 0 }) {
  const clock = new VirtualClock();
  const queue = new AppendQueue(clock, { isLate: true });
  let [stored, freeAtMs] = [0, 0];
  const work = (cost: number, thenMs: number) => {
    freeAtMs = Math.max(freeAtMs, clock.monotonicMs()) + cost * 1_000 / perSecond;
    return sleep(clock, freeAtMs - clock.monotonicMs() + thenMs);
  };
  const start = () => work(1, latencyMs).then(() => stored += 1);
  const send = () => void queue.run({ start, refuse: () => work(refusalCost, 0) }).then(send);
  for (let at = 0; at < connections; at += 1) sleep(clock, at).then(send);
  await clock.run(6_000);
  const before = stored;
  await clock.run(8_000);
  return (stored - before) / 8;
}

Deno.test("the window grows until a fast server with slow replicas is busy", async () => {
  // The smallest window would allow only 512 appends a second.
  assert(await rateOf({ perSecond: 1_500, connections: 2_000, latencyMs: 250 }) > 1_400);
});

Deno.test("refusals leave most of the time to appends, although each is followed by a request", async () => {
  for (const [perSecond, refusalCost] of [[300, 0.35], [450, 0.7]]) {
    const rate = await rateOf({ perSecond, connections: 2_000, refusalCost });
    assert(rate > 0.6 * perSecond, `${rate} of ${perSecond} a second are stored`);
  }
});

Deno.test("the waiting appends are bounded in number and in size", () => {
  for (const [bytes, most] of [[0, limits.waitingAppends], [limits.waitingAppendBytes / 8, 8]]) {
    const { burst, started, refused } = serverOf(1);
    burst(5_000, { bytes });
    assertEquals(5_000 - started.length - refused.length, most);
  }
});

Deno.test("appends that never finish do not block the others", async () => {
  const { clock, burst, started } = serverOf(100);
  burst(200, { start: () => new Promise(() => {}) });
  await clock.settle(burst(1));
  assertEquals(started, [200]);
});

Deno.test("an append whose caller has left is not started", async () => {
  const { clock, burst, refused } = serverOf(100);
  burst(200);
  await clock.settle(burst(1, { isAbandoned: () => true }));
  assertEquals(refused, [200]);
});

Deno.test("a pause makes a process late for seconds, and only a lasting delay is sustained", () => {
  const delay = new EventLoopDelay(0);
  let nowMs = 0;
  const run = (forMs: number, lateMs: number) => {
    for (const endMs = nowMs + forMs; nowMs < endMs;) delay.record(nowMs += 10, nowMs += lateMs);
    return [delay.isLate, delay.sustainedMs];
  };
  assertEquals(run(20_000, 15), [false, 15]);
  assertEquals(run(1, 60_000), [true, 15]);
  assertEquals(run(3_000, 15), [false, 15]);
  assertEquals(run(10_000, 240), [true, 240]);
});
