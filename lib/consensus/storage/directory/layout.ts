/**
 * This module defines the layout of a data directory. User-supplied names never become paths.
 * Groups have numbered directories, and the group's name is stored inside their files.
 *
 *     lock                                 locked by the process that uses the directory
 *     lock.pid                             its process id, on Windows
 *     identity                             see identity.ts
 *     starts                               a second copy of the start counter (start_count.ts)
 *     opened                               the formats of the last start (known_versions.ts)
 *     clock-jump                           a jump that is not trusted yet (clock_jump.ts)
 *     time-steps                           the jumps that logs follow late (time_step_file.ts)
 *     replay-mark                          a library node's confirmed history (replay_mark.ts)
 *     recalled                             forbids the start of a second cluster (other_clusters.ts)
 *     run                                  whether a server is running (server/copies/run_file.ts)
 *     copied                               orders the jump after a start on a copy (copied_mark.ts)
 *     spare                                a broker's space for cleanup (spare_disk.ts)
 *     margin                               the size of a broker's disk margin (margin_size.ts)
 *     journal/1, journal/2                 copies of unsynced segment writes (journal_batch.ts)
 *     journal/reserve                      space reserved for write buffers (write_buffers.ts)
 *     creations/                           copies of unsynced new replicas (creation_records.ts)
 *     groups/00000001/                     one directory per Raft group
 *       00000002-0000000000000042.segment  segment number and first index
 *       00000002.index                     the index of a closed segment; can be rebuilt
 *       0000000000000041-0000000000000003.snapshot   last index and its term
 *       0000000000000041-3735928559.history          shared by later snapshots (history_files.ts)
 *       hosting                            a broker's replica metadata (replica_manifest.ts)
 *       synced                             the synced length of the newest segment (sync_mark.ts)
 *       reserve, spare                     space reserved for a full disk (reserve.ts)
 *       set-aside/                         bytes that recovery removed, kept for inspection
 *     set-aside-00000001/                  the content of a corrupt directory (identity.ts)
 *
 * A name that ends in `.tmp` belongs to an unfinished file.
 */

import type { Index, LogId } from "../../raft/types.ts";
import type { Disk } from "../disks/disk.ts";

export const LOCK_FILE = "lock";
export const IDENTITY_FILE = "identity";
export const STARTS_FILE = "starts";
export const OPENED_FILE = "opened";
export const CLOCK_JUMP_FILE = "clock-jump";
export const TIME_STEPS_FILE = "time-steps";
export const REPLAY_MARK_FILE = "replay-mark";
export const RECALLED_FILE = "recalled";
export const RUN_FILE = "run";
export const COPIED_FILE = "copied";
export const GROUPS_DIRECTORY = "groups";
export const CREATIONS_DIRECTORY = "creations";
export const JOURNAL_DIRECTORY = "journal";
export const JOURNAL_RESERVE_FILE = `${JOURNAL_DIRECTORY}/reserve`;
export const RESERVE_FILE = "reserve";
export const SPARE_FILE = "spare";
export const MARGIN_FILE = "margin";
export const SYNC_MARK_FILE = "synced";
export const HOSTING_FILE = "hosting";
export const SET_ASIDE_DIRECTORY = "set-aside";
export const TEMPORARY_SUFFIX = ".tmp";

const NUMBER_DIGITS = 8;
const INDEX_DIGITS = 16;

export function joinPath(directory: string, name: string): string {
  return directory === "" ? name : `${directory}/${name}`;
}

function digits(value: number, count: number): string {
  return String(value).padStart(count, "0");
}

export function segmentName(number: number, first: Index): string {
  return `${digits(number, NUMBER_DIGITS)}-${digits(first, INDEX_DIGITS)}.segment`;
}

/** The segment number and first index, which make up the name of a segment file. */
export interface SegmentId {
  readonly number: number;
  readonly first: Index;
}

export function segmentPath(directory: string, { number, first }: SegmentId): string {
  return joinPath(directory, segmentName(number, first));
}

export function indexName(number: number): string {
  return `${digits(number, NUMBER_DIGITS)}.index`;
}

export function snapshotName(last: LogId): string {
  return `${digits(last.index, INDEX_DIGITS)}-${digits(last.term, INDEX_DIGITS)}.snapshot`;
}

/** Parses a segment file name. Returns null for any other name. */
export function parseSegmentName(name: string): SegmentId | null {
  const match = /^(\d{8,})-(\d{16})\.segment$/.exec(name);
  return match === null ? null : { number: Number(match[1]), first: Number(match[2]) };
}

export function parseIndexName(name: string): number | null {
  const match = /^(\d{8,})\.index$/.exec(name);
  return match === null ? null : Number(match[1]);
}

export function parseSnapshotName(name: string): LogId | null {
  const match = /^(\d{16})-(\d{16})\.snapshot$/.exec(name);
  return match === null ? null : { index: Number(match[1]), term: Number(match[2]) };
}

export function historyName(index: Index, checksum: number): string {
  return `${digits(index, INDEX_DIGITS)}-${checksum}.history`;
}

export function parseHistoryName(name: string): { index: Index; checksum: number } | null {
  const match = /^(\d{16})-(\d+)\.history$/.exec(name);
  return match === null ? null : { index: Number(match[1]), checksum: Number(match[2]) };
}

/** Returns the numbers of the group directories in ascending order. */
export function groupNumbers(disk: Disk): number[] {
  return disk.list(GROUPS_DIRECTORY).filter((name) => /^\d{8,}$/.test(name)).map(Number);
}

export function groupDirectory(number: number): string {
  return joinPath(GROUPS_DIRECTORY, digits(number, NUMBER_DIGITS));
}

/** Returns the path of the creation record whose first group directory has this number. */
export function creationRecord(number: number): string {
  return joinPath(CREATIONS_DIRECTORY, digits(number, NUMBER_DIGITS));
}

/** Returns the path of the file that exists while a group directory depends on a creation record. */
export function creationMarker(number: number): string {
  return `${creationRecord(number)}.unsynced`;
}

/** Returns the path of a journal file. They are numbered from 1. */
export function journalFile(number: number): string {
  return joinPath(JOURNAL_DIRECTORY, String(number));
}

/** The directory number and segment number in a segment's path. */
export interface SegmentPath {
  readonly directory: number;
  readonly segment: number;
}

/**
 * Parses a segment path. Returns null for any other path, including that of an unfinished segment.
 */
export function parseSegmentPath(path: string): SegmentPath | null {
  const match = /^groups\/(\d{8,})\/(\d{8,})-\d{16}\.segment$/.exec(path);
  return match === null ? null : { directory: Number(match[1]), segment: Number(match[2]) };
}

/** Creates a directory and its parents durably. */
export function makeDurableDirectory(disk: Disk, path: string): void {
  disk.makeDirectory(path);
  syncDirectoryChain(disk, path);
}

/** Syncs a directory and all its ancestors. */
export function syncDirectoryChain(disk: Disk, path: string): void {
  for (const directory of [path, ...ancestorsOf(path)]) disk.syncDirectory(directory);
}

/** Returns the directories above a path, from its parent to the root. */
export function ancestorsOf(path: string): string[] {
  const parts = path.split("/");
  return parts.map((_, depth) => parts.slice(0, depth).join("/")).reverse();
}

/**
 * Returns the newest set-aside directory in the root of the data directory, or undefined if there
 * is none.
 */
export function lastSetAsideDirectory(disk: Disk): string | undefined {
  return disk.list("").findLast((name) => /^set-aside-\d+$/.test(name));
}

/**
 * Returns the name for the next set-aside directory. It follows the highest number, because an
 * operator may have removed some.
 */
export function nextSetAsideDirectory(disk: Disk): string {
  const last = Number(lastSetAsideDirectory(disk)?.slice("set-aside-".length) ?? 0);
  return `set-aside-${digits(last + 1, NUMBER_DIGITS)}`;
}
