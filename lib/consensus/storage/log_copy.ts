/**
 * Copies a log into another group, in which it goes on with another membership: what recovery with
 * loss is made of. Indexes and terms stay, so that whatever refers to them stays right. Of the old
 * group's memberships only the levels mean something in the new one.
 */

import { EMPTY_BYTES } from "../../base/bytes.ts";
import { FIRST_LEVEL, levelOf } from "../../base/levels.ts";
import { atLevel, decodeMembership, encodeMembership } from "../raft/membership.ts";
import { type Entry, EntryKind, type Membership, type Term } from "../raft/types.ts";
import type { LogStore } from "./store.ts";

export interface LogSuccession {
  /** Members of the group that the log goes on in; the copy must have been opened with it. */
  readonly membership: Membership;
  /** The next leader's term is above this one, and above all terms of the log. */
  readonly term: Term;
  /** Commands that follow the last entry. */
  readonly commands: readonly Uint8Array[];
  /** Called between parts, so that a large log does not keep the process from other work. */
  readonly pause: () => Promise<void>;
}

const PART_BYTES = 1024 * 1024;

/** What the copy of `from` is to be opened with: `membership` at the level that the log begins with. */
export function firstMembership(from: LogStore, membership: Membership): Membership {
  return atLevel(membership, levelOf(from.recovered.baseMembership));
}

/** Fills the empty log `to` with all that `from` holds, durably. Throws what the stores throw. */
export async function copyLog(
  from: LogStore,
  to: LogStore,
  succession: LogSuccession,
): Promise<void> {
  const { commands, pause } = succession;
  const membership = firstMembership(from, succession.membership);
  const { hardState, snapshot, last, lastTimeMs } = from.recovered;
  const term = Math.max(hardState.term, succession.term, last.term);
  const base = snapshot?.last.index ?? 0;
  const present = { term, vote: null, commit: base };
  if (snapshot !== null) {
    await copySnapshot(from, to, snapshot.last.index, membership, pause);
    to.adoptSnapshot({ ...snapshot, membership }, present);
  } else to.append(present, []);
  // A trim that was interrupted has left entries before the log's base.
  for (let next = Math.max(from.firstIndex(), base + 1); next <= last.index;) {
    const entries = from.read(next, PART_BYTES);
    to.append(null, entries.map((entry) => succeeding(entry, membership)));
    next += entries.length;
    await to.sync();
    await pause();
  }
  const index = last.index + 1;
  const added = commands.map((data, at): Entry => {
    return { index: index + at, term, kind: EntryKind.command, timeMs: lastTimeMs, data };
  });
  if (added.length > 0) to.append(null, added);
  await to.sync();
}

/** Commands keep the level in which they were carried out. */
function succeeding(entry: Entry, membership: Membership): Entry {
  if (entry.kind !== EntryKind.membership) return entry;
  const level = levelOf(decodeMembership(entry.data));
  return level === FIRST_LEVEL
    ? { ...entry, kind: EntryKind.noop, data: EMPTY_BYTES }
    : { ...entry, data: encodeMembership(atLevel(membership, level)) };
}

async function copySnapshot(
  from: LogStore,
  to: LogStore,
  index: number,
  membership: Membership,
  pause: () => Promise<void>,
): Promise<void> {
  using reader = from.openSnapshot(index)!;
  const writer = to.beginSnapshot({ ...reader.meta, membership });
  try {
    for (const part of reader.parts(PART_BYTES)) {
      writer.write(part);
      await pause();
    }
    writer.commit();
  } finally {
    writer.abort();
  }
}
