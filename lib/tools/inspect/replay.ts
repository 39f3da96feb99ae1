/** The state that a stored log gives up to an entry or a moment, without a running server. */

import { EMPTY_BYTES } from "../../base/bytes.ts";
import { TrilogError } from "../../base/errors.ts";
import { levelOf } from "../../base/levels.ts";
import { SessionMachine } from "../../consensus/node/sessions.ts";
import type { StateMachine } from "../../consensus/multiraft/state_machine.ts";
import { decodeMembership } from "../../consensus/raft/membership.ts";
import { EntryKind, type Index, type Term } from "../../consensus/raft/types.ts";
import type { Disk } from "../../consensus/storage/disk.ts";
import { type GroupInspection, recordsOf } from "../../consensus/storage/inspect.ts";
import { countOf, RecordKind, type StoredRecord } from "../../consensus/storage/record.ts";
import { openSnapshotFile } from "../../consensus/storage/snapshot_files.ts";
import { BankMachine } from "../../apps/bank/machine.ts";
import { KvMachine } from "../../apps/kv/machine.ts";
import { readNotes } from "../../queue/broker/hosting_notes.ts";
import { GroupMachine } from "../../queue/groups/machine.ts";
import { MetadataMachine } from "../../queue/metadata/machine.ts";
import { PartitionMachine } from "../../queue/partition/machine.ts";
import { HOMES_TOPIC } from "../../queue/protocol/mod.ts";
import { MANAGERS_GROUP } from "../../server/stored_commands.ts";

/** An entry or a moment; the state is that after the last committed entry up to it. */
export type Moment = { readonly index: Index } | { readonly timeMs: number };

export type ReplayedMachine =
  | BankMachine
  | KvMachine
  | MetadataMachine
  | GroupMachine
  | PartitionMachine;

export interface Replayed {
  readonly machine: ReplayedMachine;
  /** What snapshots hold: the machine, and the memory of sessions where the group has one. */
  readonly whole: StateMachine;
  /** The last entry that was applied; 0 for none. */
  readonly index: Index;
  readonly term: Term;
  readonly timeMs: number;
}

const READ_BYTES = 1024 * 1024;

/** A blank machine for a group, by its name: all others than these three are of a broker. */
function newMachine(
  group: string,
  isHome: boolean,
): [machine: ReplayedMachine, whole: StateMachine] {
  if (group === "atm" || group === "kv" || group === MANAGERS_GROUP) {
    const machine = group === "atm"
      ? new BankMachine()
      : group === "kv"
      ? new KvMachine()
      : new MetadataMachine();
    return [machine, new SessionMachine(machine)];
  }
  const machine = isHome ? new GroupMachine() : new PartitionMachine();
  return [machine, machine];
}

/**
 * Restores the newest snapshot before the moment and applies the committed entries after it. Throws
 * `invalid_argument` for a moment before all that is stored, `corrupt` where the log has faults.
 */
export function replay(disk: Disk, group: GroupInspection, moment: Moment): Replayed {
  const { log, identity, snapshots, directory } = group;
  if (log === null || identity === null) {
    throw new TrilogError(
      "corrupt",
      `Cannot replay ${directory}: its log has faults (trilog verify)`,
    );
  }
  const isBefore = ({ index, timeMs }: { index: Index; timeMs: number }) =>
    "index" in moment ? index <= moment.index : timeMs <= moment.timeMs;
  const start = snapshots.map(({ meta }) => meta)
    .filter(({ last, timeMs }) =>
      last.index + 1 >= log.firstIndex && isBefore({ index: last.index, timeMs })
    )
    .sort((left, right) => right.last.index - left.last.index)[0];
  if (start === undefined && log.firstIndex > 1) {
    const state = `its log begins at entry ${log.firstIndex}, and no snapshot before that is kept`;
    throw new TrilogError("invalid_argument", `Cannot replay ${identity.group}: ${state}`);
  }
  const [machine, whole] = newMachine(
    identity.group,
    readNotes(disk, directory)?.topic === HOMES_TOPIC,
  );
  let last = { index: 0, term: 0, timeMs: 0 };
  if (start !== undefined) {
    const reader = openSnapshotFile(disk, directory, identity, start.last);
    try {
      const parts = function* () {
        for (let at = 0; at < reader.size; at += READ_BYTES) yield reader.read(at, READ_BYTES);
      };
      if (whole.restoreParts !== undefined) whole.restoreParts(parts());
      else whole.restore(reader.read(0, reader.size));
    } finally {
      reader.close();
    }
    last = { ...start.last, timeMs: start.timeMs };
  }
  let level = levelOf(start?.membership ?? log.baseMembership);
  for (const entry of committedEntries(disk, group, last.index + 1)) {
    if (!isBefore(entry)) break;
    const { index, term, timeMs, entryKind, payload } = entry;
    const context = { index, term, timeMs, level };
    if (entryKind === EntryKind.command) whole.apply(payload, context);
    else if (entryKind === EntryKind.emptied) whole.passOver?.(context);
    else if (entryKind === EntryKind.membership) level = levelOf(decodeMembership(payload));
    last = { index, term, timeMs };
  }
  return { machine, whole, ...last };
}

/**
 * The committed entries from `from` on, in order. A record at or below an earlier index replaces
 * the log from there: only the last record of each index counts.
 */
export function* committedEntries(
  disk: Disk,
  { log, directory, segments }: GroupInspection,
  from: Index,
): Generator<StoredRecord> {
  const commit = log?.hardState.commit ?? 0;
  /** By index: number of the record, counted over all segments. */
  const places = new Map<Index, number>();
  let highest = 0;
  let counted = 0;
  for (const record of entriesIn(disk, directory, segments)) {
    counted += 1;
    for (let index = record.index + 1; index <= highest; index += 1) places.delete(index);
    highest = record.index;
    if (record.index >= from && record.index <= commit) places.set(record.index, counted);
  }
  counted = 0;
  for (const record of entriesIn(disk, directory, segments)) {
    counted += 1;
    if (places.get(record.index) === counted) yield record;
  }
}

function* entriesIn(
  disk: Disk,
  directory: string,
  segments: GroupInspection["segments"],
): Generator<StoredRecord> {
  for (const segment of segments) {
    for (const record of recordsOf(disk, directory, segment)) {
      if (record.kind === RecordKind.emptied) yield* emptiedEntries(record);
      else if (record.kind === RecordKind.entry) yield record;
    }
  }
}

/** The entries of one record whose commands are gone. */
function* emptiedEntries(record: StoredRecord): Generator<StoredRecord> {
  const end = record.index + countOf(record);
  for (let { index } = record; index < end; index += 1) {
    const entryKind = EntryKind.emptied;
    yield { ...record, kind: RecordKind.entry, entryKind, index, payload: EMPTY_BYTES };
  }
}
