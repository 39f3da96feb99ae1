/** The state that a stored log gives up to an entry or a moment, without a running server. */

import { TrilogError } from "../../base/errors.ts";
import { SessionMachine } from "../../consensus/node/sessions.ts";
import { AppliedState } from "../../consensus/multiraft/applied_state.ts";
import type { StateMachine } from "../../consensus/multiraft/state_machine.ts";
import { restoreState } from "../../consensus/multiraft/state_stream.ts";
import type { Index, SnapshotMeta } from "../../consensus/raft/types.ts";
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
  /** Of the last entry that was applied; its index is 0 for none. */
  readonly meta: SnapshotMeta;
}

/** The machines that have sessions, by their groups; all other groups are a broker's. */
const WITH_SESSIONS = new Map<string, new () => ReplayedMachine>([
  ["atm", BankMachine],
  ["kv", KvMachine],
  [MANAGERS_GROUP, MetadataMachine],
]);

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
    const message = `Cannot replay ${directory}: its log has faults (trilog verify)`;
    throw new TrilogError("corrupt", message);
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
  const isHome = readNotes(disk, directory)?.topic === HOMES_TOPIC;
  const Machine = WITH_SESSIONS.get(identity.group) ?? (isHome ? GroupMachine : PartitionMachine);
  const machine = new Machine();
  const whole = WITH_SESSIONS.has(identity.group) ? new SessionMachine(machine) : machine;
  if (start !== undefined) {
    using reader = openSnapshotFile({ disk, directory, identity }, start.last);
    restoreState(whole, reader.parts());
  }
  const blank = { last: { index: 0, term: 0 }, timeMs: 0, membership: log.baseMembership };
  const state = new AppliedState(whole, start ?? blank);
  for (const entry of log.entries(state.index + 1)) {
    if (entry.index > (commit ?? log.hardState.commit) || !isBefore(entry)) break;
    state.take(entry, log.hardState.term);
  }
  return { machine, whole, meta: state.meta };
}
