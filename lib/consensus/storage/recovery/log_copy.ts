/**
 * This module copies a log into a new Raft group with a different membership, which is the basis of
 * unclean recovery. Indexes and terms are preserved, so references to them stay valid. Of the old
 * group's memberships, only the feature levels are kept.
 */

import { EMPTY_BYTES } from "../../../base/encoding/bytes.ts";
import { levelOf } from "../../../base/levels.ts";
import { FIRST_LEVEL } from "../../../base/stored_levels.ts";
import { decodeMembership, encodeMembership, withLevel } from "../../raft/membership.ts";
import { type Entry, EntryKind, type Membership, type Term } from "../../raft/types.ts";
import { membershipOf } from "../segment_index.ts";
import type { LogStore, RecoveredState, SnapshotReader } from "../store.ts";
import { HistoryImport } from "../snapshots/history_transfer.ts";

export type SnapshotSource = Pick<SnapshotReader, "meta" | "parts" | "close">;

/** A log that can be copied, which is either an open log or the salvaged part of a corrupt one. */
export interface LogSource extends Pick<LogStore, "firstIndex" | "read" | "close"> {
  readonly recovered: Omit<RecoveredState, "termRuns" | "memberships">;
  exportSnapshot(index: number): SnapshotSource | null;
}

export interface CopyLogOptions {
  /** The membership of the new group. The target log must have been opened with it. */
  readonly membership: Membership;
  /** The next leader's term will be above this term and above all terms in the log. */
  readonly term: Term;
  /** Commands to append after the last entry. */
  readonly commands: readonly Uint8Array[];
  /** The feature level that the commands need. A log that ends at a lower one is raised first. */
  readonly commandLevel?: number;
  /** Called between chunks, so that a large log does not block other work. */
  readonly yieldNow: () => Promise<void>;
}

const PART_BYTES = 1024 * 1024;

/**
 * Returns the membership with which to open the copy of `from`. It is `membership` at the log's
 * initial feature level.
 */
export function firstMembership(from: LogSource, membership: Membership): Membership {
  return withLevel(membership, levelOf(from.recovered.baseMembership));
}

/** Durably copies all of `from` into the empty log `to`. Errors of the stores are passed on. */
export async function copyLog(
  from: LogSource,
  to: LogStore,
  options: CopyLogOptions,
): Promise<void> {
  const { commands, commandLevel = FIRST_LEVEL, yieldNow } = options;
  const membership = firstMembership(from, options.membership);
  const { hardState, snapshot, last, lastTimeMs } = from.recovered;
  const term = Math.max(hardState.term, options.term, last.term);
  const base = snapshot?.last.index ?? 0;
  const newHardState = { term, vote: null, commit: base };
  if (snapshot !== null) {
    await copySnapshot(from, to, snapshot.last.index, membership, yieldNow);
    to.adoptSnapshot({ ...snapshot, membership }, newHardState);
  } else to.append(newHardState, []);
  let level = levelOf(membership);
  // An interrupted trim may have left entries before the log's base.
  for (let next = Math.max(from.firstIndex(), base + 1); next <= last.index;) {
    const entries = from.read(next, PART_BYTES);
    to.append(null, entries.map((entry) => convertEntry(entry, membership)));
    for (const entry of entries) level = Math.max(level, levelOf(membershipOf(entry) ?? {}));
    next += entries.length;
    await to.sync();
    await yieldNow();
  }
  const index = last.index + 1;
  const raised = encodeMembership(withLevel(membership, commandLevel));
  const added = [
    ...(level < commandLevel ? [{ kind: EntryKind.membership, data: raised }] : []),
    ...commands.map((data) => ({ kind: EntryKind.command, data })),
  ].map((content, at): Entry => ({ index: index + at, term, timeMs: lastTimeMs, ...content }));
  if (added.length > 0) to.append(null, added);
  await to.sync();
}

/**
 * Converts an entry for the new group, so that each command keeps the feature level at which it was
 * applied.
 */
function convertEntry(entry: Entry, membership: Membership): Entry {
  if (entry.kind !== EntryKind.membership) return entry;
  const level = levelOf(decodeMembership(entry.data));
  return level === FIRST_LEVEL
    ? { ...entry, kind: EntryKind.noop, data: EMPTY_BYTES }
    : { ...entry, data: encodeMembership(withLevel(membership, level)) };
}

async function copySnapshot(
  from: LogSource,
  to: LogStore,
  index: number,
  membership: Membership,
  yieldNow: () => Promise<void>,
): Promise<void> {
  const reader = from.exportSnapshot(index)!;
  let writer: HistoryImport | undefined;
  try {
    writer = new HistoryImport(to.beginSnapshot({ ...reader.meta, membership }), to.history);
    for (const part of reader.parts(PART_BYTES)) {
      writer.write(part);
      await yieldNow();
    }
    writer.commit();
  } finally {
    writer?.abort();
    reader.close();
  }
}
