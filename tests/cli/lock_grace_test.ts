/** This test checks when `trilog lock` kills a command that ignores SIGTERM. */

import { assert } from "@std/assert";
import { endGroup } from "../../lib/cli/lock/lock.ts";
import { VirtualClock } from "../support/virtual_time.ts";

Deno.test("a command gets three seconds to end, unless its lock can expire before that", async () => {
  for (const ttlMs of [1_000, 2_000, 6_000, 7_000, 30_000]) {
    for (const lostAtMs of [0, 1_000, 60_000]) {
      const [clock, lock] = [new VirtualClock(), new AbortController()];
      clock.after(lostAtMs, () => lock.abort());
      const sentAtMs = {};
      const group = { hasProcesses: true, signal: (name) => sentAtMs[name] = clock.nowMs };
      await clock.settle(endGroup(group, lock, ttlMs, clock));
      const [killMs, expiryMs] = [sentAtMs.SIGKILL, lostAtMs + ttlMs / 2];
      const isInTime = expiryMs > 3_000 ? killMs === 3_000 : killMs > lostAtMs && killMs < expiryMs;
      assert(isInTime, JSON.stringify({ ttlMs, lostAtMs, killMs }));
    }
  }
});
