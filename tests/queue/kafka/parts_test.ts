import { assert, assertEquals, assertRejects } from "@std/assert";
import { TrilogError } from "../../../lib/base/errors.ts";
import { systemClock } from "../../../lib/base/system_clock.ts";
import { forParts, ProduceOrder, Stretch } from "../../../lib/queue/kafka/parts.ts";

const stretch = new Stretch(systemClock);

Deno.test("parts of a request are worked on a few at a time, and answered in their order", async () => {
  let running = 0;
  let most = 0;
  const items = Array.from({ length: 1_000 }, (_, at) => at);
  const doubled = await forParts(stretch, items, async (item) => {
    running += 1;
    most = Math.max(most, running);
    for (let turns = item % 7; turns >= 0; turns -= 1) await Promise.resolve();
    running -= 1;
    return item * 2;
  });
  assertEquals(doubled, items.map((item) => item * 2));
  assert(most > 1 && most < 100, `${most} at a time`);
  assertEquals(await forParts(stretch, [], () => Promise.resolve(1)), []);
});

Deno.test("a question is given up when its client has gone, a change is carried out", async () => {
  const items = Array.from({ length: 1_000 }, (_, at) => at);
  const client = new AbortController();
  let done = 0;
  const run = () => {
    done += 1;
    if (done === 100) client.abort();
    return Promise.resolve(done);
  };
  const left = () => forParts(stretch, items, run, client.signal);
  await assertRejects(left, TrilogError, "the client left");
  assert(done < 200, `${done} were carried out`);
  assertEquals((await forParts(stretch, items, run)).length, items.length);
});

/** A clock that goes on by `workMs` at each call of `work`; `turns` counts the pauses for other work. */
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

Deno.test("many parts of a request leave turns for other work", async () => {
  const { clock, work, turns } = workingClock(1);
  const run = () => Promise.resolve(work());
  const shared = new Stretch(clock);
  await forParts(shared, [1, 2, 3, 4, 5], () => forParts(shared, Array.from({ length: 100 }), run));
  assert(turns() >= 40 && turns() <= 60, `${turns()} turns in 500 ms of work`);
});

Deno.test("what a connection produces leaves turns for other work", async () => {
  const { clock, work, turns } = workingClock(4);
  const order = new ProduceOrder(clock, new AbortController().signal);
  const begun: number[] = [];
  const request = (...numbers: readonly number[]) =>
    numbers.map((number) => () => {
      work();
      begun.push(number);
    });
  const short = order.run(request(1, 2));
  assertEquals([begun, order.unbegun], [[1, 2], null], "a short request is begun at once");
  const long = order.run(request(3, 4, 5, 6, 7));
  assertEquals(begun, [1, 2, 3], "the requests of a connection share the time of a turn");
  await order.unbegun;
  assertEquals([begun, order.unbegun], [[1, 2, 3, 4, 5, 6, 7], null]);
  assertEquals(turns(), 2);
  await Promise.all([short, long]);
});

Deno.test("what a client produces is not begun any more when its connection is closed", async () => {
  const { clock, work } = workingClock(20);
  const connection = new AbortController();
  const order = new ProduceOrder(clock, connection.signal);
  const left = order.run([work, () => assert(false, "the connection is closed")]);
  const { unbegun } = order;
  connection.abort();
  await assertRejects(() => left, TrilogError, "the client left");
  await unbegun;
});
