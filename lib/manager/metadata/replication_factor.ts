/**
 * MACHINE. This module determines the replication factor of partitions. It is normally three, so
 * that any one broker can be lost, or five (`replica_count.ts`). A cluster with a single voting manager depends on one disk
 * anyway, so its partitions get one replica per server that has a broker, and gain replicas as
 * servers join.
 */

import * as t from "../../base/encoding/codec.ts";
import { MIN_REPLICAS_LEVEL } from "../../base/stored_levels.ts";
import { limits } from "../../base/limits.ts";
import { leaderChange } from "./command.ts";
import { countServers } from "./placement.ts";
import { replicaCountOf } from "./replica_count.ts";
import type { MetadataView } from "./state.ts";

/**
 * Sets the minimum replication factor. The leader of the managers computes the value and proposes
 * this command, because the number of voting managers is part of the Raft membership, which the
 * state machine cannot read.
 */
export const setMinReplicas = leaderChange({
  name: "cluster.fewest_copies",
  since: MIN_REPLICAS_LEVEL,
  fields: t.record({ minimum: t.whole }),
  apply(state, { minimum }) {
    state.minReplicas = Math.min(Math.max(1, minimum), limits.partitionReplicas);
  },
});

/**
 * Returns the minimum replication factor for the given number of voting managers and the registered
 * brokers.
 */
export function requiredMinReplicas(
  { minReplicas, brokers }: Pick<MetadataView, "minReplicas" | "brokers">,
  votingManagers: number,
): number {
  const { partitionReplicas } = limits;
  // The third manager may become a voter before the third broker registers, and topics must be
  // creatable in between.
  const isGrowing = minReplicas < partitionReplicas &&
    countServers(brokers.values()) < partitionReplicas;
  return votingManagers === 1 || isGrowing ? 1 : partitionReplicas;
}

/** Returns the number of replicas that a partition should have. It is never four. */
export function replicationFactorOf(
  state: Pick<MetadataView, "minReplicas" | "chosenReplicas" | "brokers" | "draining">,
): number {
  const { minReplicas, brokers, draining } = state;
  const usableServers = countServers([...brokers.values()].filter(({ id }) => !draining.has(id)));
  const count = replicaCountOf(state);
  if (usableServers >= count) return count;
  return Math.min(limits.partitionReplicas, Math.max(minReplicas, usableServers));
}
