/**
 * MACHINE. The last resort for a partition whose majority is gone for good: one surviving replica's
 * log goes on in a new epoch, which is another Raft group, so that the old replicas can neither
 * vote nor be heard in it. They are set aside by their brokers when they return.
 *
 * - The survivors' logs say which voters there are, also in the middle of a move (survivors.ts).
 *   Where they can elect a leader, nothing is recovered. They are looked at again after a moment,
 *   since a lost leader's last words may still arrive.
 * - The highest known offset is a lower bound, since managers store offsets every ten seconds:
 *   `--dry-run` says so, and only `--accept-loss` acts.
 * - If a majority of the old replicas returns together, they may serve the old epoch until they
 *   have registered.
 */

import type * as t from "../../base/codec.ts";
import { TrilogError } from "../../base/errors.ts";
import { limits } from "../../base/limits.ts";
import { isNextRange, nextEpochOffset } from "../protocol/epoch_offsets.ts";
import { recoverPartitionMethod } from "../protocol/upkeep.ts";
import { change } from "./command.ts";
import { existingPartition, mayHold } from "./moves.ts";
import { kindOf, type MetadataState, type MetadataView, type Partition } from "./state.ts";
import { isUsable, type PlacementBroker, serverOf } from "./placement.ts";
import { placementBrokers } from "./topics.ts";

type RecoverFields = t.Decoded<typeof recoverPartitionMethod.fields>;

export const recover = change({
  name: "partitions.recover",
  audit: ({ topic, partition }) => `recover partition ${topic}/${partition} with loss`,
  fields: recoverPartitionMethod.fields,
  apply(state, fields) {
    const before = existingPartition(state, "recover", fields);
    refuseNeedless(state, before, fields);
    const { groupId } = before;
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
      // No replica founds the new epoch: an empty log must never replace the survivor's.
      founders: [],
      placed: [...new Set([...before.placed, ...replicas])],
      leader: null,
      membershipIndex: 0,
      voters: [],
      begun: [],
      quarantined: [],
    });
    state.recoveries.set(groupId, { groupId, epoch, survivor: fields.survivor, endOffset });
  },
});

/** The request as it is replicated: clients of earlier versions name the highest end known. */
export function aboveAllSeen<Fields extends RecoverFields>(
  { topics }: MetadataView,
  fields: Fields,
): Fields {
  const known = topics.get(fields.topic)?.partitions[fields.partition]?.endOffset ?? 0;
  if (isNextRange(fields.endOffset, known)) return fields;
  return { ...fields, endOffset: nextEpochOffset(fields.endOffset, known) };
}

function refuseNeedless(state: MetadataView, partition: Partition, fields: RecoverFields): void {
  const refuse = (reason: string) =>
    new TrilogError(
      "invalid_argument",
      `Cannot recover partition ${fields.topic}/${fields.partition}: ${reason}`,
    );
  if (fields.epoch !== partition.epoch) throw refuse(`it is in epoch ${partition.epoch} already`);
  if (!isLostFor(state, partition, fields.quorums)) {
    throw refuse("a majority of its replicas is alive and sound");
  }
  const survivor = state.brokerOf(fields.survivor);
  const sound = !partition.quarantined.includes(fields.survivor);
  if (survivor?.alive !== true || !sound || !partition.placed.includes(fields.survivor)) {
    throw refuse("the survivor is not a living broker with a sound replica of it");
  }
}

/** The survivor's log names the voters for certain: what the managers were told may be older. */
function isLostFor(
  state: MetadataView,
  partition: Partition,
  quorums: RecoverFields["quorums"],
): boolean {
  return quorums.length === 0
    ? lostMajority(state, partition)
    : quorums.some((voters) => isLost(state, partition, voters));
}

/** Whether too few members of a partition are alive, and not quarantined, for it to go on. */
export function lostMajority(state: MetadataView, partition: Partition): boolean {
  const { voters, founders } = partition;
  return isLost(state, partition, voters.length > 0 ? voters : founders);
}

function isLost(
  state: MetadataView,
  { quarantined }: Partition,
  voters: readonly string[],
): boolean {
  const living = voters.filter((id) =>
    state.brokerOf(id)?.alive === true && !quarantined.includes(id)
  );
  return living.length * 2 <= voters.length;
}

/** The survivor, then living brokers, those that had the partition first. */
function newReplicas(state: MetadataState, partition: Partition, fields: RecoverFields): string[] {
  const { topic: name, survivor } = fields;
  const loads = placementBrokers(state, kindOf({ name })).filter(({ replicaId }) =>
    replicaId !== survivor && mayHold(state, replicaId, partition.groupId)
  );
  const had = ({ replicaId }: PlacementBroker) => Number(partition.replicas.includes(replicaId));
  loads.sort((left, right) =>
    Number(isUsable(right)) - Number(isUsable(left)) || had(right) - had(left) ||
    left.replicas - right.replicas || (left.replicaId < right.replicaId ? -1 : 1)
  );
  const servers = new Set([serverOf(state.brokerOf(survivor)!)]);
  const others = loads.filter(({ server }) => !servers.has(server) && servers.add(server));
  const places = others.slice(0, limits.partitionReplicas - 1);
  return [survivor, ...places.map(({ replicaId }) => replicaId)];
}
