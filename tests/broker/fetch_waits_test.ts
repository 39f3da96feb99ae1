/** These tests check when a waiting fetch is woken, and that it leaves nothing behind. */

import { assertEquals } from "@std/assert";
import { ChangeNotifier } from "../../lib/base/async/change_notifier.ts";
import {
  CHECK_INTERVAL_MS,
  FetchWaits,
  type WaitOutcome,
} from "../../lib/broker/fetch/fetch_waits.ts";
import { VirtualClock } from "../support/virtual_time.ts";

/** Starts a wait for three partitions. */
function startWait(timeoutMs: number, clock = new VirtualClock(), waits = new FetchWaits(clock)) {
  const caller = new AbortController();
  const seen = { outcome: null as WaitOutcome | null, signals: 0, checks: 0 };
  const hasNews = [false, false, false];
  const changes = hasNews.map(() => new ChangeNotifier(clock));
  const watched = changes.map((changes, at) => ({
    partition: { changes },
    get hasMore() {
      seen.checks += 1;
      return hasNews[at];
    },
  }));
  const signal = () => {
    seen.signals += 1;
    return caller.signal;
  };
  const ended = waits.wait(watched, timeoutMs, clock.monotonicMs() + timeoutMs, signal)
    .then((outcome) => seen.outcome = outcome);
  return { clock, waits, caller, seen, hasNews, changes, ended };
}

Deno.test("a wait that ends soon checks only the changed partition, and needs no signal", async () => {
  const { clock, seen, hasNews, changes, ended } = startWait(5_000);
  changes[0].notify();
  await clock.run(1);
  assertEquals(seen, { outcome: null, signals: 0, checks: 1 });
  hasNews[2] = true;
  changes[2].notify();
  await ended;
  for (const notifier of changes) notifier.notify();
  await clock.run(CHECK_INTERVAL_MS);
  assertEquals(seen, { outcome: "woken", signals: 0, checks: 2 });
  assertEquals(clock.pendingTimers, 0);
});

Deno.test("recent waits share one timer", () => {
  const { clock, waits } = startWait(5_000);
  for (let at = 0; at < 10; at += 1) startWait(5_000, clock, waits);
  assertEquals(clock.pendingTimers, 1);
});

Deno.test("a wait ends exactly at its timeout, however short that is", async () => {
  const clock = new VirtualClock(60_000);
  const waits = new FetchWaits(clock);
  for (const timeoutMs of [1, 99, 200, 201, 500, 5_000]) {
    const startMs = clock.monotonicMs();
    assertEquals(await clock.settle(startWait(timeoutMs, clock, waits).ended), "woken");
    assertEquals(clock.monotonicMs() - startMs, timeoutMs);
  }
});

Deno.test("a cancellation ends a wait at the next check, or at once after that", async () => {
  for (const [afterMs, noticedMs] of [[10, CHECK_INTERVAL_MS], [1_000, 1_000]]) {
    const { clock, caller, ended } = startWait(5_000);
    const startMs = clock.monotonicMs();
    await clock.run(afterMs);
    caller.abort();
    assertEquals(await clock.settle(ended), "cancelled");
    assertEquals([clock.monotonicMs() - startMs, clock.pendingTimers], [noticedMs, 0]);
  }
});

Deno.test("a change of leader in any partition ends a wait and cancels its timer", async () => {
  const { clock, changes, ended } = startWait(5_000);
  await clock.run(1_000);
  changes[1].release();
  assertEquals([await ended, clock.pendingTimers], ["woken", 0]);
});
