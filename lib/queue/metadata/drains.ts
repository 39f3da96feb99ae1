/** MACHINE. Brokers that leave: first emptied, then forgotten. */

import { TrilogError } from "../../base/errors.ts";
import { isValidName, limits } from "../../base/limits.ts";
import { drainBrokerMethod, removeBrokerMethod } from "../protocol/upkeep.ts";
import { change } from "./command.ts";
import { wantReplicas } from "./moves.ts";
import { countServers, least } from "./placement.ts";
import { type Broker, kindOf, type MetadataState, type MetadataView } from "./state.ts";
import { usableLoads } from "./topics.ts";

/**
 * Marks a broker as one to be emptied: it gets no new replicas, its leaderships go to other
 * replicas at once, and the leading manager moves its replicas away, a few at a time
 * (`upkeep.ts`).
 */
export const drain = change({
  name: "brokers.drain",
  audit: ({ broker, draining }) => `${draining ? "drain" : "cancel drain of"} broker ${broker}`,
  fields: drainBrokerMethod.fields,
  apply(state, fields) {
    const broker = existingBroker(state, "drain", fields.broker);
    if (state.draining.has(broker.id) === fields.draining) return;
    if (fields.draining) refuseTooFewOthers(state, broker);
    state.touch(true);
    if (fields.draining) {
      state.draining.add(broker.id);
      leadElsewhere(state, broker.replicaId);
    } else state.draining.delete(broker.id);
  },
});

/**
 * Forgets a broker that holds nothing. Its identity is never admitted again: replicas on its
 * disk must not take part in groups that went on without them.
 */
export const removeBroker = change({
  name: "brokers.remove",
  audit: ({ broker }) => `remove broker ${broker}`,
  fields: removeBrokerMethod.fields,
  apply(state, fields) {
    const broker = existingBroker(state, "remove", fields.broker);
    refuseHolder(state, broker);
    state.touch(true);
    state.removeBroker(broker);
    for (const id of [...broker.superseded, broker.replicaId]) state.removed.add(id);
    state.removeTombstonesOf(broker.replicaId);
  },
});

function existingBroker(state: MetadataView, act: string, id: string): Broker {
  const broker = state.brokers.get(id);
  if (broker !== undefined) return broker;
  const shown = isValidName(id) ? ` ${id}` : "";
  throw new TrilogError(
    "no_such_broker",
    `Cannot ${act} broker${shown}: there is none of that name`,
  );
}

/** Replicas that a broker is wanted for, votes with or may still have data of. */
export function held(state: MetadataView, replicaId: string): number {
  return [...state.topics.values()].flatMap(({ partitions }) => partitions)
    .filter(({ placed, voters }) => placed.includes(replicaId) || voters.includes(replicaId))
    .length;
}

/**
 * Whatever the broker holds: without three others no partition could be placed any more. Of two brokers
 * each may leave where partitions may have one copy.
 */
function refuseTooFewOthers(state: MetadataView, broker: Broker): void {
  const brokers = [...state.brokers.values()];
  const others = countServers(
    brokers.filter((other) => other !== broker && other.alive && !state.draining.has(other.id)),
  );
  const { partitionReplicas } = limits;
  const needed = countServers(brokers) < partitionReplicas ? state.fewestCopies : partitionReplicas;
  if (others >= needed) return;
  throw new TrilogError(
    "not_enough_brokers",
    `Cannot drain broker ${broker.id}: other brokers alive: ${others}; ` +
      `${needed} are needed for the replicas of a partition`,
  );
}

function leadElsewhere(state: MetadataState, replicaId: string): void {
  // To count them again for each partition would stop every manager for seconds.
  const kinds = { messages: usableLoads(state, "messages"), homes: usableLoads(state, "homes") };
  for (const topic of state.sortedTopics()) {
    const loads = kinds[kindOf(topic)];
    for (const { groupId, replicas } of topic.partitions) {
      if (replicas[0] !== replicaId) continue;
      const others = loads.filter((load) => replicas.includes(load.replicaId));
      if (others.length === 0) continue;
      const chosen = least(others, ({ leaders, replicas }) => [leaders, replicas]);
      chosen.leaders += 1;
      const first = chosen.replicaId;
      const rest = replicas.filter((id) => id !== first && id !== replicaId);
      wantReplicas(state, groupId, [first, ...rest, replicaId]);
    }
  }
}

function refuseHolder(state: MetadataView, broker: Broker): void {
  const replicas = held(state, broker.replicaId);
  if (replicas > 0) {
    const advice = broker.alive ? "drain it first" : "they have to be replaced first";
    throw new TrilogError(
      "invalid_argument",
      `Cannot remove broker ${broker.id}: it holds ${replicas} replicas, ${advice}`,
    );
  }
  const deleting = [...state.tombstones.values()]
    .filter(({ replicaId }) => replicaId === broker.replicaId).length;
  if (deleting === 0 || !broker.alive) return;
  // The deletion ends within a few heartbeats; clients repeat the request until then.
  throw new TrilogError(
    "membership_change_in_progress",
    `Cannot remove broker ${broker.id}: it is still deleting ${deleting} former replicas`,
  );
}
