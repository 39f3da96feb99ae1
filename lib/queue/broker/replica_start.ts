/** Starts a replica on its log: a partition's, or that of a home of groups. */

import type { Clock } from "../../base/clock.ts";
import type { Host } from "../../consensus/multiraft/host.ts";
import { raftOptions } from "../../consensus/multiraft/raft_options.ts";
import type { LogStore } from "../../consensus/storage/store.ts";
import { GroupMachine } from "../groups/machine.ts";
import { PartitionMachine } from "../partition/machine.ts";
import { HOMES_SINCE, HOMES_TOPIC } from "../protocol/mod.ts";
import { type HostingNotes, raftGroup } from "./hosting_notes.ts";
import type { LatestAssignments } from "./latest_assignments.ts";
import type { Coordinators } from "./participation.ts";
import { dropTrimmed } from "./retention.ts";
import { ServedPartition } from "./served_partition.ts";

export interface ReplicaStartOptions {
  readonly host: Host;
  readonly clock: Clock;
  readonly heartbeatMs: number;
  readonly electionTimeoutMs: number;
  readonly assignments: Pick<LatestAssignments, "replica">;
  /** Without it no partition takes part in transactions. */
  readonly coordinators?: Coordinators;
  /** The cluster's level; null while it is not known. By default it is one that has group coordinators. */
  readonly clusterLevel?: () => number | null;
}

/**
 * Whether a replica stores the state of groups; null while that is not known. At level 1 the name of the
 * internal topic can only be that of a user's topic, which keeps the cluster at that level.
 */
export function storesGroups(
  { topic }: HostingNotes,
  { clusterLevel = () => HOMES_SINCE }: ReplicaStartOptions,
): boolean | null {
  if (topic !== HOMES_TOPIC) return false;
  const level = clusterLevel();
  return level === null ? null : level >= HOMES_SINCE;
}

/** Throws `unsupported_version` for a stored state that a replica here could not go on from. */
export function requireKnownState(state: Iterable<Uint8Array>): void {
  for (const part of state) {
    const machine = GroupMachine.wrote(part) ? new GroupMachine() : new PartitionMachine();
    return machine.requireKnown([part]);
  }
}

export function startReplica(
  notes: HostingNotes,
  store: LogStore,
  options: ReplicaStartOptions,
): ServedPartition {
  const machine = new PartitionMachine();
  const home = storesGroups(notes, options) ? new GroupMachine() : null;
  const replica = options.host.open({
    group: raftGroup(notes),
    machine: home ?? machine,
    store,
    raft: raftOptions(options),
    // Messages are dropped by retention; the state of groups makes up for its log.
    compaction: home === null ? "manual" : "previous",
    rejoinFence: notes.rejoinFence.term === 0 ? undefined : notes.rejoinFence,
  });
  const partition = new ServedPartition(notes, machine, replica, options.clock, home);
  partition.compaction = () => options.assignments.replica(notes.groupId)?.compaction ?? null;
  // Until its first assignments arrive, a broker keeps a partition closed that only a restore wrote.
  partition.isRestoring = () =>
    options.assignments.replica(notes.groupId)?.isRestoring ??
      (machine.endOffset > 0 && machine.endOffset === machine.backups.restoredTo);
  if (options.coordinators !== undefined) {
    partition.participation.coordinators = options.coordinators;
  }
  if (home === null) replica.onApplied(() => dropTrimmed(partition));
  return partition;
}
