/** These tests check the cancellation of a snapshot that is being written. */

import { assertEquals } from "@std/assert";
import { systemClock } from "../../../lib/base/time/system_clock.ts";
import { SnapshotTask } from "../../../lib/consensus/multiraft/snapshots/snapshot_task.ts";
import { commands, initialMembership, openLog } from "../storage/fixtures.ts";
import { JournalDisk } from "../storage/journal_disk.ts";

Deno.test("a snapshot that is cancelled at any moment is stored completely or not at all", async () => {
  for (let turns = 0; turns < 12; turns += 1) {
    const log = openLog(new JournalDisk());
    log.append(null, commands(1, 9, 1));
    const meta = { last: { index: 5, term: 1 }, timeMs: 1, membership: initialMembership };
    const task = new SnapshotTask(log.beginSnapshot(meta), systemClock);
    task.write(new Uint8Array(1_000));
    const stored = task.store();
    for (let turn = 0; turn < turns; turn += 1) await null;
    task.cancel();
    assertEquals(log.snapshots().length, await stored ? 1 : 0);
  }
});
