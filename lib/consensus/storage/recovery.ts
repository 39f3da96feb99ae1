/**
 * Opening a log: carries out what recovery_plan.ts has decided.
 *
 * A name that the system shows may be in its cache only: a process that was killed between the
 * renaming of a segment and the sync of its directory leaves one. So every opening syncs the
 * directory before anything is written behind such a name.
 *
 * Crash windows: the new segment counts from its rename on; before it the old tail is still
 * there, after it the new header says how many bytes of the old segment belong to the log, and
 * whatever lies beyond is cut by this opening or the next.
 */

import type { Logger } from "../../base/logger.ts";
import type { HardState, Membership, SnapshotMeta } from "../raft/types.ts";
import { readOrCorrupt } from "./corrupt_file.ts";
import { type DiskFile, withFile } from "./disk.ts";
import {
  joinPath,
  makeDurableDirectory,
  segmentName,
  segmentPath,
  SET_ASIDE_DIRECTORY,
} from "./layout.ts";
import { RecordKind } from "./record.ts";
import { type RecoveryPlan, RecoveryPlanner } from "./recovery_plan.ts";
import { createSegment, type Segment, type SegmentFile } from "./segment.ts";
import { headerAfter, LogIndex, writeIndexFile } from "./segment_index.ts";
import type { LogHome } from "./store.ts";

export interface RecoveredLog {
  readonly active: Segment;
  /** Records of the active segment, its header included. */
  readonly records: number;
  /** All segments, ascending; the last one is `active`. */
  readonly segments: SegmentFile[];
  readonly index: LogIndex;
  readonly hardState: HardState;
  /** Snapshots that cannot be used are not listed and not removed. */
  readonly snapshots: readonly SnapshotMeta[];
}

type Newest = RecoveryPlan["newest"];

/** Opens the log of a directory, or makes a new one with `bootstrap` where there is none. */
export function recoverLog(home: LogHome, bootstrap: Membership, logger: Logger): RecoveredLog {
  const { disk, directory, identity } = home;
  const planner = new RecoveryPlanner(home, "opening");
  const plan = planner.plan();
  const note = (note: string) => logger.warn("log recovery", { group: identity.group, note });
  for (const { problem } of planner.faults) note(`a file is not used: ${problem}`);
  if (plan === null) return createLog(home, bootstrap);
  const { newest, successor, segments, index } = plan;
  if (newest.end < newest.sizeBytes) setAside(home, newest, note);
  if (successor !== null) {
    const tail = newest.tail.filter(({ kind }) => kind !== RecordKind.marker);
    createSegment(home, successor, tail).file.close();
    note(`${tail.length} records that may not have been synced are written again`);
    tidy(home, plan, logger);
    // What is on the disk now is opened as it would be later.
    return recoverLog(home, bootstrap, logger);
  }
  const file = disk.open(newest.path, "write");
  try {
    settle(file, newest);
    if (plan.hasUnsyncedNames) disk.syncDirectory(directory);
    tidy(home, plan, logger);
  } catch (thrown) {
    file.close();
    throw thrown;
  }
  const hardState = { ...plan.hardState, commit: Math.min(plan.hardState.commit, index.lastIndex) };
  const snapshots = planner.snapshots.map(({ meta }) => meta);
  const { path, seed, header, headerEnd, initialBytes, records } = newest;
  const active = { path, seed, header, headerEnd, initialBytes, file };
  return { active, records, segments, index, hardState, snapshots };
}

function createLog(home: LogHome, bootstrap: Membership): RecoveredLog {
  makeDurableDirectory(home.disk, home.directory);
  const index = new LogIndex(0, null, bootstrap, 0);
  const hardState = { term: 0, vote: null, commit: 0 };
  const fields = { ...home.identity, number: 1, previousBytes: 0, reset: true, hardState };
  const active = createSegment(home, headerAfter(index, fields));
  const segments = [{ number: 1, first: 1, bytes: active.initialBytes }];
  return { active, records: 1, segments, index, hardState, snapshots: [] };
}

/** Keeps a copy of the bytes that never became durable, for people to look at. */
function setAside(
  { disk, directory }: LogHome,
  { path, header, end, sizeBytes }: Newest,
  note: (text: string) => void,
): void {
  const bytes = new Uint8Array(sizeBytes - end);
  withFile(disk, path, "read", (file) => readOrCorrupt(file, path, end, bytes));
  const name = segmentName(header.number, header.first);
  const aside = joinPath(directory, SET_ASIDE_DIRECTORY);
  const copy = joinPath(aside, `${name}.${end}`);
  try {
    disk.makeDirectory(aside);
    disk.remove(copy);
    withFile(disk, copy, "create", (file) => file.writeAt(0, bytes));
  } catch (thrown) {
    note(`no copy of the bytes set aside: ${String(thrown)}`);
  }
  note(`${bytes.length} bytes of ${name} from ${end} on were never synced`);
}

/**
 * Makes the end of the newest segment durable where it holds only markers: they are written
 * again in place, since losing them would only forget what they say.
 */
function settle(file: DiskFile, { path, syncedBytes, end, sizeBytes }: Newest): void {
  if (sizeBytes > end) file.truncate(end);
  if (end > syncedBytes) {
    const markers = new Uint8Array(end - syncedBytes);
    readOrCorrupt(file, path, syncedBytes, markers);
    file.writeAt(syncedBytes, markers);
  }
  if (sizeBytes > syncedBytes) file.syncNow();
}

/** The steps that wait until the newest segment and its name are durable. */
function tidy(home: LogHome, plan: RecoveryPlan, logger: Logger): void {
  const { disk, directory } = home;
  for (const listed of plan.overlong) {
    withFile(disk, segmentPath(directory, listed), "write", (file) => file.truncate(listed.bytes));
  }
  for (const [number, bytes] of plan.indexFiles) writeIndexFile(home, number, bytes, logger);
  for (const name of plan.unneeded) disk.remove(joinPath(directory, name));
  const superseded = plan.unneeded.filter((name) => name.endsWith(".segment")).length;
  if (superseded > 0) logger.warn("superseded segments are removed", { directory, superseded });
}
