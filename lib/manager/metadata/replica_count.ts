/**
 * MACHINE. This module defines the command that sets the number of replicas of all partitions. It only
 * stores the number. The leader of the managers then adds or removes replicas (`move_planner.ts`) and
 * its own voters (`lib/consensus/node/voter_plan.ts`).
 */

import { REPLICA_COUNT_LEVEL } from "../../base/stored_levels.ts";
import { limits } from "../../base/limits.ts";
import { setReplicaCountMethod } from "../../protocol/cluster/maintenance.ts";
import { change } from "./command.ts";
import { countServers } from "./placement.ts";
import type { MetadataView } from "./state.ts";
import { refusal } from "../../base/refusals/refusal.ts";

export const setReplicaCount = change({
  name: "cluster.set_replica_count",
  since: REPLICA_COUNT_LEVEL,
  act: "set the number of replicas",
  audit: ({ count }) => `set the number of replicas to ${count}`,
  fields: setReplicaCountMethod.fields,
  apply(state, { count }) {
    const { partitionReplicas, maxPartitionReplicas } = limits;
    if (count !== partitionReplicas && count !== maxPartitionReplicas) {
      throw refusal("invalid_replica_count", {
        count,
        usual: partitionReplicas,
        max: maxPartitionReplicas,
      });
    }
    if (state.chosenReplicas === count) return;
    if (count > partitionReplicas) refuseTooFewServers(state, count);
    state.touch(false);
    state.chosenReplicas = count;
  },
});

/** Returns the number of replicas that each partition has in a cluster with enough servers. */
export function replicaCountOf({ chosenReplicas }: Pick<MetadataView, "chosenReplicas">): number {
  return chosenReplicas ?? limits.partitionReplicas;
}

/** Returns whether the cluster keeps more replicas than the default. */
export function hasRaisedReplicas(state: Pick<MetadataView, "chosenReplicas">): boolean {
  return replicaCountOf(state) > limits.partitionReplicas;
}

function refuseTooFewServers({ brokers, draining }: MetadataView, count: number): void {
  const servers = countServers(
    [...brokers.values()].filter(({ id, alive }) => alive && !draining.has(id)),
  );
  if (servers >= count) return;
  throw refusal("too_few_servers_for_replicas", { count, servers });
}
