/**
 * This module declares what a broker needs in order to host the key-value store. `lib/server`
 * implements it, because the queue may not import the applications.
 */

import type { MetricFamily } from "../../base/metrics.ts";
import type { Replica } from "../../consensus/multiraft/replica.ts";
import type { StateMachine } from "../../consensus/multiraft/state_machine.ts";
import type { PartitionIdentity, ServedReplica } from "../../partition/replica/served_replica.ts";

export interface StoreHosting {
  /** Starts a replica of the store. `open` opens its Raft group with a state machine. */
  start(identity: PartitionIdentity, open: (machine: StateMachine) => Replica): ServedReplica;
  /** Throws `unsupported_version` if this build cannot read a snapshot with this beginning. */
  requireKnownState(state: Iterable<Uint8Array>): void;
  /** Returns the metrics of a replica that `start` returned. Only the leader has any. */
  metricFamilies(store: ServedReplica): MetricFamily[];
  /** Returns the entry that begins a new epoch, so that no revision is ever used twice. */
  recoveryEntry(nowMs: number): Uint8Array;
}
