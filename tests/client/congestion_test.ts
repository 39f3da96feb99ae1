/** These tests drive the client's window with an endless backlog, against models of a server. */

import { assert, assertEquals } from "@std/assert";
import { Prng } from "../../lib/base/prng.ts";
import { AttemptTimes, needsBackoff } from "../../lib/client/connection/attempt_times.ts";
import { Congestion, costOf } from "../../lib/client/connection/congestion.ts";

const UNKNOWN = { outcomeUnknown: true };

/**
 * A server that works through `perSecond` of cost in the order of arrival, also for attempts that
 * have timed out, and answers `latencyMs` later. A load above `blocksAt` costs it its leadership.
 */
class Path {
  readonly congestion = new Congestion();
  private readonly times = new AttemptTimes();
  private attempts = [];
  private nowMs = 0;
  private freeAtMs = 0;

  constructor(private readonly cost: number) {}

  /** Returns the cost a second that was acknowledged, the worst latency and the failures. */
  run(seconds: number, { perSecond, latencyMs, blocksAt = Infinity }) {
    const result = { rate: 0, worstMs: 0, failures: 0 };
    const { congestion, times, cost } = this;
    for (const endMs = this.nowMs + 1_000 * seconds; this.nowMs < endMs;) {
      while (this.attempts.length * cost < congestion.window) {
        const load = (this.attempts.length + 1) * cost;
        this.freeAtMs = Math.max(this.freeAtMs, this.nowMs) + 1_000 * cost / perSecond;
        const answerMs = this.freeAtMs + latencyMs - this.nowMs;
        const tookMs = Math.min(answerMs, times.timeoutMs);
        this.attempts.push({ load, tookMs, startMs: this.nowMs, hasFailed: tookMs < answerMs });
      }
      if (this.attempts.length * cost > blocksAt) {
        this.freeAtMs = this.nowMs + 1_000;
        for (const one of this.attempts) {
          Object.assign(one, { hasFailed: true, tookMs: this.freeAtMs - one.startMs });
        }
      }
      this.nowMs = Math.min(...this.attempts.map(({ startMs, tookMs }) => startMs + tookMs));
      this.attempts = this.attempts.filter(({ startMs, tookMs, load, hasFailed }) => {
        if (startMs + tookMs > this.nowMs + 1e-6) return true;
        times.record(tookMs);
        result.worstMs = Math.max(result.worstMs, tookMs);
        if (hasFailed) {
          congestion.recordFailure({ cost, load, tookMs }, UNKNOWN);
          result.failures += 1;
        } else {
          congestion.recordResponse({ cost, load, tookMs });
          result.rate += cost / seconds;
        }
        return false;
      });
    }
    return result;
  }
}

Deno.test("a backlog fills any path, and waits there for about a second", () => {
  for (const perSecond of [200e3, 2e6, 20e6]) {
    for (const latencyMs of [1, 100, 400]) {
      const path = new Path(perSecond / 40);
      path.run(5, { perSecond, latencyMs });
      const { rate, worstMs, failures } = path.run(5, { perSecond, latencyMs });
      const message = `${perSecond} B/s, ${latencyMs} ms: ${rate} B/s within ${worstMs} ms`;
      assert(rate > 0.9 * perSecond && worstMs < 1_200 && failures === 0, message);
    }
  }
});

Deno.test("the window follows a path that becomes ten times slower, and fast again", () => {
  const path = new Path(50_000);
  const [fast, slow] = [5e6, 500e3].map((perSecond) => ({ perSecond, latencyMs: 5 }));
  path.run(3, fast);
  path.run(30, slow);
  const { rate, worstMs, failures } = path.run(10, slow);
  assert(rate > 450e3 && worstMs < 1_200 && failures === 0, `${rate} B/s within ${worstMs} ms`);
  path.run(1, fast);
  assert(path.run(1, fast).rate > 4.5e6);
});

Deno.test("hundreds of small appends share each sync of a slow disk", () => {
  const cost = costOf({ bytes: 10, entries: 1 });
  const path = new Path(cost);
  const disk = { perSecond: 1e9, latencyMs: 2_000 };
  path.run(20, disk);
  assert(path.run(10, disk).rate / cost > 120);
});

Deno.test("a load that blocks one leader is not sent to the next, be it large or small requests", () => {
  for (const [cost, blocksAt] of [[20_000, 100_000], [500, 20_000]]) {
    const path = new Path(cost);
    const { rate } = path.run(20, { perSecond: 1e6, latencyMs: 50, blocksAt });
    assert(rate > blocksAt / 2, `${rate} B/s`);
  }
});

Deno.test("the window keeps its invariants whatever happens to the attempts", () => {
  const [random, congestion] = [new Prng(1), new Congestion()];
  for (let step = 0; step < 20_000; step += 1) {
    const [before, cost] = [congestion.window, 500 << random.below(12)];
    const tookMs = random.pick([0, 1, 100, 499, 500, 1_000, 3_000]);
    const attempt = { cost, load: cost + random.below(Math.ceil(before)), tookMs };
    const [hasFailed, outcomeUnknown] = [random.chance(0.2), random.chance(0.5)];
    if (hasFailed) congestion.recordFailure(attempt, { outcomeUnknown });
    else congestion.recordResponse(attempt);
    const { window } = congestion;
    assert(window >= 8_000 && window <= 8e6 && window <= before + (hasFailed ? 0 : cost));
    if (hasFailed && (!outcomeUnknown || tookMs < 500)) assertEquals(window, before);
    if (hasFailed) continue;
    assert(window <= Math.max(128_000, attempt.load * 1_000 / tookMs));
    assert(window >= Math.min(128_000, before + cost));
  }
});

Deno.test("an attempt gets twice the recent time, and only a timeout or a refusal backs off", () => {
  const times = new AttemptTimes();
  const timeouts = [10, 3_000, 6_000, 12_000, 0, 0, 0].map((
    ms,
  ) => (times.record(ms), times.timeoutMs));
  assertEquals(timeouts, [3_000, 6_000, 12_000, 12_000, 12_000, 6_000, 3_000]);
  const failures = [["overloaded", 1], ["deadline_exceeded", 3_000], ["deadline_exceeded", 400]];
  assertEquals(failures.map(([code, ms]) => needsBackoff({ code }, ms)), [true, true, false]);
});
