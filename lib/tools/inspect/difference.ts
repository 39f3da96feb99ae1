/** Where two replicas of one group differ first: in an entry of the log, or in the state. */

import { equalBytes } from "../../base/bytes.ts";
import { type Entry, EntryKind, type Index } from "../../consensus/raft/types.ts";
import type { Disk } from "../../consensus/storage/disk.ts";
import type { GroupInspection } from "../../consensus/storage/inspect.ts";
import { describeEntry } from "../../server/stored_commands.ts";
import { replay } from "./replay.ts";
import { arePositionsKnown, partsOf, type StatePart } from "./state.ts";

/** A replica in the data directory of one server. */
export interface StoredReplica {
  readonly disk: Disk;
  readonly group: GroupInspection;
}

export interface Difference {
  /** `entry 17`, `account alice`, or `hidden state`. */
  readonly what: string;
  readonly left: string;
  readonly right: string;
}

export interface Comparison {
  /** Entries that were compared: both still store them. */
  readonly entries: number;
  /** Up to which entry the states were compared. */
  readonly index: Index;
  /** Null where all that was compared is equal. */
  readonly difference: Difference | null;
}

/**
 * Compares what both replicas have committed, and the entries after that up to the first that is of
 * another term: entries of one index and term are the same in every log. Throws as {@link replay}
 * does.
 */
export function compare(left: StoredReplica, right: StoredReplica): Comparison {
  const index = lastShared(left, right);
  const from = Math.max(left.group.log?.firstIndex ?? 1, right.group.log?.firstIndex ?? 1);
  let entries = 0;
  for (const [entry, other] of pairs(left, right, from)) {
    if (entry.index > index) break;
    const difference = entryDifference(left, entry, other);
    if (difference !== null) return { entries, index, difference };
    entries += 1;
  }
  return { entries, index, difference: stateDifference(left, right, index) };
}

/**
 * The last entry that both have committed, or store after that with the same term. What a replica
 * has stored of its commit index may be far behind: it is written with later entries only.
 */
function lastShared(left: StoredReplica, right: StoredReplica): Index {
  let last = Math.min(...[left, right].map(({ group }) => group.log?.hardState.commit ?? 0));
  for (const [{ index, term }, other] of pairs(left, right, last + 1)) {
    if (other.index !== index || other.term !== term) break;
    last = index;
  }
  return last;
}

/** The entries of both from an index on, until one has no more. */
function* pairs(left: StoredReplica, right: StoredReplica, from: Index): Generator<[Entry, Entry]> {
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
  // One replica may have let go of a command that the other one still has.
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
  const [ours, theirs] = [left, right].map(({ disk, group }) =>
    replay(disk, group, { index }, index)
  );
  const known = arePositionsKnown(ours.machine) && arePositionsKnown(theirs.machine);
  const parts = [ours, theirs].map(({ machine }) => partsOf(machine, known));
  const shown = (part?: StatePart) => part ? `${part.name}: ${part.value}` : "nothing more";
  for (;;) {
    const [part, other] = parts.map((each): StatePart | undefined => each.next().value);
    const what = (part ?? other)?.name;
    if (what === undefined) break;
    if (part?.name === other?.name && part?.value === other?.value) continue;
    return { what, left: shown(part), right: shown(other) };
  }
  if (!known || equalBytes(ours.whole.snapshot(), theirs.whole.snapshot())) return null;
  const text = "what repeated requests are recognised by, or a history";
  return { what: "hidden state", left: text, right: "not the same" };
}
