/**
 * This module opens a log by executing the plan from recovery_plan.ts.
 *
 * A visible file name may exist only in the operating system's cache. This happens if a process was
 * killed between renaming a segment and syncing its directory. Opening therefore syncs the
 * directory before it writes anything that depends on such a name.
 *
 * If the unsynced tail is moved to a new segment, that segment takes effect when it is renamed.
 * After a crash before the rename, the old tail is still there. After the rename, the new header
 * states how many bytes of the old segment belong to the log, and recovery truncates the rest. If a
 * crash prevents that, the next recovery does it.
 *
 * A marker is a record that holds nothing but the number of synced bytes in its segment.
 */

import type { Logger } from "../../../base/logging/logger.ts";
import type { HardState, Membership, SnapshotMeta } from "../../raft/types.ts";
import { readOrCorrupt } from "./corrupt_file.ts";
import { type DiskFile, withFile } from "../disks/disk.ts";
import { withNeededSpace } from "../disks/needed_space.ts";
import {
  ancestorsOf,
  joinPath,
  segmentName,
  segmentPath,
  SET_ASIDE_DIRECTORY,
} from "../directory/layout.ts";
import { RECORD_HEADER_BYTES, RecordKind } from "../record.ts";
import { type RecoveryPlan, RecoveryPlanner } from "./recovery_plan.ts";
import { createSegment, type Segment, type SegmentFile } from "../segment.ts";
import { headerAfter, LogIndex, writeIndexFile } from "../segment_index.ts";
import type { LogDirectory } from "../store.ts";

export interface RecoveredLog {
  readonly active: Segment;
  /** The number of records in the active segment, including its header. */
  readonly records: number;
  /** All segments in ascending order. The last one is `active`. */
  readonly segments: SegmentFile[];
  readonly index: LogIndex;
  readonly hardState: HardState;
  /** The usable snapshots. Unusable ones are neither listed nor removed. */
  readonly snapshots: readonly SnapshotMeta[];
}

type Newest = RecoveryPlan["newest"];

/**
 * Opens the log in a directory, or creates one with the membership `bootstrap` if there is none.
 */
export function recoverLog(
  logDir: LogDirectory,
  bootstrap: Membership,
  logger: Logger,
  hasDurableParent: boolean = false,
): RecoveredLog {
  const { disk, directory, identity } = logDir;
  const planner = new RecoveryPlanner(logDir, "opening");
  const plan = planner.plan();
  const note = (text: string) => logger.warn("log recovery", { group: identity.group, note: text });
  for (const { problem } of planner.faults) note(`a file is ignored: ${problem}`);
  if (plan === null) return createLog(logDir, bootstrap, hasDurableParent);
  const { newest, successor, segments, index } = plan;
  if (newest.end < newest.sizeBytes) setAside(logDir, newest, note);
  if (successor !== null) {
    const tail = newest.tail.filter(({ kind }) => kind !== RecordKind.marker);
    try {
      createSegment(logDir, successor, tail).file.close();
    } catch (thrown) {
      // The records are written again, and the bytes after them are set aside first.
      const records = tail.reduce(
        (sum, { payload }) => sum + RECORD_HEADER_BYTES + payload.length,
        0,
      );
      throw withNeededSpace(thrown, records + newest.sizeBytes - newest.end);
    }
    note(`${tail.length} records that may not have been synced are written again`);
    cleanUp(logDir, plan, logger);
    // Open the resulting files in the same way as a later start would.
    return recoverLog(logDir, bootstrap, logger);
  }
  const file = disk.open(newest.path, "write");
  try {
    syncTail(file, newest);
    if (plan.hasUnsyncedNames) disk.syncDirectory(directory);
    cleanUp(logDir, plan, logger);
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

function createLog(
  logDir: LogDirectory,
  bootstrap: Membership,
  hasDurableParent: boolean,
): RecoveredLog {
  logDir.disk.makeDirectory(logDir.directory);
  const ancestors = ancestorsOf(logDir.directory);
  for (const path of hasDurableParent ? ancestors.slice(0, 1) : ancestors) {
    logDir.disk.syncDirectory(path);
  }
  const index = new LogIndex(0, null, bootstrap, 0);
  const hardState = { term: 0, vote: null, commit: 0 };
  const fields = { ...logDir.identity, number: 1, previousBytes: 0, reset: true, hardState };
  const active = createSegment(logDir, headerAfter(index, fields));
  const segments = [{ number: 1, first: 1, bytes: active.initialBytes }];
  return { active, records: 1, segments, index, hardState, snapshots: [] };
}

/** Keeps a copy of the bytes that never became durable, for later inspection. */
function setAside(
  { disk, directory }: LogDirectory,
  { path, header, end, sizeBytes }: Newest,
  note: (text: string) => void,
): void {
  const bytes = new Uint8Array(sizeBytes - end);
  withFile(disk, path, "read", (file) => readOrCorrupt(file, path, end, bytes));
  const name = segmentName(header.number, header.first);
  const setAsideDirectory = joinPath(directory, SET_ASIDE_DIRECTORY);
  const copy = joinPath(setAsideDirectory, `${name}.${end}`);
  try {
    disk.makeDirectory(setAsideDirectory);
    disk.remove(copy);
    withFile(disk, copy, "create", (file) => file.writeAt(0, bytes));
  } catch (thrown) {
    note(`cannot save a copy of the discarded bytes: ${String(thrown)}`);
  }
  note(`${bytes.length} bytes of ${name} from ${end} on were never synced`);
}

/**
 * Makes the unsynced tail of the newest segment durable. The tail must contain only markers. They
 * can safely be rewritten in place, because they hold no entries or hard state.
 */
function syncTail(file: DiskFile, { path, syncedBytes, end, sizeBytes }: Newest): void {
  if (sizeBytes > end) file.truncate(end);
  if (end > syncedBytes) {
    const markers = new Uint8Array(end - syncedBytes);
    readOrCorrupt(file, path, syncedBytes, markers);
    file.writeAt(syncedBytes, markers);
  }
  if (sizeBytes > syncedBytes) file.syncNow();
}

/** Performs the cleanup that must wait until the newest segment and its name are durable. */
function cleanUp(logDir: LogDirectory, plan: RecoveryPlan, logger: Logger): void {
  const { disk, directory } = logDir;
  for (const listed of plan.overlong) {
    withFile(disk, segmentPath(directory, listed), "write", (file) => file.truncate(listed.bytes));
  }
  for (const [number, bytes] of plan.indexFiles) writeIndexFile(logDir, number, bytes, logger);
  for (const name of plan.unneeded) disk.remove(joinPath(directory, name));
  const superseded = plan.unneeded.filter((name) => name.endsWith(".segment")).length;
  if (superseded > 0) logger.warn("removed superseded segments", { directory, superseded });
}
