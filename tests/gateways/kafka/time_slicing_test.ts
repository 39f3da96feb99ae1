/**
 * These tests check that large requests are processed with limited concurrency and in time slices.
 */

import { assert, assertEquals, assertRejects } from "@std/assert";
import { TrilogError } from "../../../lib/base/errors.ts";
import { systemClock } from "../../../lib/base/time/system_clock.ts";
import { mapInSlices, ProduceOrder, TimeSlice } from "../../../lib/gateways/kafka/time_slicing.ts";

const stretch = new TimeSlice(systemClock);

Deno.test("the items of a request are processed a few at a time, and their results keep their order", async () => {
  let running = 0;
  let maximum = 0;
  const items = Array.from({ length: 1_000 }, (_, at) => at);
  const doubled = await mapInSlices(stretch, items, async (item) => {
    running += 1;
    maximum = Math.max(maximum, running);
    for (let turns = item % 7; turns >= 0; turns -= 1) await Promise.resolve();
    running -= 1;
    return item * 2;
  });
  assertEquals(doubled, items.map((item) => item * 2));
  assert(maximum > 1 && maximum < 100, `${maximum} at a time`);
  assertEquals(await mapInSlices(stretch, [], () => Promise.resolve(1)), []);
});

Deno.test("a read is abandoned when its client disconnects, but a change is completed", async () => {
  const items = Array.from({ length: 1_000 }, (_, at) => at);
  const client = new AbortController();
  let done = 0;
  const run = () => {
    done += 1;
    if (done === 100) client.abort();
    return Promise.resolve(done);
  };
  const left = () => mapInSlices(stretch, items, run, client.signal);
  await assertRejects(left, TrilogError, "the client disconnected");
  assert(done < 200, `${done} were carried out`);
  assertEquals((await mapInSlices(stretch, items, run)).length, items.length);
});

/**
 * Returns a clock that advances by `workMs` at each call of `work`. `turns` counts the yields to
 * the event loop.
 */
function workingClock(workMs: number) {
  let nowMs = 0;
  let turns = 0;
  return {
    clock: {
      monotonicMs: () => nowMs,
      nextTurn(run: () => void, withInput = false) {
        setTimeout(() => {
          if (withInput) turns += 1;
          run();
        });
      },
    },
    work: () => void (nowMs += workMs),
    turns: () => turns,
  };
}

Deno.test("a request with many items yields to other work", async () => {
  const { clock, work, turns } = workingClock(1);
  const run = () => Promise.resolve(work());
  const shared = new TimeSlice(clock);
  await mapInSlices(
    shared,
    [1, 2, 3, 4, 5],
    () => mapInSlices(shared, Array.from({ length: 100 }), run),
  );
  assert(turns() >= 40 && turns() <= 60, `${turns()} turns in 500 ms of work`);
});

Deno.test("the batches of a connection yield to other work", async () => {
  const { clock, work, turns } = workingClock(4);
  const order = new ProduceOrder(clock, new AbortController().signal);
  const begun: number[] = [];
  const request = (...numbers: readonly number[]) =>
    numbers.map((number) => () => {
      work();
      begun.push(number);
    });
  const short = order.run(request(1, 2));
  assertEquals([begun, order.allStarted], [[1, 2], null], "a short request is begun at once");
  const long = order.run(request(3, 4, 5, 6, 7));
  assertEquals(begun, [1, 2, 3], "the requests of a connection share the time of a turn");
  await order.allStarted;
  assertEquals([begun, order.allStarted], [[1, 2, 3, 4, 5, 6, 7], null]);
  assertEquals(turns(), 2);
  await Promise.all([short, long]);
});

Deno.test("a client's remaining batches are not started after its connection closes", async () => {
  const { clock, work } = workingClock(20);
  const connection = new AbortController();
  const order = new ProduceOrder(clock, connection.signal);
  const left = order.run([work, () => assert(false, "the connection is closed")]);
  const { allStarted } = order;
  connection.abort();
  await assertRejects(() => left!, TrilogError, "the client disconnected");
  await allStarted;
});
