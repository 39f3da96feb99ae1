/**
 * The managers' log shows whether a stopped server is its cluster's only one. The log is read without
 * any change, and as far as it is intact, because a copy may be torn.
 */

import { AppliedState } from "../../consensus/multiraft/applied_state.ts";
import { restoreState } from "../../consensus/multiraft/snapshots/state_stream.ts";
import { SessionMachine } from "../../consensus/node/sessions.ts";
import { NO_MEMBERS, withoutLevel } from "../../consensus/raft/membership.ts";
import type { Membership } from "../../consensus/raft/types.ts";
import { compareGroups } from "../../consensus/storage/directory/groups.ts";
import { readIdentity } from "../../consensus/storage/directory/identity.ts";
import type { Disk } from "../../consensus/storage/disks/disk.ts";
import { DamagedLog } from "../../consensus/storage/recovery/damaged_log.ts";
import { openSnapshotFile } from "../../consensus/storage/snapshots/snapshot_format.ts";
import { MetadataMachine } from "../../manager/metadata/machine.ts";
import { serverOf } from "../../manager/metadata/placement.ts";

export interface StoredCluster {
  /** The name of this server. */
  readonly name: string;
  readonly level: number;
  readonly membership: Membership;
  /** The sorted names of the other managers, and of the brokers that belong to other servers. */
  readonly others: readonly string[];
}

/** Returns null if the manager has no cluster or no log. Throws `corrupt` if its identity is. */
export function readStoredCluster(disk: Disk): StoredCluster | null {
  const identity = readIdentity(disk);
  const group = identity && compareGroups(disk, identity).intact[0];
  if (identity === null || identity.cluster === null || !group?.identity) return null;
  const logDir = { disk, directory: group.directory, identity: group.identity };
  const log = DamagedLog.scanNow(logDir);
  const metadata = new MetadataMachine();
  const machine = new SessionMachine(metadata);
  if (log.checkpoint !== null) {
    using reader = openSnapshotFile(logDir, log.checkpoint.last);
    restoreState(machine, reader.parts());
  }
  const membership = withoutLevel(identity.founding?.membership ?? NO_MEMBERS);
  const empty = { last: { index: 0, term: 0 }, timeMs: 0, membership };
  const state = new AppliedState(machine, log.checkpoint ?? empty);
  const next = state.index + 1;
  const end = log.intactRanges().find(({ first, last }) => first <= next && next <= last)?.last ??
    0;
  while (state.index < end) {
    for (const entry of log.read(state.index + 1)) state.apply(entry, log.term);
  }
  const { name } = identity;
  const servers = [
    ...Object.values(state.meta.membership.nodes).map((node) => node.name),
    ...metadata.state.sortedBrokers().map(serverOf),
  ];
  return {
    name,
    level: state.level,
    membership: state.meta.membership,
    others: [...new Set(servers)].filter((server) => server !== name).sort(),
  };
}
