/**
 * This module finds the first difference between two replicas of a Raft group, in their logs or in
 * their state.
 */

import { equalBytes } from "../../base/encoding/bytes.ts";
import { TrilogError } from "../../base/errors.ts";
import { type Entry, EntryKind, type Index } from "../../consensus/raft/types.ts";
import type { Disk } from "../../consensus/storage/disks/disk.ts";
import type { GroupInspection } from "../../consensus/storage/recovery/inspect.ts";
import { describeEntry } from "../../server/stored_commands.ts";
import { hasKnownMachine, replay } from "./replay.ts";
import { areOffsetsExact, partsOf, type StatePart } from "./state.ts";

/** A replica in the data directory of one server. */
export interface StoredReplica {
  readonly disk: Disk;
  readonly group: GroupInspection;
}

export interface Difference {
  /**
   * The item that differs, such as `entry 17` or `account alice`. It is `hidden state` if the
   * snapshots differ but none of the listed items does.
   */
  readonly what: string;
  readonly left: string;
  readonly right: string;
}

export interface Comparison {
  /** The number of entries compared. Only entries that both replicas still store are compared. */
  readonly entries: number;
  /** The log index at which the states were compared. */
  readonly index: Index;
  /** The first difference, or null if there is none. */
  readonly difference: Difference | null;
}

/**
 * Compares the entries that both replicas have committed, and later entries as long as their terms
 * match. By Raft's Log Matching Property, entries with the same index and term must be identical.
 * Throws the same errors as {@link replay}.
 */
export function compare(left: StoredReplica, right: StoredReplica): Comparison {
  const index = lastSharedIndex(left, right);
  const from = Math.max(left.group.log?.firstIndex ?? 1, right.group.log?.firstIndex ?? 1);
  let entries = 0;
  for (const [entry, other] of entryPairs(left, right, from)) {
    if (entry.index > index) break;
    const difference = entryDifference(left, entry, other);
    if (difference !== null) return { entries, index, difference };
    entries += 1;
  }
  if (hasKnownMachine(left.group)) {
    return { entries, index, difference: stateDifference(left, right, index) };
  }
  if (entries > 0) return { entries, index, difference: null };
  const reason = "they have no readable entry in common. Run trilog inspect on each";
  throw new TrilogError("invalid_argument", `Cannot compare the logs: ${reason}`);
}

/**
 * Returns the last index that both replicas have committed, or have stored with the same term. The
 * stored commit index is not enough, because it reaches the disk only when later entries are
 * written, and so may be far behind.
 */
function lastSharedIndex(left: StoredReplica, right: StoredReplica): Index {
  let last = Math.min(...[left, right].map(({ group }) => group.log?.hardState.commit ?? 0));
  for (const [{ index, term }, other] of entryPairs(left, right, last + 1)) {
    if (other.index !== index || other.term !== term) break;
    last = index;
  }
  return last;
}

/** Yields pairs of entries, starting at `from`, until either log ends. */
function* entryPairs(
  left: StoredReplica,
  right: StoredReplica,
  from: Index,
): Generator<[Entry, Entry]> {
  const others = right.group.log?.entries(from);
  for (const entry of left.group.log?.entries(from) ?? []) {
    const other = others?.next().value;
    if (other === undefined) return;
    yield [entry, other];
  }
}

function entryDifference(
  { group }: StoredReplica,
  left: Entry,
  right: Entry,
): Difference | null {
  // One replica may have discarded the payload of an entry that the other still has.
  const isEmptied = [left, right].some(({ kind }) => kind === EntryKind.emptied);
  const isSame = left.index === right.index && left.term === right.term &&
    (isEmptied || (left.kind === right.kind && left.timeMs === right.timeMs &&
      equalBytes(left.data, right.data)));
  if (isSame) return null;
  const text = ({ index, term, kind, data }: Entry) =>
    `entry ${index} of term ${term}: ${
      describeEntry(group.identity?.group ?? "", kind, data) || "no-op"
    }`;
  return { what: `entry ${left.index}`, left: text(left), right: text(right) };
}

function stateDifference(
  left: StoredReplica,
  right: StoredReplica,
  index: Index,
): Difference | null {
  const [leftState, rightState] = [left, right].map(({ disk, group }) =>
    replay(disk, group, { index }, index)
  );
  const hasExactOffsets = areOffsetsExact(leftState.machine) && areOffsetsExact(rightState.machine);
  const parts = [leftState, rightState].map(({ machine }) => partsOf(machine, hasExactOffsets));
  const formatPart = (part?: StatePart) => part ? `${part.name}: ${part.value}` : "nothing more";
  for (;;) {
    const [part, other] = parts.map((iterator): StatePart | undefined => iterator.next().value);
    const what = (part ?? other)?.name;
    if (what === undefined) break;
    if (part?.name === other?.name && part?.value === other?.value) continue;
    return { what, left: formatPart(part), right: formatPart(other) };
  }
  if (
    !hasExactOffsets ||
    equalBytes(leftState.fullMachine.snapshot(), rightState.fullMachine.snapshot())
  ) return null;
  const text =
    "the deduplication state for retried requests, or the data of the dashboard's cluster history";
  return { what: "hidden state", left: text, right: "not the same" };
}
