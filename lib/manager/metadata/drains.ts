/**
 * MACHINE. This module defines the commands that take a broker out of the cluster. A broker is
 * first drained, which moves its replicas to other brokers, and then removed.
 */

import { isValidName, limits } from "../../base/limits.ts";
import { drainBrokerMethod, removeBrokerMethod } from "../../protocol/cluster/maintenance.ts";
import { change } from "./command.ts";
import { drainShortageOf } from "./drain_rule.ts";
import { assignReplicas } from "./moves.ts";
import { cheapest, countServers, leaderRankOf } from "./placement.ts";
import { hasRaisedReplicas, replicaCountOf } from "./replica_count.ts";
import { type Broker, kindOf, type MetadataState, type MetadataView } from "./state.ts";
import { usableLoads } from "./topics.ts";
import { refusal } from "../../base/refusals/refusal.ts";
import type { ActionName } from "../../base/refusals/actions.ts";

/**
 * Starts or cancels the draining of a broker. A draining broker gets no new replicas and
 * immediately stops being a preferred leader. The leader of the managers moves the broker's
 * replicas away a few at a time (`move_planner.ts`).
 */
export const drain = change({
  name: "brokers.drain",
  audit: ({ broker, draining }) => `${draining ? "drain" : "cancel drain of"} broker ${broker}`,
  fields: drainBrokerMethod.fields,
  apply(state, fields) {
    const broker = existingBroker(state, "drain_broker", fields.broker);
    if (state.draining.has(broker.id) === fields.draining) return;
    if (fields.draining) refuseTooFewOthers(state, broker);
    state.touch(true);
    if (fields.draining) {
      state.draining.add(broker.id);
      movePreferredLeaders(state, broker.replicaId);
    } else state.draining.delete(broker.id);
  },
});

/**
 * Removes a broker that holds no replicas. Its identity is never admitted again, because replicas
 * on its disk must not rejoin Raft groups that have continued without them.
 */
export const removeBroker = change({
  name: "brokers.remove",
  audit: ({ broker }) => `remove broker ${broker}`,
  fields: removeBrokerMethod.fields,
  apply(state, fields) {
    const broker = existingBroker(state, "remove_broker", fields.broker);
    refuseUnlessEmpty(state, broker);
    if (hasRaisedReplicas(state)) refuseTooFewRemaining(state, broker);
    state.touch(true);
    state.removeBroker(broker);
    for (const id of [...broker.superseded, broker.replicaId]) state.removed.add(id);
    state.removeTombstonesOf(broker.replicaId);
  },
});

function existingBroker(state: MetadataView, action: ActionName, id: string): Broker {
  const broker = state.brokers.get(id);
  if (broker !== undefined) return broker;
  throw refusal("broker_missing", { action, subject: isValidName(id) ? id : null });
}

/**
 * Returns the number of partitions for which a broker is assigned a replica, is a voter, or may
 * still have data.
 */
export function countHeldReplicas(state: MetadataView, replicaId: string): number {
  return [...state.topics.values()].flatMap(({ partitions }) => partitions)
    .filter(({ placed, voters }) => placed.includes(replicaId) || voters.includes(replicaId))
    .length;
}

function refuseTooFewOthers(state: MetadataView, broker: Broker): void {
  const shortage = drainShortageOf(broker.id, {
    brokers: [...state.brokers.values()]
      .map(({ id, server, alive }) => ({ id, server, alive, draining: state.draining.has(id) })),
    minReplicas: state.minReplicas,
    replicaCount: replicaCountOf(state),
  });
  if (shortage === null) return;
  const { running, needed } = shortage;
  if (hasRaisedReplicas(state)) {
    throw refusal("too_few_servers_to_drain", {
      broker: broker.id,
      needed,
      running,
      usual: limits.partitionReplicas,
    });
  }
  throw refusal("too_few_brokers_to_drain", { broker: broker.id, needed, running });
}

/** A broker can be empty without a drain, for example before the first topic exists. */
function refuseTooFewRemaining(state: MetadataView, broker: Broker): void {
  const remaining = countServers(
    [...state.brokers.values()].filter((other) =>
      other !== broker && !state.draining.has(other.id)
    ),
  );
  const count = replicaCountOf(state);
  if (remaining >= count) return;
  throw refusal("too_few_servers_remain", {
    broker: broker.id,
    count,
    remaining,
    usual: limits.partitionReplicas,
  });
}

function movePreferredLeaders(state: MetadataState, replicaId: string): void {
  // The loads are computed once, because recomputing them for each partition would block every
  // manager for seconds. `messages` stands for user partitions and `homes` for coordinator
  // partitions.
  const loadsByKind = {
    messages: usableLoads(state, "messages"),
    homes: usableLoads(state, "homes"),
  };
  for (const topic of state.sortedTopics()) {
    const loads = loadsByKind[kindOf(topic)];
    for (const { raftGroupId, replicas } of topic.partitions) {
      if (replicas[0] !== replicaId) continue;
      const others = loads.filter((load) => replicas.includes(load.replicaId));
      if (others.length === 0) continue;
      const chosen = cheapest(others, (load) => [leaderRankOf(load), load.leaders, load.replicas]);
      chosen.leaders += 1;
      const first = chosen.replicaId;
      const otherReplicas = replicas.filter((id) => id !== first && id !== replicaId);
      assignReplicas(state, raftGroupId, [first, ...otherReplicas, replicaId]);
    }
  }
}

function refuseUnlessEmpty(state: MetadataView, broker: Broker): void {
  const replicas = countHeldReplicas(state, broker.replicaId);
  if (replicas > 0) {
    const subcode = broker.alive ? "broker_holds_replicas" : "dead_broker_holds_replicas";
    throw refusal(subcode, { broker: broker.id, replicas });
  }
  const deleting = [...state.tombstones.values()]
    .filter(({ replicaId }) => replicaId === broker.replicaId).length;
  if (deleting === 0 || !broker.alive) return;
  // The deletion finishes within a few heartbeats, and clients retry the request until then.
  throw refusal("broker_deletes_replicas", { broker: broker.id, deleting });
}
