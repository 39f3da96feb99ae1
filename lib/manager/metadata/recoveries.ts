/**
 * MACHINE. This module implements unclean recovery, the last resort for a partition that has
 * permanently lost its majority. The log of one surviving replica continues in a new epoch. Each
 * epoch is a separate Raft group, so the old replicas can neither vote in it nor send it messages.
 * If the brokers of the old replicas return, they quarantine those replicas, which keeps the
 * replicas out of use until they are rebuilt.
 *
 * - The survivors' logs determine the voters, even during a move (`survivors.ts`). The survivors
 *   are the partition's intact replicas on live brokers. Nothing is recovered if the survivors can
 *   elect a leader. The survivors are queried a second time after a short delay, because the last
 *   messages of a lost leader may still arrive.
 * - From feature level 4 on, a quarantined replica may take the place of a survivor. Its broker
 *   salvages the intact part of its log (`../../broker/recovery/salvage.ts`).
 * - The highest known offset is only a lower bound, because the managers store offsets every ten
 *   seconds. `--dry-run` states this, and the recovery runs only with `--accept-loss`.
 * - If a majority of the old replicas returns at the same time, they may serve the old epoch until
 *   their brokers have registered.
 */

import type * as t from "../../base/encoding/codec.ts";
import { levelOf } from "../../base/levels.ts";
import { SALVAGE_LEVEL } from "../../base/stored_levels.ts";
import { limits } from "../../base/limits.ts";
import { isNextRange, nextEpochOffset } from "../../protocol/topics/epoch_offsets.ts";
import { recoverPartitionMethod } from "../../protocol/cluster/maintenance.ts";
import { change } from "./command.ts";
import { existingPartition, mayHold } from "./moves.ts";
import { kindOf, type MetadataState, type MetadataView, type Partition } from "./state.ts";
import { isUsable, type PlacementBroker, serverOf } from "./placement.ts";
import { placementBrokers } from "./topics.ts";
import { refusal } from "../../base/refusals/refusal.ts";

type RecoverFields = t.Decoded<typeof recoverPartitionMethod.fields>;

export const recover = change({
  name: "partitions.recover",
  audit: ({ topic, partition }) => `recover partition ${topic}/${partition} with loss`,
  fields: recoverPartitionMethod.fields,
  apply(state, fields, context) {
    const before = existingPartition(state, "recover_partition", fields);
    validateRecovery(state, before, fields, levelOf(context));
    const { raftGroupId } = before;
    const endOffset = Math.max(fields.endOffset, before.endOffset);
    const epoch = before.epoch + 1;
    const replicas = newReplicas(state, before, fields);
    state.touch(true);
    state.setPartition({
      ...before,
      epoch,
      endOffset,
      replicas,
      placedVersion: state.placementVersion,
      // No replica bootstraps the new epoch, because an empty log must never replace the
      // survivor's.
      initialMembers: [],
      placed: [...new Set([...before.placed, ...replicas])],
      leader: null,
      membershipIndex: 0,
      voters: [],
      durableReplicas: [],
      quarantined: [],
    });
    state.recoveries.set(raftGroupId, { raftGroupId, epoch, survivor: fields.survivor, endOffset });
  },
});

/**
 * Returns the request with an `endOffset` at the start of the new epoch's offset range. The client
 * computes that offset too, but the stored end offset may have risen since the client read it.
 */
export function withNewEpochOffset<Fields extends RecoverFields>(
  { topics }: MetadataView,
  fields: Fields,
): Fields {
  const storedEndOffset = topics.get(fields.topic)?.partitions[fields.partition]?.endOffset ?? 0;
  if (isNextRange(fields.endOffset, storedEndOffset)) return fields;
  return { ...fields, endOffset: nextEpochOffset(fields.endOffset, storedEndOffset) };
}

function validateRecovery(
  state: MetadataView,
  partition: Partition,
  fields: RecoverFields,
  level: number,
): void {
  const named = { partition: `${fields.topic}/${fields.partition}` };
  if (fields.epoch !== partition.epoch) {
    throw refusal("already_recovered", { ...named, epoch: partition.epoch });
  }
  if (!hasLostAnyQuorum(state, partition, fields.quorums)) {
    throw refusal("majority_intact", named);
  }
  const survivor = state.brokerOf(fields.survivor);
  const isEligible = level >= SALVAGE_LEVEL || !partition.quarantined.includes(fields.survivor);
  if (survivor?.alive !== true || !isEligible || !partition.placed.includes(fields.survivor)) {
    throw refusal("invalid_survivor", named);
  }
}

/**
 * Returns whether the majority is lost. The voter sets from the survivor's log take precedence,
 * because the stored voters may be out of date.
 */
function hasLostAnyQuorum(
  state: MetadataView,
  partition: Partition,
  quorums: RecoverFields["quorums"],
): boolean {
  return quorums.length === 0
    ? lostMajority(state, partition)
    : quorums.some((voters) => hasLostQuorum(state, partition, voters));
}

/** Returns whether a partition lacks a majority of voters that are alive and not quarantined. */
export function lostMajority(state: MetadataView, partition: Partition): boolean {
  const { voters, initialMembers } = partition;
  return hasLostQuorum(state, partition, voters.length > 0 ? voters : initialMembers);
}

function hasLostQuorum(
  state: MetadataView,
  { quarantined }: Partition,
  voters: readonly string[],
): boolean {
  const available = voters.filter((id) =>
    state.brokerOf(id)?.alive === true && !quarantined.includes(id)
  );
  return available.length * 2 <= voters.length;
}

/**
 * Returns the replicas of the new epoch. The survivor comes first, followed by live brokers, with a
 * preference for those that already held the partition. There are at most three, so that the survivor
 * does not stay the only voter until four others have caught up. The planner adds any further ones.
 * Dead brokers fill only the places that remain, which their replacements then take over.
 */
function newReplicas(state: MetadataState, partition: Partition, fields: RecoverFields): string[] {
  const { topic: name, survivor } = fields;
  const loads = placementBrokers(state, kindOf({ name })).filter(({ replicaId }) =>
    replicaId !== survivor && mayHold(state, replicaId, partition.raftGroupId)
  );
  const wasReplica = ({ replicaId }: PlacementBroker) =>
    Number(partition.replicas.includes(replicaId));
  loads.sort((left, right) =>
    Number(isUsable(right)) - Number(isUsable(left)) || wasReplica(right) - wasReplica(left) ||
    left.replicas - right.replicas || (left.replicaId < right.replicaId ? -1 : 1)
  );
  const servers = new Set([serverOf(state.brokerOf(survivor)!)]);
  const others = loads.filter(({ server }) => !servers.has(server) && servers.add(server));
  const chosen = others.slice(0, limits.partitionReplicas - 1);
  return [survivor, ...chosen.map(({ replicaId }) => replicaId)];
}
