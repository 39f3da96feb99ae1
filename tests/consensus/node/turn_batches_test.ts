/** These tests check the batching of requests within one event-loop turn. */

import { assertEquals, assertThrows } from "@std/assert";
import { TrilogError } from "../../../lib/base/errors.ts";
import {
  type BatchLimits,
  type Outcome,
  responseOf,
  TurnBatches,
} from "../../../lib/consensus/node/turn_batches.ts";
import { VirtualClock } from "../../support/virtual_time.ts";

const BAD = 99;

/**
 * Returns a batcher that echoes every request except the bad ones, and records each batch and its
 * deadline.
 */
function batches(limits: BatchLimits = { bytes: 100, count: 4 }) {
  const clock = new VirtualClock();
  const runs: { contents: number[]; endMs: number }[] = [];
  const refusal = new TrilogError("overloaded", "Cannot do it: so the test says");
  const turn = new TurnBatches(clock, limits, (contents, endMs) => {
    runs.push({ contents: contents.map(([first]) => first), endMs });
    if (contents.some(([first]) => first === BAD + 1)) return Promise.reject(refusal);
    return Promise.resolve(contents.map((one) => one[0] === BAD ? refusal : one));
  });
  const contentOf = (first: number, bytes = 1) => new Uint8Array(bytes).fill(first);
  const add = (endMs: number, ...firsts: number[]) =>
    turn.add(firsts.map((first) => contentOf(first)), endMs);
  return { clock, runs, turn, add, contentOf };
}

function resultsOf(outcomes: readonly Outcome[]): (number | string)[] {
  return outcomes.map((outcome) =>
    outcome instanceof TrilogError ? outcome.code : (outcome as Uint8Array)[0]
  );
}

Deno.test("the requests of one event-loop turn make one batch, and every caller gets its own outcomes", async () => {
  const { clock, runs, add } = batches();
  const outcomes = await clock.settle(Promise.all([add(5_000, 1), add(5_001, 2, BAD), add(0)]));
  assertEquals(outcomes.map(resultsOf), [[1], [2, "overloaded"], []]);
  assertEquals(runs, [{ contents: [1, 2, BAD], endMs: 5_000 }]);
  assertEquals(resultsOf(await clock.settle(add(5_000, 3))), [3]);
  assertEquals(runs.length, 2, "the next turn makes the next batch");
});

Deno.test("single requests share a batch with others, and get their own response or error", async () => {
  const { clock, runs, turn, add, contentOf } = batches();
  const one = (first: number) =>
    turn.addOne(contentOf(first), 5_000).then((answer) => [answer], (error) => [error]);
  const outcomes = await clock.settle(Promise.all([one(1), add(5_000, 2, 3), one(BAD), one(5)]));
  assertEquals(outcomes.map(resultsOf), [[1], [2, 3], ["overloaded"], [5]]);
  assertEquals(runs.map(({ contents }) => contents), [[1, 2, 3, BAD], [5]]);
});

Deno.test("many callers that keep sending requests are split into two batches, each with its own response", async () => {
  const sizesWith = async (callers: number) => {
    const { clock, runs, turn, contentOf } = batches({
      bytes: 100,
      count: 100,
      minCallersToSplit: 6,
    });
    await clock.settle(Promise.all(Array.from({ length: callers }, async (_, at) => {
      for (const first of [at, at + 10]) {
        assertEquals(await turn.addOne(contentOf(first), 5_000), contentOf(first));
      }
    })));
    return runs.map(({ contents }) => contents.length);
  };
  assertEquals(await sizesWith(5), [5, 5]);
  assertEquals(await sizesWith(7), [7, 3, 4]);
});

Deno.test("if a whole batch fails, each request gets its error", async () => {
  const { clock, add } = batches();
  const outcomes = await clock.settle(Promise.all([add(5_000, 1), add(5_000, BAD + 1)]));
  assertEquals(outcomes.map(resultsOf), [["overloaded"], ["overloaded"]]);
});

Deno.test("requests beyond the limits go into further batches, in order", async () => {
  const { clock, runs, add } = batches();
  const all = Array.from({ length: 10 }, (_, at) => at);
  assertEquals(resultsOf(await clock.settle(add(5_000, ...all))), all);
  assertEquals(runs.map(({ contents }) => contents), [[0, 1, 2, 3], [4, 5, 6, 7], [8, 9]]);
});

Deno.test("a request above the byte limit gets its own batch", async () => {
  const { clock, runs, turn, contentOf } = batches();
  const contents = [contentOf(1), contentOf(2, 500), contentOf(3)];
  assertEquals(resultsOf(await clock.settle(turn.add(contents, 5_000))), [1, 2, 3]);
  assertEquals(runs.map(({ contents }) => contents), [[1], [2], [3]]);
});

Deno.test("a request with an early deadline does not shorten the deadlines of others", async () => {
  const { clock, runs, add } = batches();
  await clock.settle(Promise.all([add(5_000, 1), add(1_200, 2), add(5_010, 3)]));
  assertEquals(runs, [{ contents: [1, 3], endMs: 5_000 }, { contents: [2], endMs: 1_200 }]);
});

Deno.test("a single request's response is returned, and its error is thrown", () => {
  assertEquals(responseOf([Uint8Array.of(1)]), Uint8Array.of(1));
  const error = new TrilogError("overloaded", "Cannot do it: so the test says");
  assertEquals(assertThrows(() => responseOf([error])), error);
});
