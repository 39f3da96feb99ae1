/** These tests check when a host may block in a sync. */

import { assertEquals } from "@std/assert";
import { SyncPacer } from "../../../lib/consensus/multiraft/sync_pacer.ts";
import { EagerClock } from "../../base/eager_clock.ts";

Deno.test("after a sync has stalled the process, none blocks until a background sync is fast", async () => {
  const clock = new EagerClock();
  const pacer = new SyncPacer(clock);
  const syncInBackground = async (durationMs: number) => {
    const sync = Promise.resolve();
    pacer.track(sync);
    clock.nowMs += durationMs;
    await sync;
  };
  assertEquals(pacer.maySyncNow(), true);
  pacer.timed(() => clock.nowMs += 2_000);
  assertEquals(pacer.maySyncNow(), false);
  await syncInBackground(2_000);
  assertEquals(pacer.maySyncNow(), false);
  await syncInBackground(1);
  assertEquals(pacer.maySyncNow(), true);
});
