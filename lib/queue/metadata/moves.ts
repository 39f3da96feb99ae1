/**
 * MACHINE. Moving partitions: a new list of wanted replicas. Everything else follows from it, here
 * as after any other change: the partition's leader changes the membership and reports it, and what
 * is not wanted any more is retired (`reports.ts`).
 */

import * as t from "../../base/codec.ts";
import { TrilogError } from "../../base/errors.ts";
import { levelOf } from "../../base/levels.ts";
import { isValidName, limits } from "../../base/limits.ts";
import { movePartitionMethod } from "../protocol/metadata.ts";
import { change, decidedChange } from "./command.ts";
import { copiesOf } from "./copies.ts";
import { serverOf } from "./placement.ts";
import {
  type Broker,
  type MetadataState,
  type MetadataView,
  type Partition,
  tombstoneKey,
} from "./state.ts";

export const place = change({
  name: "partitions.place",
  audit: ({ topic, partition, brokers }) =>
    `move partition ${topic}/${partition} to ${brokers.join(",")}`,
  fields: movePartitionMethod.fields,
  apply(state, fields) {
    const before = existingPartition(state, "move", fields);
    const replicas = newPlaces(state, before, fields);
    state.pinned.add(before.groupId);
    if (before.replicas.join() === replicas.join()) return;
    state.touch(true);
    wantReplicas(state, before.groupId, replicas);
  },
});

const rearrangement = t.record({
  groupId: t.token,
  /** The placement that was rearranged; another one voids it. */
  placedVersion: t.whole,
  /** Replica ids, the preferred leader first. */
  replicas: t.list(t.token),
});
/** New places that the leader planned for the state at that time. */
export type Rearrangement = t.Decoded<typeof rearrangement>;

/** Moves of the cluster's own upkeep (`upkeep.ts`). What does not fit the state is passed over. */
export const rearrange = decidedChange({
  name: "partitions.rearrange",
  fields: t.record({ moves: t.list(rearrangement) }),
  apply(state, { moves }, context) {
    const fitting = moves.filter((move) => fits(state, move, levelOf(context)));
    if (fitting.length > 0) state.touch(true);
    for (const { groupId, replicas } of fitting) {
      wantReplicas(state, groupId, replicas);
      state.pinned.delete(groupId);
    }
  },
});

function fits(
  state: MetadataState,
  { groupId, placedVersion, replicas }: Rearrangement,
  level: number,
): boolean {
  const before = state.recordOf(groupId);
  if (before === undefined) return false;
  const most = limits.partitionReplicas;
  const least = level < 2 ? most : Math.min(state.fewestCopies, before.replicas.length);
  const { size } = new Set(replicas);
  const distinct = size === replicas.length && size >= least && size <= most;
  return before.placedVersion === placedVersion && distinct &&
    replicas.every((id) => mayHold(state, id, groupId)) &&
    replicas.every((id) => before.replicas.includes(id) || !sharesServer(state, id, replicas));
}

/** Whether a server has a broker's replica and another of these. */
export function sharesServer(
  state: MetadataView,
  replicaId: string,
  replicas: readonly string[],
): boolean {
  const servers = replicas.filter((id) => id !== replicaId).map((id) => state.brokerOf(id));
  const own = state.brokerOf(replicaId);
  return own !== undefined &&
    servers.some((other) => other !== undefined && serverOf(other) === serverOf(own));
}

/** Whether a broker may be given a replica: it is registered, and not deleting a former one. */
export function mayHold(state: MetadataView, replicaId: string, groupId: string): boolean {
  return state.brokerOf(replicaId) !== undefined &&
    !state.tombstones.has(tombstoneKey(replicaId, groupId));
}

/** Sets the wanted replicas of a partition, in a placement version that is new already. */
export function wantReplicas(
  state: MetadataState,
  groupId: string,
  replicas: readonly string[],
): void {
  const before = state.recordOf(groupId)!;
  state.setPartition({
    ...before,
    replicas,
    placedVersion: state.placementVersion,
    placed: [...new Set([...before.placed, ...replicas])],
  });
}

/** The partition of that name; throws `no_such_topic` or `no_such_partition`. */
export function existingPartition(
  state: MetadataView,
  act: string,
  fields: { readonly topic: string; readonly partition: number },
): Partition {
  const topic = state.topics.get(fields.topic);
  if (topic === undefined) {
    const message = `Cannot ${act} partition: there is no topic of that name`;
    throw new TrilogError("no_such_topic", message);
  }
  if (fields.partition >= topic.partitions.length) {
    throw new TrilogError(
      "no_such_partition",
      `Cannot ${act} partition ${topic.name}/${fields.partition}: the topic has ` +
        `${topic.partitions.length} partitions`,
    );
  }
  return topic.partitions[fields.partition];
}

/** Replica ids of the wanted brokers; throws where they cannot be. */
function newPlaces(
  state: MetadataState,
  partition: Partition,
  fields: t.Decoded<typeof place.fields>,
): string[] {
  const act = `move partition ${fields.topic}/${fields.partition}`;
  const { brokers } = fields;
  const copies = copiesOf(state);
  if (brokers.length !== copies || new Set(brokers).size !== copies) {
    const message = `Cannot ${act}: ${copies} different brokers are needed`;
    throw new TrilogError("invalid_argument", message);
  }
  const replicas = brokers.map((id) => {
    const broker = state.brokers.get(id);
    if (broker === undefined) {
      const shown = isValidName(id) ? ` ${id}` : " of that name";
      throw new TrilogError("no_such_broker", `Cannot ${act}: there is no broker${shown}`);
    }
    if (!partition.replicas.includes(broker.replicaId)) refuseNewReplica(state, act, broker);
    if (state.tombstones.has(tombstoneKey(broker.replicaId, partition.groupId))) {
      throw new TrilogError(
        "unavailable",
        `Cannot ${act}: broker ${id} is still deleting its former replica`,
      );
    }
    return broker.replicaId;
  });
  const shared = replicas.filter((id) => sharesServer(state, id, replicas));
  if (shared.length === 0) return replicas;
  const names = shared.map((id) => state.brokerOf(id)!.id).join(", ");
  const message = `Cannot ${act}: ${names} are on one server, which may have one copy only`;
  throw new TrilogError("invalid_argument", message);
}

/** A broker that has no replica of the partition yet must be able to make one. */
function refuseNewReplica(state: MetadataView, act: string, { id, alive }: Broker): void {
  if (alive && !state.draining.has(id)) return;
  const why = alive ? "is being drained (cluster drain --cancel ends that)" : "is dead";
  throw new TrilogError("unavailable", `Cannot ${act}: broker ${id} ${why}`, { retryable: false });
}
