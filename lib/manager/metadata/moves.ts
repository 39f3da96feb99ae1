/**
 * MACHINE. This module defines the commands that move partitions. A move only sets a new list of
 * assigned replicas, which is called the partition's placement. The partition's leader then changes
 * the Raft membership to match and reports the result, after which the replicas that are no longer
 * assigned are marked for deletion (`reports.ts`).
 */

import * as t from "../../base/encoding/codec.ts";
import { levelOf } from "../../base/levels.ts";
import { MIN_REPLICAS_LEVEL, REPLICA_COUNT_LEVEL } from "../../base/stored_levels.ts";
import { isValidName, limits } from "../../base/limits.ts";
import { movePartitionMethod } from "../../protocol/metadata.ts";
import { hasDesiredVoters } from "../../protocol/cluster/voters.ts";
import { change, leaderChange } from "./command.ts";
import { replicationFactorOf } from "./replication_factor.ts";
import { replicaCountOf } from "./replica_count.ts";
import { serverOf } from "./placement.ts";
import {
  type Broker,
  type MetadataState,
  type MetadataView,
  type Partition,
  tombstoneKey,
} from "./state.ts";
import { refusal } from "../../base/refusals/refusal.ts";
import { type Action, type ActionName } from "../../base/refusals/actions.ts";

export const movePartition = change({
  name: "partitions.place",
  audit: ({ topic, partition, brokers }) =>
    `move partition ${topic}/${partition} to ${brokers.join(",")}`,
  fields: movePartitionMethod.fields,
  apply(state, fields) {
    const before = existingPartition(state, "move_partition", fields);
    const replicas = requestedReplicas(state, before, fields);
    state.pinned.add(before.raftGroupId);
    if (before.replicas.join() === replicas.join()) return;
    state.touch(true);
    assignReplicas(state, before.raftGroupId, replicas);
  },
});

const plannedMove = t.record({
  raftGroupId: t.token,
  /**
   * The placement version for which the move was planned. The move is ignored if the placement has
   * changed since.
   */
  placedVersion: t.whole,
  /** The new replica ids, with the preferred leader first. */
  replicas: t.list(t.token),
});
/** A move that the leader of the managers has planned. */
export type PlannedMove = t.Decoded<typeof plannedMove>;

/**
 * Applies the automatic moves that `move_planner.ts` has planned. Moves that are no longer valid are
 * ignored.
 */
export const applyPlannedMoves = leaderChange({
  name: "partitions.rearrange",
  fields: t.record({ moves: t.list(plannedMove) }),
  apply(state, { moves }, context) {
    const validMoves = moves.filter((move) => isValidMove(state, move, levelOf(context)));
    if (validMoves.length > 0) state.touch(true);
    for (const { raftGroupId, replicas } of validMoves) {
      // A change between three and five replicas leaves a partition where its operator has put it.
      const sizes = [replicas.length, state.recordOf(raftGroupId)!.replicas.length];
      const isResized = sizes.includes(limits.partitionReplicas) &&
        sizes.includes(limits.maxPartitionReplicas);
      assignReplicas(state, raftGroupId, replicas);
      if (!isResized) state.pinned.delete(raftGroupId);
    }
  },
});

export function isValidMove(
  state: MetadataView,
  { raftGroupId, placedVersion, replicas }: PlannedMove,
  level: number,
): boolean {
  const before = state.recordOf(raftGroupId);
  if (before === undefined) return false;
  const distinct = new Set(replicas).size === replicas.length &&
    hasValidSize(state, before, replicas, level);
  return before.placedVersion === placedVersion && distinct &&
    replicas.every((id) => mayHold(state, id, raftGroupId)) &&
    replicas.every((id) => before.replicas.includes(id) || !sharesServer(state, id, replicas));
}

function hasValidSize(
  state: MetadataView,
  before: Partition,
  replicas: readonly string[],
  level: number,
): boolean {
  const { length } = replicas;
  if (level < MIN_REPLICAS_LEVEL) return length === limits.partitionReplicas;
  const count = replicaCountOf(state);
  if (length > limits.partitionReplicas) {
    return length === count || isReturn(before, replicas, level);
  }
  const floor = count > limits.partitionReplicas ? count : state.minReplicas;
  return length >= Math.min(floor, before.replicas.length) || isReturn(before, replicas, level);
}

/** Returns whether a move leaves a partition with exactly the voters that it has. */
function isReturn({ voters }: Partition, replicas: readonly string[], level: number): boolean {
  return level >= REPLICA_COUNT_LEVEL && voters.length % 2 === 1 &&
    hasDesiredVoters({ replicas, voters });
}

/** Returns whether a broker runs on the same server as another of the given replicas. */
export function sharesServer(
  state: MetadataView,
  replicaId: string,
  replicas: readonly string[],
): boolean {
  const servers = replicas.filter((id) => id !== replicaId).map((id) => state.brokerOf(id));
  const broker = state.brokerOf(replicaId);
  return broker !== undefined &&
    servers.some((other) => other !== undefined && serverOf(other) === serverOf(broker));
}

/**
 * Returns whether a broker may be given a replica of a partition, which requires that the broker is
 * registered and is not deleting a former replica of that partition.
 */
export function mayHold(state: MetadataView, replicaId: string, raftGroupId: string): boolean {
  return state.brokerOf(replicaId) !== undefined &&
    !state.tombstones.has(tombstoneKey(replicaId, raftGroupId));
}

/**
 * Sets the assigned replicas of a partition. The caller must already have increased the placement
 * version.
 */
export function assignReplicas(
  state: MetadataState,
  raftGroupId: string,
  replicas: readonly string[],
): void {
  const before = state.recordOf(raftGroupId)!;
  state.setPartition({
    ...before,
    replicas,
    placedVersion: state.placementVersion,
    placed: [...new Set([...before.placed, ...replicas])],
  });
}

/** Returns the named partition. Throws `no_such_topic` or `no_such_partition`. */
export function existingPartition(
  state: MetadataView,
  action: ActionName,
  fields: { readonly topic: string; readonly partition: number },
): Partition {
  const topic = state.topics.get(fields.topic);
  if (topic === undefined) {
    throw refusal("named_topic_missing", { action, subject: null });
  }
  if (fields.partition >= topic.partitions.length) {
    throw refusal("partition_missing", {
      action,
      subject: `${topic.name}/${fields.partition}`,
      count: topic.partitions.length,
    });
  }
  return topic.partitions[fields.partition];
}

/** Returns the replica ids of the requested brokers. Throws if they cannot hold the partition. */
function requestedReplicas(
  state: MetadataState,
  partition: Partition,
  fields: t.Decoded<typeof movePartition.fields>,
): string[] {
  const action: Action = {
    action: "move_partition",
    subject: `${fields.topic}/${fields.partition}`,
  };
  const { brokers } = fields;
  const replicationFactor = replicationFactorOf(state);
  if (brokers.length !== replicationFactor || new Set(brokers).size !== replicationFactor) {
    throw refusal("targets_miscounted", { ...action, count: replicationFactor });
  }
  const replicas = brokers.map((id) => {
    const broker = state.brokers.get(id);
    if (broker === undefined) {
      throw isValidName(id)
        ? refusal("target_missing", { ...action, broker: id })
        : refusal("target_invalid", action);
    }
    if (!partition.replicas.includes(broker.replicaId)) refuseNewReplica(state, action, broker);
    if (state.tombstones.has(tombstoneKey(broker.replicaId, partition.raftGroupId))) {
      throw refusal("target_deletes_replica", { ...action, broker: id });
    }
    return broker.replicaId;
  });
  const shared = replicas.filter((id) => sharesServer(state, id, replicas));
  if (shared.length === 0) return replicas;
  const names = shared.map((id) => state.brokerOf(id)!.id).join(", ");
  throw refusal("targets_share_server", { ...action, brokers: names });
}

/** Throws unless the broker can create a new replica, which a dead or draining broker cannot. */
function refuseNewReplica(state: MetadataView, action: Action, { id, alive }: Broker): void {
  if (alive && !state.draining.has(id)) return;
  throw refusal(alive ? "target_drained" : "target_dead", { ...action, broker: id });
}
