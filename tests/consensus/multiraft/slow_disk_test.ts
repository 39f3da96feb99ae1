/** These tests check how a disk is judged by its share of time in slow syncs. */

import { assertEquals } from "@std/assert";
import { SlowDisk } from "../../../lib/consensus/multiraft/health/slow_disk.ts";
import { SyncTimes } from "../../../lib/consensus/storage/disks/timed_disk.ts";

function newDisk() {
  const times = new SyncTimes();
  const disk = new SlowDisk(times);
  let [nowMs, pausedMs] = [0, 0];
  /** Starts concurrent syncs of these lengths in each second, and returns the verdict. */
  const run = (seconds: number, syncsMs: number[], { lateMs = 0, mode = "background" } = {}) => {
    for (let second = 0; second < seconds; second += 1) {
      syncsMs.map(() => times.begin(nowMs))
        .forEach((sync, at) => times.end(sync, nowMs + syncsMs[at], mode));
      disk.check(nowMs += 1_000, pausedMs += lateMs);
    }
    return disk.isSlow ? "slow" : disk.isSuspected ? "suspected" : "fast";
  };
  return { times, run };
}

Deno.test("a disk that is always busy with syncs below the limit is fast", () => {
  assertEquals(newDisk().run(60, [240]), "fast");
});

Deno.test("fast syncs do not clear a disk before its slow ones have left the window", () => {
  const { run } = newDisk();
  assertEquals([run(4, [1, 990]), run(6, [1])], ["suspected", "suspected"]);
  assertEquals([run(4, [1, 990]), run(25, [1])], ["slow", "slow"]);
  assertEquals([run(4, [1]), run(1, [1])], ["suspected", "fast"]);
});

Deno.test("concurrent syncs count once", () => {
  assertEquals(newDisk().run(1, Array(100).fill(500)), "fast");
});

Deno.test("a sync that hangs counts before it ends", () => {
  const { times, run } = newDisk();
  times.begin(0);
  assertEquals(run(7, []), "slow");
});

Deno.test("a late event loop is charged to the disk only if a sync has blocked it", () => {
  assertEquals(newDisk().run(30, [900], { lateMs: 890 }), "fast");
  assertEquals(newDisk().run(30, [900], { lateMs: 890, mode: "blocking" }), "slow");
});
