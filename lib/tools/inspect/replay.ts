/** The state that a stored log gives up to an entry or a moment, without a running server. */

import { TrilogError } from "../../base/errors.ts";
import { levelOf } from "../../base/levels.ts";
import { SessionMachine } from "../../consensus/node/sessions.ts";
import type { StateMachine } from "../../consensus/multiraft/state_machine.ts";
import { restoreState } from "../../consensus/multiraft/state_stream.ts";
import { decodeMembership } from "../../consensus/raft/membership.ts";
import { EntryKind, type Index, type Term } from "../../consensus/raft/types.ts";
import type { Disk } from "../../consensus/storage/disk.ts";
import type { GroupInspection } from "../../consensus/storage/inspect.ts";
import { openSnapshotFile } from "../../consensus/storage/snapshot_format.ts";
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
 * Restores the newest snapshot before the moment and applies the committed entries after it:
 * those up to `commit`, by default the log's own. Throws `invalid_argument` for a moment before all that
 * is stored, `corrupt` where the log has faults.
 */
export function replay(
  disk: Disk,
  group: GroupInspection,
  moment: Moment,
  commit?: Index,
): Replayed {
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
    using reader = openSnapshotFile(disk, directory, identity, start.last);
    restoreState(whole, reader.parts());
    last = { ...start.last, timeMs: start.timeMs };
  }
  let level = levelOf(start?.membership ?? log.baseMembership);
  for (const entry of log.entries(last.index + 1)) {
    if (entry.index > (commit ?? log.hardState.commit) || !isBefore(entry)) break;
    const { index, term, timeMs, kind, data } = entry;
    const context = { index, term, timeMs, level };
    if (kind === EntryKind.command) whole.apply(data, context);
    else if (kind === EntryKind.emptied) whole.passOver?.(context);
    else if (kind === EntryKind.membership) level = levelOf(decodeMembership(data));
    last = { index, term, timeMs };
  }
  return { machine, whole, ...last };
}
