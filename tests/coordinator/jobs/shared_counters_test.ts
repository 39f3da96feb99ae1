/** These tests compare the shared rate counters of keys with exact ones. */

import { assert } from "@std/assert";
import { Prng } from "../../../lib/base/prng.ts";
import { SharedCounters } from "../../../lib/coordinator/jobs/keys/shared_counters.ts";
import { RateLimit } from "../../../lib/coordinator/jobs/limits/rate_limit.ts";

for (const rateLimit of [1, 3, 10, 200, 1_000, 100_000]) {
  Deno.test(`no key exceeds a limit of ${rateLimit} although its counter is always evicted`, () => {
    const random = new Prng(rateLimit);
    const rate = { rateLimit, ratePeriodMs: 1_000 };
    const shared = new SharedCounters(rate);
    const starts = new Map<string, { atMs: number; count: number }[]>();
    let total = 0;
    for (let nowMs = 0; nowMs < 10_000; nowMs += random.below(10)) {
      const name = `k${random.below(random.pick([2, 40]))}`;
      shared.expire(nowMs);
      const counter = RateLimit.after(shared.startsOf(name), rate.rateLimit, nowMs);
      const count = Math.min(counter.available(rate, nowMs), random.between(1, rateLimit));
      if (count > 0) counter.spend(rate, count, nowMs);
      shared.store(name, counter.starts, 2_000);
      const recent = (starts.get(name) ?? []).filter(({ atMs }) => atMs > nowMs - 1_000);
      starts.set(name, [...recent, { atMs: nowMs, count }]);
      assert(recent.reduce((sum, one) => sum + one.count, count) <= rateLimit, `at ${nowMs} ms`);
      assert(shared.bytes <= 2_000);
      total += count;
    }
    assert(total > 100 * rateLimit, `only ${total} jobs have started`);
  });
}

Deno.test("few new keys are charged with the starts of 10,000 others in 50 kB", () => {
  const shared = new SharedCounters({ rateLimit: 1, ratePeriodMs: 1_000 });
  let charged = 0;
  for (let at = 0; at < 10_000; at += 1) {
    charged += shared.startsOf(`user-${at}`).length;
    shared.store(`user-${at}`, [{ lastMs: 5_000, count: 1 }], 50_000);
  }
  assert(charged < 100, `${charged} keys`);
});
