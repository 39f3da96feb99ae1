/** This module replays a stored log up to a given index or time, without a running server. */

import { TrilogError } from "../../base/errors.ts";
import { SessionMachine } from "../../consensus/node/sessions.ts";
import { AppliedState } from "../../consensus/multiraft/applied_state.ts";
import type { StateMachine } from "../../consensus/multiraft/state_machine.ts";
import { restoreState } from "../../consensus/multiraft/snapshots/state_stream.ts";
import type { Index, SnapshotMeta } from "../../consensus/raft/types.ts";
import type { Disk } from "../../consensus/storage/disks/disk.ts";
import type { GroupInspection } from "../../consensus/storage/recovery/inspect.ts";
import { openSnapshotFile } from "../../consensus/storage/snapshots/snapshot_format.ts";
import { BankMachine } from "../../apps/bank/machine.ts";
import { KvMachine } from "../../apps/kv/machine.ts";
import { APP_GROUP } from "../../apps/library/commands.ts";
import { readReplicaManifest } from "../../broker/replicas/replica_manifest.ts";
import { GroupMachine } from "../../coordinator/machine.ts";
import { MetadataMachine } from "../../manager/metadata/machine.ts";
import { PartitionMachine } from "../../partition/machine.ts";
import { COORDINATOR_TOPIC, isStorePartition } from "../../protocol/mod.ts";
import { MANAGERS_GROUP } from "../../server/stored_commands.ts";
import { StorePartitionMachine } from "../../apps/kv/partition_machine.ts";
import { HistoryFiles } from "../../consensus/storage/snapshots/history_files.ts";
import { isValuePartition } from "../../protocol/jobs/value_partitions.ts";

/**
 * A log index or a time. It selects the state after the last committed entry at or before that
 * point.
 */
export type ReplayTarget = { readonly index: Index } | { readonly timeMs: number };

export type ReplayedMachine =
  | BankMachine
  | KvMachine
  | MetadataMachine
  | GroupMachine
  | PartitionMachine;

export interface Replayed {
  readonly machine: ReplayedMachine;
  /**
   * The state machine that a snapshot is taken of. If the group has client sessions, this is a
   * wrapper around `machine` that adds the sessions. Otherwise it is `machine` itself.
   */
  readonly fullMachine: StateMachine;
  /** The metadata of the last applied entry. Its index is 0 if no entry was applied. */
  readonly meta: SnapshotMeta;
}

/**
 * The state machines that have client sessions, by Raft group name. All other groups are hosted by
 * brokers.
 */
const WITH_SESSIONS = new Map<string, new () => ReplayedMachine>([
  ["atm", BankMachine],
  ["kv", KvMachine],
  [MANAGERS_GROUP, MetadataMachine],
]);

/** The machine of a library's node is in its user's program. */
export function hasKnownMachine({ identity }: GroupInspection): boolean {
  return identity?.group !== APP_GROUP;
}

/**
 * Restores the newest snapshot at or before `target`, and applies the later entries up to `target`.
 * No entry after the index `commit` is applied. That index defaults to the stored commit index.
 * Throws `invalid_argument` if `target` is older than everything stored, and `corrupt` if the log
 * is damaged.
 */
export function replay(
  disk: Disk,
  group: GroupInspection,
  target: ReplayTarget,
  commit?: Index,
): Replayed {
  const { log, identity, snapshots, directory } = group;
  if (log === null || identity === null) {
    const message =
      `Cannot replay ${directory}: its log is damaged (run trilog verify for details)`;
    throw new TrilogError("corrupt", message);
  }
  if (!hasKnownMachine(group)) {
    const reason = "only your program has its state machine. List its commands with --records";
    throw new TrilogError("invalid_argument", `Cannot replay ${identity.group}: ${reason}`);
  }
  const isBefore = ({ index, timeMs }: { index: Index; timeMs: number }) =>
    "index" in target ? index <= target.index : timeMs <= target.timeMs;
  const startSnapshot = snapshots.map(({ meta }) => meta)
    .filter(({ last, timeMs }) =>
      last.index + 1 >= log.firstIndex && isBefore({ index: last.index, timeMs })
    )
    .sort((left, right) => right.last.index - left.last.index)[0];
  if (startSnapshot === undefined && log.firstIndex > 1) {
    const state = `its log begins at entry ${log.firstIndex}, and no earlier snapshot remains`;
    throw new TrilogError("invalid_argument", `Cannot replay ${identity.group}: ${state}`);
  }
  const manifest = readReplicaManifest(disk, directory);
  const isCoordinatorPartition = manifest?.topic === COORDINATOR_TOPIC &&
    !isValuePartition(manifest);
  const InternalMachine = manifest && isStorePartition(manifest)
    ? StorePartitionMachine
    : GroupMachine;
  const Machine = WITH_SESSIONS.get(identity.group) ??
    (isCoordinatorPartition ? InternalMachine : PartitionMachine);
  const machine = new Machine();
  if (machine instanceof PartitionMachine) {
    machine.history.attach(new HistoryFiles({ disk, directory, identity }, "read"));
  }
  const fullMachine = WITH_SESSIONS.has(identity.group) ? new SessionMachine(machine) : machine;
  if (startSnapshot !== undefined) {
    using reader = openSnapshotFile({ disk, directory, identity }, startSnapshot.last);
    restoreState(fullMachine, reader.parts());
  }
  const emptyMeta = { last: { index: 0, term: 0 }, timeMs: 0, membership: log.baseMembership };
  const state = new AppliedState(fullMachine, startSnapshot ?? emptyMeta);
  for (const entry of log.entries(state.index + 1)) {
    if (entry.index > (commit ?? log.hardState.commit) || !isBefore(entry)) break;
    state.apply(entry, log.hardState.term);
  }
  return { machine, fullMachine, meta: state.meta };
}
