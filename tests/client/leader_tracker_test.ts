/**
 * These tests check which server `LeaderTracker` chooses after each failure, and after what delay.
 */

import { assert, assertEquals } from "@std/assert";
import { type ErrorCode, TrilogError } from "../../lib/base/errors.ts";
import { Prng } from "../../lib/base/prng.ts";
import { LeaderTracker } from "../../lib/client/connection/leader_tracker.ts";

const AT_ONCE = { kind: "retry", delayMs: 0, refresh: false } as const;

function tracker(candidates = ["a:1", "b:1", "c:1"]): LeaderTracker {
  return new LeaderTracker(candidates, new Prng(1), false, { firstMs: 10, longestMs: 80 });
}

function failure(code: ErrorCode, leader?: string): TrilogError {
  return new TrilogError(code, "Cannot do it: test", { leader });
}

Deno.test("the first candidate is asked first, and the one that answered is asked again", () => {
  const leader = tracker();
  assertEquals(leader.current, "a:1");
  leader.succeeded("c:1");
  assertEquals(leader.current, "c:1");
});

Deno.test("a hint is followed at once", () => {
  const leader = tracker();
  assertEquals(leader.failed("a:1", failure("not_leader", "z:1")), AT_ONCE);
  assertEquals(leader.current, "z:1");
});

Deno.test("two servers that name each other as leader are not retried in a tight loop", () => {
  const leader = tracker(["a:1", "b:1"]);
  let waitedMs = 0;
  for (let attempt = 0; attempt < 20; attempt += 1) {
    const other = leader.current === "a:1" ? "b:1" : "a:1";
    const advice = leader.failed(leader.current, failure("not_leader", other));
    assert(advice.kind === "retry");
    waitedMs += advice.delayMs;
  }
  assert(waitedMs > 15 * 5, `waited ${waitedMs} ms`);
});

Deno.test("a hint that names the server that gave it is ignored", () => {
  const leader = tracker();
  const advice = leader.failed("a:1", failure("not_leader", "a:1"));
  assert(advice.kind === "retry" && advice.delayMs > 0 && advice.refresh);
});

Deno.test("without a hint the candidates are asked one after the other, all of them", () => {
  const leader = tracker();
  const asked: string[] = [];
  for (let attempt = 0; attempt < 6; attempt += 1) {
    asked.push(leader.current);
    leader.failed(leader.current, failure("connection_closed"));
  }
  assertEquals(asked, ["a:1", "b:1", "c:1", "a:1", "b:1", "c:1"]);
});

function assertDelays(leader: LeaderTracker, code: ErrorCode, longest: readonly number[]): void {
  for (const longestMs of longest) {
    const advice = leader.failed(leader.current, failure(code));
    assert(advice.kind === "retry");
    const { delayMs } = advice;
    assert(delayMs >= longestMs / 2 && delayMs <= longestMs, `${delayMs} of ${longestMs}`);
  }
}

Deno.test("delays double up to the maximum and reset after a success", () => {
  const leader = tracker();
  assertDelays(leader, "overloaded", [10, 20, 40, 80, 80, 80]);
  leader.succeeded("a:1");
  assertDelays(leader, "overloaded", [10, 20]);
});

Deno.test("delays stay short while a new leader may appear at any moment, and grow later", () => {
  const leader = tracker();
  assertDelays(leader, "unavailable", [...Array(7).fill(10), 20, ...Array(10).fill(40)]);
  assertDelays(leader, "unavailable", [10, 20, 40, 80, 80]);
});

Deno.test("an overloaded server is retried after a delay, without new metadata", () => {
  const leader = tracker();
  const advice = leader.failed("a:1", failure("overloaded"));
  assert(advice.kind === "retry" && advice.delayMs > 0 && !advice.refresh);
  assertEquals(leader.current, "a:1");
});

Deno.test("only the first of many concurrent failures changes the chosen server", () => {
  const leader = tracker();
  leader.failed("a:1", failure("connection_closed"));
  assertEquals(leader.current, "b:1");
  assertEquals(leader.failed("a:1", failure("connection_closed")), AT_ONCE);
  assertEquals(leader.failed("a:1", failure("not_leader", "c:1")), AT_ONCE);
  assertEquals(leader.current, "b:1");
});

Deno.test("an error that a retry cannot fix is final", () => {
  for (const code of ["invalid_batch", "not_enough_brokers"] as const) {
    assertEquals(tracker().failed("a:1", failure(code)), { kind: "give_up" });
  }
});

Deno.test("a server that is no longer a candidate is dropped, and a newly reported leader is chosen", () => {
  const leader = tracker();
  leader.update(["b:1", "c:1"], null);
  assertEquals(leader.current, "b:1");
  leader.update(["b:1", "c:1"], "c:1");
  assertEquals(leader.current, "c:1");
  leader.update(["b:1", "c:1"], null);
  assertEquals(leader.current, "c:1");
});

Deno.test("after a hinted server fails, the rotation continues instead of restarting", () => {
  const leader = tracker();
  const asked: string[] = [];
  for (let attempt = 0; attempt < 6; attempt += 1) {
    asked.push(leader.current);
    const hint = leader.current === "dead:1" ? undefined : "dead:1";
    leader.failed(leader.current, failure(hint === undefined ? "unavailable" : "not_leader", hint));
  }
  assertEquals(asked, ["a:1", "dead:1", "b:1", "dead:1", "c:1", "dead:1"]);
});
