/** PURE. This module determines which replicas of a partition are Raft voters. */

/**
 * Returns the voters among the replicas. Of two replicas, only the first votes and the other just
 * replicates the log, because with two voters the loss of either would stop the partition.
 */
export function votersOf(replicas: readonly string[]): readonly string[] {
  return replicas.length === 2 ? replicas.slice(0, 1) : replicas;
}

/** Returns whether the current voters match the desired replicas. */
export function hasDesiredVoters(
  { replicas, voters }: {
    readonly replicas: readonly string[];
    readonly voters: readonly string[];
  },
): boolean {
  const desired = votersOf(replicas);
  return voters.length === desired.length && desired.every((id) => voters.includes(id));
}
