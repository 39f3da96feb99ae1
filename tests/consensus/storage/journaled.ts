/** This helper opens logs that share a journal, and appends to them. */

import type { Clock } from "../../../lib/base/time/clock.ts";
import type { Disk } from "../../../lib/consensus/storage/disks/disk.ts";
import { openDataDirectory } from "../../../lib/consensus/storage/directory/identity.ts";
import { JournaledDisk } from "../../../lib/consensus/storage/journal/journaled_disk.ts";
import { groupDirectory } from "../../../lib/consensus/storage/directory/layout.ts";
import type { LogStore } from "../../../lib/consensus/storage/store.ts";
import { EagerClock } from "../../base/eager_clock.ts";
import { command, opening, openLog } from "./fixtures.ts";

export const MIB = 1024 * 1024;

/** Opens the data directory, which replays its journal, and starts a new journal. */
export function start(
  disk: Disk,
  journalBytes = MIB,
  clock: Clock = new EagerClock(),
): JournaledDisk {
  const journaled = new JournaledDisk(disk, journalBytes, clock);
  journaled.begin(openDataDirectory(disk, opening));
  return journaled;
}

export function openAt(disk: Disk, number: number): LogStore {
  const directory = groupDirectory(number);
  return openLog(disk, { directory, group: `p/${number}/0`, segmentBytes: 64 * MIB });
}

/** Appends an entry to each log and syncs them together. */
export async function appendTo(logs: readonly LogStore[], bytes: number): Promise<void> {
  for (const log of logs) log.append(null, [command(log.lastIndex() + 1, 1, bytes)]);
  await Promise.all(logs.map((log) => log.sync()));
}
