/**
 * This module lists the subcodes, which tell apart the causes that share a released error code. They
 * are sent between servers and clients of different releases, so their names never change.
 */

const ERROR_SUBCODES = [
  /** The coordinator partitions have not been created yet. */
  "no_coordinator_topic",
  /** The name that an SQS queue needs for its work group belongs to another group. */
  "foreign_group",
  /** The jobs have steps, which the backup method that was called would omit. */
  "group_has_steps",
  /** The member that should be removed from a Raft group is not in it. */
  "member_absent",
  /** The server does not know the method, and is a broker. */
  "server_is_broker",
  /** A Raft group cannot elect a leader, and the message names the voters that it lacks. */
  "missing_quorum",
  /** The states of the replicas differ, and no majority has the same one. */
  "no_majority_state",
  /** The command `isolate` has cut this node off from the one that it called. */
  "isolated",
  /** The job's wait for a signal has timed out, and the job has not waited for it again. */
  "late_signal",
  /** The job's wait for a signal has timed out, and the job may still wait for it again. */
  "undecided_signal",
  /** The cluster is new, and waits for a restore or for `trilog cluster open`. */
  "cluster_closed",
] as const;

export type ErrorSubcode = typeof ERROR_SUBCODES[number];

/** Returns undefined for anything else, such as a subcode of a later release. */
export function knownSubcode(value: unknown): ErrorSubcode | undefined {
  return ERROR_SUBCODES.find((subcode) => subcode === value);
}
