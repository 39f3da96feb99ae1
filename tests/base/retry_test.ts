/**
 * These tests compare the retry loop with a simple model, for every sequence of outcomes up to a
 * fixed length.
 */

import { assertEquals, assertRejects } from "@std/assert";
import { TrilogError } from "../../lib/base/errors.ts";
import { retriesExhaustedError, Retry, withTimeout } from "../../lib/base/async/retry.ts";
import { EagerClock } from "./eager_clock.ts";

/** The possible outcomes of an attempt. All but `answer` are failures. */
const outcomes = {
  answer: null,
  retryable: new TrilogError("not_leader", "Cannot write: not the leader"),
  doubtful: new TrilogError("connection_closed", "Cannot write: the connection was closed"),
  refusal: new TrilogError("no_such_key", "Cannot write: there is no such key"),
  doubtfulRefusal: new TrilogError("disk_failed", "Cannot write: the disk failed"),
} as const;
type Outcome = keyof typeof outcomes;
const kinds = Object.keys(outcomes) as Outcome[];

const TIME_MS = 100;
const ATTEMPT_MS = 7;
const LENGTH = 5;

interface Expected {
  readonly kind: "answered" | "refused" | "expired";
  readonly attempts: number;
  readonly mayHaveHappened: boolean;
  readonly last: Outcome | null;
}

function model(sequence: readonly Outcome[], pauseMs: number, shortestMs: number): Expected {
  let leftMs = TIME_MS;
  let mayHaveHappened = false;
  if (shortestMs > leftMs) return { kind: "expired", attempts: 0, mayHaveHappened, last: null };
  for (let attempts = 1;; attempts += 1) {
    const last = sequence[attempts - 1] ?? "answer";
    leftMs -= ATTEMPT_MS;
    if (last === "answer") return { kind: "answered", attempts, mayHaveHappened, last };
    if (last.startsWith("doubtful")) mayHaveHappened = true;
    if (last.endsWith("efusal")) return { kind: "refused", attempts, mayHaveHappened, last };
    leftMs -= pauseMs;
    if (leftMs <= shortestMs) return { kind: "expired", attempts, mayHaveHappened, last };
  }
}

async function run(
  sequence: readonly Outcome[],
  pauseMs: number,
  shortestMs: number,
): Promise<Expected> {
  const clock = new EagerClock();
  const retry = new Retry(clock, clock.monotonicMs() + TIME_MS, shortestMs);
  let attempts = 0;
  const ending = await retry.run((leftMs) => {
    const spentMs = attempts === 0 ? 0 : attempts * (ATTEMPT_MS + pauseMs);
    assertEquals(leftMs, TIME_MS - spentMs, "the time that is left");
    const error = outcomes[sequence[attempts] ?? "answer"];
    attempts += 1;
    clock.nowMs += ATTEMPT_MS;
    return error === null ? Promise.resolve(attempts) : Promise.reject(error);
  }, (error) => error.retryable ? pauseMs : null);
  const error = ending.kind === "answered" ? null : ending.error;
  const last = attempts === 0 ? null : kinds.find((kind) => outcomes[kind] === error)!;
  if (ending.kind === "answered") assertEquals(ending.response, attempts);
  return { kind: ending.kind, attempts, mayHaveHappened: retry.mayHaveHappened, last };
}

function* sequences(length: number): Generator<readonly Outcome[]> {
  yield [];
  if (length === 0) return;
  for (const rest of sequences(length - 1)) {
    for (const kind of kinds) yield [kind, ...rest];
  }
}

Deno.test("a request ends as the model predicts for every sequence of outcomes", async () => {
  const seen = new Set<string>();
  for (const sequence of sequences(LENGTH)) {
    for (const pauseMs of [0, 20, 90, Infinity]) {
      for (const shortestMs of [0, 30, TIME_MS, TIME_MS + 1]) {
        const expected = model(sequence, pauseMs, shortestMs);
        const what = `${sequence} pause ${pauseMs} shortest ${shortestMs}`;
        assertEquals(await run(sequence, pauseMs, shortestMs), expected, what);
        seen.add(`${expected.kind} ${expected.mayHaveHappened}`);
      }
    }
  }
  assertEquals(seen.size, 6, "each end is met with and without doubt");
});

Deno.test("a failure that the attempt records itself also makes the outcome unknown", async () => {
  const clock = new EagerClock();
  const retry = new Retry(clock, clock.monotonicMs() + TIME_MS);
  await retry.run(() => {
    retry.recordFailure(outcomes.doubtful);
    return Promise.reject(outcomes.retryable);
  }, () => Infinity);
  assertEquals(retry.mayHaveHappened, true);
});

Deno.test("a timeout error gives the reason and whether the outcome is known", () => {
  const certain = retriesExhaustedError(outcomes.retryable, false);
  const doubtful = retriesExhaustedError(outcomes.retryable, true);
  assertEquals(certain.code, "unavailable");
  assertEquals(certain.message, "Cannot complete request in time: not the leader");
  assertEquals(doubtful.code, "outcome_unknown");
  assertEquals(doubtful.message, "Cannot determine the outcome of request: not the leader");
});

Deno.test("work that exceeds its timeout is abandoned", async () => {
  const late = () => new TrilogError("deadline_exceeded", "Cannot wait: too long");
  const clock = new EagerClock();
  await assertRejects(
    () => withTimeout(clock, 5, new Promise(() => {}), late),
    TrilogError,
    "too long",
  );
  assertEquals(await withTimeout(clock, 5, Promise.resolve("done"), late), "done");
});
