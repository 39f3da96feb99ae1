/**
 * Where things lie in a data directory. Names given by people never become paths: groups are
 * numbered directories, and their files hold the group's name.
 *
 *   lock                                     held by the process that uses the directory
 *   identity                                 see identity.ts
 *   starts                                   its start counter once more (start_count.ts)
 *   opened                                   who opened all of this last (known_versions.ts)
 *   journal/1, journal/2                     copies of what segments have not synced (journal_batch.ts)
 *   groups/00000001/                         one per group
 *     00000002-0000000000000042.segment      running number, first index
 *     00000002.index                         of a closed segment; can be rebuilt
 *     0000000000000041-0000000000000003.snapshot   last index, its term
 *     hosting                                a broker's notes on the replica (hosting_notes.ts)
 *     synced                                 how far the newest segment is synced (sync_mark.ts)
 *     reserve, spare                         space for a full disk (reserve.ts)
 *     set-aside/                             bytes that recovery took out, for people to look at
 *   set-aside-00000001/                      an identity's whole content after rot (identity.ts)
 *
 * A name that ends in `.tmp` is a file that was never finished.
 */

import type { Index, LogId } from "../raft/types.ts";
import type { Disk } from "./disk.ts";

export const LOCK_FILE = "lock";
export const IDENTITY_FILE = "identity";
export const STARTS_FILE = "starts";
export const OPENED_FILE = "opened";
export const GROUPS_DIRECTORY = "groups";
export const JOURNAL_DIRECTORY = "journal";
export const RESERVE_FILE = "reserve";
export const SPARE_FILE = "spare";
export const SYNC_MARK_FILE = "synced";
export const NOTES_FILE = "hosting";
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

/** A segment file, as its name says. */
export interface SegmentPlace {
  readonly number: number;
  readonly first: Index;
}

export function segmentPath(directory: string, { number, first }: SegmentPlace): string {
  return joinPath(directory, segmentName(number, first));
}

export function indexName(number: number): string {
  return `${digits(number, NUMBER_DIGITS)}.index`;
}

export function snapshotName(last: LogId): string {
  return `${digits(last.index, INDEX_DIGITS)}-${digits(last.term, INDEX_DIGITS)}.snapshot`;
}

/** Number and first index of a segment file's name; null for any other name. */
export function parseSegmentName(name: string): SegmentPlace | null {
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

/** Numbers of the group directories, ascending. */
export function groupNumbers(disk: Disk): number[] {
  return disk.list(GROUPS_DIRECTORY).filter((name) => /^\d{8,}$/.test(name)).map(Number);
}

export function groupDirectory(number: number): string {
  return joinPath(GROUPS_DIRECTORY, digits(number, NUMBER_DIGITS));
}

/** Path of a file of the journal, numbered from 1. */
export function journalFile(number: number): string {
  return joinPath(JOURNAL_DIRECTORY, String(number));
}

/** Which segment of which group directory a path names. */
export interface SegmentPath {
  readonly directory: number;
  readonly segment: number;
}

/** Null for any other path, that of an unfinished segment included. */
export function parseSegmentPath(path: string): SegmentPath | null {
  const match = /^groups\/(\d{8,})\/(\d{8,})-\d{16}\.segment$/.exec(path);
  return match === null ? null : { directory: Number(match[1]), segment: Number(match[2]) };
}

/** Makes a directory and its parents, and makes them durable. */
export function makeDurableDirectory(disk: Disk, path: string): void {
  disk.makeDirectory(path);
  syncNames(disk, path);
}

/** Makes the names in a directory durable, and those that lead to it. */
export function syncNames(disk: Disk, path: string): void {
  const parts = path.split("/");
  for (let depth = parts.length; depth > 0; depth -= 1) {
    disk.syncDirectory(parts.slice(0, depth).join("/"));
  }
  disk.syncDirectory("");
}

/** The newest set-aside directory in the data directory's root; undefined where there is none. */
export function lastSetAsideDirectory(disk: Disk): string | undefined {
  return disk.list("").findLast((name) => /^set-aside-\d+$/.test(name));
}

/** The name of the next one: behind all others, of which an operator may have removed some. */
export function nextSetAsideDirectory(disk: Disk): string {
  const last = Number(lastSetAsideDirectory(disk)?.slice("set-aside-".length) ?? 0);
  return `set-aside-${digits(last + 1, NUMBER_DIGITS)}`;
}
