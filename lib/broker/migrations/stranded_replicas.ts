/**
 * This module repairs a data directory on which an upgrade from the first release to the second
 * one failed. The second release listed the Raft groups in the identity file, and then failed to
 * load their state. Its replicas are "stranded": the directory looks upgraded, but their logs are
 * still in the range of terms that belongs to the first release (see `first_terms.ts`).
 */

import { UPGRADE_TERM_OFFSET } from "../../consensus/storage/directory/first_terms.ts";
import { type HostedReplica, ServedPartition } from "../served_partition.ts";

interface ReplicaActions {
  close(hosted: HostedReplica): void;
  endFirstTerms(all: readonly HostedReplica[]): void;
  open(hosted: HostedReplica): void;
}

/**
 * If any replica is stranded, upgrades all logs of the directory by moving them past the first
 * release's range of terms. The logs of the stranded replicas are changed last, so that the next
 * start still detects the problem after a crash.
 */
export function reopenStranded(replicas: Iterable<HostedReplica>, actions: ReplicaActions): void {
  const all = [...replicas];
  if (!all.some(isStranded)) return;
  all.sort((left, right) => Number(isStranded(left)) - Number(isStranded(right)));
  for (const hosted of all) actions.close(hosted);
  actions.endFirstTerms(all);
  for (const hosted of all) actions.open(hosted);
}

/**
 * Returns whether a replica still has both the state format and a term of the first release, which
 * proves that no later release has run it.
 */
function isStranded({ partition }: HostedReplica): boolean {
  return partition instanceof ServedPartition && partition.machine.isOfFirstRelease &&
    partition.replica.raft.term < UPGRADE_TERM_OFFSET;
}
