/**
 * This module shows a data directory as the next start would find it, without changing it. Data
 * that only the journal or a creation record has made durable appears in its files. `trilog inspect`
 * and `trilog verify` use this view.
 */

import { TrilogError } from "../../../base/errors.ts";
import {
  collectFault,
  CorruptFileError,
  type Fault,
  isSameFault,
  toFault,
  unlessCorrupt,
} from "../recovery/corrupt_file.ts";
import { unsyncedReplicas } from "./creation_records.ts";
import { type Disk, type DiskFile, withFile } from "../disks/disk.ts";
import { readIdentity } from "../directory/identity.ts";
import type { JournaledWrite, Row } from "./journal_batch.ts";
import { firstDifference, joinedWrites } from "./journal_copies.ts";
import { readJournal } from "./journal_reader.ts";
import {
  creationMarker,
  groupDirectory,
  parseSegmentPath,
  segmentPath,
} from "../directory/layout.ts";
import { listGroups } from "../directory/groups.ts";
import { readSyncMark } from "../recovery/sync_mark.ts";
import { listSegments } from "../recovery/segment_chain.ts";
import { lastStart, type Start } from "../directory/start_count.ts";

/** The data that a journal holds for segments that have not synced it. */
export interface JournalInspection {
  readonly batches: number;
  readonly bytes: number;
  /** The journaled writes, by segment path. */
  readonly segments: ReadonlyMap<string, readonly JournaledWrite[]>;
}

/** The maximum number of times that a journal with a missing batch is read. */
const MAX_READS = 3;

/**
 * Reads the journal of the last start. Returns null if it is unreadable, because a process is
 * writing to it or because it is corrupt (see {@link journalFaults}).
 */
export function inspectJournal(disk: Disk): JournalInspection | null {
  // A running process may write a batch just behind the reader. Its data may still be in a write
  // buffer, so without the batch the segment would appear to have a hole.
  for (let reads = 1;; reads += 1) {
    let isComplete = true;
    const inspection = readOnce(disk, () => isComplete = false);
    if (isComplete || reads === MAX_READS) return inspection;
  }
}

function readOnce(disk: Disk, lost: () => void): JournalInspection | null {
  const segments = new Map<string, JournaledWrite[]>();
  let bytes = 0;
  try {
    const identity = readIdentity(disk);
    if (identity === null) return null;
    const newest = new Map<number, string | null>();
    const part = (part: JournaledWrite) => {
      const { directory, segment } = part;
      if (!newest.has(directory)) newest.set(directory, newestSegment(disk, directory));
      const path = newest.get(directory)!;
      if (path === null || parseSegmentPath(path)?.segment !== segment) return;
      bytes += part.length;
      const parts = segments.get(path);
      if (parts === undefined) segments.set(path, [part]);
      else parts.push(part);
    };
    // A start ignores a corrupt `starts` file too.
    const start = unlessCorrupt(() => lastStart(disk, identity)) ?? identity;
    const batches = readJournal(disk, start, { part, lost });
    return { batches, bytes, segments };
  } catch (thrown) {
    if (thrown instanceof TrilogError) return null;
    throw thrown;
  }
}

/**
 * Returns the corruption in the journal that would prevent the next start or the opening of a log.
 * A running process can make batches appear missing, but not the same ones twice.
 */
export function journalFaults(disk: Disk, identity: Start): Fault[] {
  const start = unlessCorrupt(() => lastStart(disk, identity)) ?? identity;
  const faults = findFaults(disk, start);
  if (faults.length === 0) return faults;
  return findFaults(disk, start).filter((again) => faults.some((one) => isSameFault(one, again)));
}

function findFaults(disk: Disk, start: Start): Fault[] {
  const faults: Fault[] = [];
  const lost = ({ directory, segment, position, length }: Row) => {
    const file = newestSegment(disk, directory);
    if (file === null || parseSegmentPath(file)?.segment !== segment) return;
    if (withFile(disk, file, "read", (opened) => opened.size()) >= position + length) return;
    const reason = `${length} bytes are missing, and their copy in the journal is corrupt`;
    faults.push(toFault(new CorruptFileError(file, position, reason), file));
  };
  try {
    readJournal(disk, start, { part: () => {}, lost });
  } catch (thrown) {
    // A running process may remove a file at any time.
    if (!(thrown instanceof TrilogError)) throw thrown;
    if (thrown instanceof CorruptFileError) faults.push(toFault(thrown, thrown.file));
  }
  return faults;
}

/**
 * Returns the damage that {@link withJournal} hides, as harmless faults. Bytes beyond a sync mark may
 * still be in a write buffer, and are not compared.
 */
export function faultsUnderJournal(disk: Disk): Fault[] {
  const groups = new Map(listGroups(disk).map((group) => [group.number, group]));
  return [...inspectJournal(disk)?.segments ?? []].flatMap(([path, parts]) => {
    const { directory, identity } = groups.get(parts[0].directory) ?? {};
    if (directory === undefined || !identity) return [];
    // The inspection of the group reports unreadable files, and a running process may remove them.
    const offset = collectFault([], path, () => {
      const mark = readSyncMark({ disk, directory, identity });
      const markedBytes = mark?.segment === parts[0].segment ? mark.bytes : 0;
      const marked = parts.filter(({ position, length }) => position + length <= markedBytes);
      return withFile(
        disk,
        path,
        "read",
        (file) =>
          joinedWrites(marked).map((copy) => firstDifference(file, copy)).find((at) => at !== null),
      );
    }) ?? null;
    if (offset === null || newestSegment(disk, parts[0].directory) !== path) return [];
    const reason = "the bytes there are wrong, but the server restores them from its journal";
    return [toFault(new CorruptFileError(path, offset, reason), path, true)];
  });
}

/**
 * Returns the path of a group's newest segment, which is the only one that needs the journal, or
 * null.
 */
function newestSegment(disk: Disk, directory: number): string | null {
  const path = groupDirectory(directory);
  const newest = listSegments(disk, path).at(-1);
  return newest === undefined ? null : segmentPath(path, newest);
}

/** Returns a read-only view of the disk with the journal's data overlaid on the segments. */
export function withJournal(stored: Disk): Disk {
  const disk = withCreationRecords(stored);
  const journal = inspectJournal(disk);
  if (journal === null || journal.segments.size === 0) return disk;
  const view: Disk = Object.create(disk);
  view.open = (path, mode) => {
    const file = disk.open(path, mode);
    const parts = journal.segments.get(path);
    // A running process may have closed and rewritten the segment in the meantime.
    const needsParts = parts !== undefined && newestSegment(disk, parts[0].directory) === path;
    return needsParts ? overlaid(file, parts) : file;
  };
  return view;
}

/** Returns a read-only view of the disk in which new replicas have the files of their records. */
function withCreationRecords(disk: Disk): Disk {
  const files = new Map<string, Uint8Array>();
  const names = new Map<string, string[]>();
  try {
    for (const { number, files: created } of unsyncedReplicas(disk)) {
      for (const { path, bytes } of created) files.set(path, bytes);
      names.set(groupDirectory(number), created.map(({ path }) => path.split("/").at(-1)!));
    }
  } catch (thrown) {
    // A running process may remove a record at any time, and its files are complete anyway.
    if (!(thrown instanceof TrilogError)) throw thrown;
  }
  if (files.size === 0) return disk;
  const view: Disk = Object.create(disk);
  // A running process removes the marker before it changes or removes one of the files.
  const isMarked = (path: string) => disk.exists(creationMarker(Number(path.split("/")[1])));
  view.exists = (path) => disk.exists(path) || files.has(path) && isMarked(path);
  view.list = (path) => {
    const created = names.has(path) && isMarked(path) ? names.get(path)! : [];
    return [...new Set([...disk.list(path), ...created])].sort();
  };
  view.open = (path, mode) => {
    const bytes = files.get(path);
    if (bytes === undefined || !isMarked(path)) return disk.open(path, mode);
    const file = disk.exists(path) ? disk.open(path, mode) : EMPTY_FILE;
    return overlaid(file, [{ position: 0, length: bytes.length, bytes }]);
  };
  return view;
}

const refuseChange = (): never => {
  throw new TrilogError("disk_failed", "Cannot change a file: it is open only for inspection");
};
const EMPTY_FILE: DiskFile = {
  size: () => 0,
  inode: () => 0,
  readAt: () => 0,
  writeAt: refuseChange,
  truncate: refuseChange,
  sync: refuseChange,
  syncNow: refuseChange,
  close: () => {},
};

type Overlay = Pick<JournaledWrite, "position" | "length" | "bytes">;

function overlaid(file: DiskFile, parts: readonly Overlay[]): DiskFile {
  const end = parts.reduce((end, { position, length }) => Math.max(end, position + length), 0);
  const overlaid: DiskFile = Object.create(file);
  overlaid.size = () => Math.max(file.size(), end);
  overlaid.readAt = (position, into) => {
    const count = Math.min(into.length, Math.max(0, overlaid.size() - position));
    into.fill(0, file.readAt(position, into.subarray(0, count)), count);
    for (const part of parts) {
      const from = Math.max(position, part.position);
      const to = Math.min(position + count, part.position + part.length);
      if (from >= to) continue;
      into.set(part.bytes.subarray(from - part.position, to - part.position), from - position);
    }
    return count;
  };
  return overlaid;
}
