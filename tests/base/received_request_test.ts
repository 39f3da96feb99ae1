/** These tests check how a server notices its stalls, and which requests it then refuses. */

import { assertEquals } from "@std/assert";
import { ReceivedRequest, UNIDENTIFIED } from "../../lib/base/requests/received_request.ts";
import { StallMonitor } from "../../lib/base/requests/stall_monitor.ts";
import { rejectsWith, throwsWith } from "../support/refusals.ts";

/** Returns a process whose timers take `lateMs` too long, and whose caller leaves during one. */
function process({ leaves = false, lateMs = 0, ageMs = null } = {}) {
  const state = { monotonicMs: 0, offsetMs: 1e12, holds: 0 };
  const run = (forMs: number) => {
    stalls.expectTickIn(forMs);
    state.monotonicMs += forMs;
  };
  const stalls = new StallMonitor({
    monotonicMs: () => state.monotonicMs,
    wallMs: () => state.monotonicMs + state.offsetMs,
    nextTurn: (next) => next(),
    after(delayMs, next) {
      run(delayMs);
      state.monotonicMs += lateMs;
      state.holds += 1;
      next();
    },
  });
  run(100);
  const request = new ReceivedRequest(
    stalls,
    { ...UNIDENTIFIED, ageMs },
    () => leaves && state.holds > 0,
  );
  return { state, run, stalls, request };
}

for (const [clock, field] of [["monotonic", "monotonicMs"], ["wall", "offsetMs"]]) {
  Deno.test(`after a stall on the ${clock} clock, a change is dropped if its caller has gone`, async () => {
    const { state, run, stalls, request } = process({ leaves: true });
    assertEquals(request.admitChange(), null);
    state[field] += 500;
    run(5_000);
    await rejectsWith("unavailable", () => request.admitChange());
    assertEquals(stalls.counts.dropped, 1);
    run(30_000);
    assertEquals(request.admitChange(), null);
  });

  Deno.test(`a request ages during a stall on the ${clock} clock`, () => {
    const { state, request } = process({ ageMs: 1_000 });
    state[field] += 49_000;
    request.requireRecent();
    state[field] += 1_000;
    throwsWith("request_expired", () => request.requireRecent());
  });
}

Deno.test("a waiting caller is held once for each stall, and at most three times in a row", async () => {
  for (const [lateMs, holds] of [[0, 1], [600, 3]]) {
    const { state, request } = process({ lateMs });
    state.monotonicMs += 3_600_000;
    await request.admitChange();
    assertEquals(state.holds, holds);
    if (lateMs === 0) assertEquals(request.admitChange(), null);
  }
});

const DISCOUNTS = {
  "a first attempt": [{}, 0],
  "a retry": [{ isRetry: true }, 99_000],
  "an attempt from before the stall": [{ ageMs: 101_000 }, 101_000],
  "an attempt from after the stall": [{ ageMs: -1_000 }, -1_000],
  "an attempt at a new leader": [{ leaderSinceMs: 101 }, 99_000],
  "an attempt that may precede the last retry": [{ followsRetry: true }, 99_000],
};

for (const [name, [given, expectedMs]] of Object.entries(DISCOUNTS)) {
  Deno.test(`after a long stall, ${name} counts as ${expectedMs} ms old`, () => {
    const { state, stalls } = process({ ageMs: 0 });
    const receive = (attempt) =>
      new ReceivedRequest(stalls, { ...UNIDENTIFIED, ...attempt }, () => true);
    if (given.followsRetry) receive({ isRetry: true, ageMs: 0 });
    state.monotonicMs += 100_000;
    receive({ isRetry: true, ageMs: 0 });
    const request = receive({ ageMs: 99_000, ...given });
    request.discountStall(given.leaderSinceMs ?? 0);
    assertEquals(request.ageMs, expectedMs);
  });
}
