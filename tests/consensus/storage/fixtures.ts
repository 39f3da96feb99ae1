/** This helper provides the entries, memberships and logs that the storage tests share. */

import { encodeMembership } from "../../../lib/consensus/raft/membership.ts";
import {
  type Entry,
  EntryKind,
  type Membership,
  type SnapshotMeta,
} from "../../../lib/consensus/raft/types.ts";
import type { Disk } from "../../../lib/consensus/storage/disks/disk.ts";
import {
  openSegmentLog,
  type SegmentLogOptions,
} from "../../../lib/consensus/storage/segment_log.ts";
import type { GroupIdentity, LogStore } from "../../../lib/consensus/storage/store.ts";

export const identity = { cluster: "c0ffee00c0ffee00", group: "p/1/0" };
export const directory = "groups/00000001";

export function membershipOf(...voters: string[]): Membership {
  const nodes = Object.fromEntries(
    voters.map((id, at) => [id, { name: `a${at + 1}`, address: `127.0.0.1:${7001 + at}` }]),
  );
  return { voters, outgoing: [], learners: [], learnersNext: [], nodes };
}

export const initialMembership = membershipOf("r1", "r2", "r3");

export function command(index: number, term: number, bytes = 24): Entry {
  const data = new Uint8Array(bytes).fill(index * 7 + term);
  return { index, term, kind: EntryKind.command, timeMs: 1_000 + index + term / 4, data };
}

export function commands(from: number, to: number, term: number, bytes = 24): Entry[] {
  return Array.from({ length: to - from + 1 }, (_, at) => command(from + at, term, bytes));
}

export function change(index: number, term: number, membership: Membership): Entry {
  const data = encodeMembership(membership);
  return { index, term, kind: EntryKind.membership, timeMs: 1_000 + index, data };
}

type LogSettings = Partial<SegmentLogOptions & Pick<GroupIdentity, "group" | "replica">>;

export function openLog(disk: Disk, settings: LogSettings = {}): LogStore {
  const { group = identity.group, replica } = settings;
  const usual = { directory, bootstrap: initialMembership, segmentBytes: 64 * 1024 };
  return openSegmentLog(disk, { identity: { ...identity, group, replica }, ...usual, ...settings });
}

/** The options with which the tests open a data directory. */
export const opening = { name: "a1", newReplicaId: () => "r1" };

/** Returns the sorted paths of the files with this suffix. */
export function pathsOf(image: ReadonlyMap<string, Uint8Array>, ending: string): string[] {
  return [...image.keys()].filter((path) => path.endsWith(ending)).sort();
}

/** Stores a snapshot of `state` that ends at an entry. */
export function storeSnapshot(
  log: LogStore,
  index: number,
  term: number,
  state: Uint8Array = new Uint8Array(100).fill(index),
  membership = initialMembership,
) {
  const meta = { last: { index, term }, timeMs: command(index, term).timeMs, membership };
  const writer = log.beginSnapshot(meta);
  writer.write(state);
  writer.commit();
  return meta;
}

/** Drops the segments up to a stored snapshot. */
export function trim(log: LogStore, base: SnapshotMeta): void {
  if (!log.recordBase(base)) return;
  log.syncNow();
  while (log.dropSegment());
}

/** Returns all entries of a log from `from` on. */
export function allEntries(log: LogStore, from = log.firstIndex()): Entry[] {
  const entries: Entry[] = [];
  // A read stops before corrupt bytes, and the next read throws.
  for (let next = from; next <= log.lastIndex(); next = from + entries.length) {
    entries.push(...log.read(next, Number.MAX_SAFE_INTEGER));
  }
  return entries;
}
