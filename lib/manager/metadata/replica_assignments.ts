/**
 * MACHINE. This module defines the commands that create partitions on brokers that the caller has
 * chosen. Automatic rebalancing leaves these partitions in place, like those that an operator has
 * moved.
 */

import { REPLICA_ASSIGNMENTS_LEVEL } from "../../base/stored_levels.ts";
import { isValidName } from "../../base/limits.ts";
import {
  addAssignedPartitionsMethod,
  createAssignedTopicMethod,
} from "../../protocol/cluster/replica_assignments.ts";
import { votersOf } from "../../protocol/cluster/voters.ts";
import { change } from "./command.ts";
import { completePlacements, countServers } from "./placement.ts";
import { replicationFactorOf } from "./replication_factor.ts";
import { type Broker, kindOf, type MetadataState, type MetadataView } from "./state.ts";
import { createConfiguredTopic } from "./topic_options.ts";
import { alterTopic, existingTopic, placementBrokers, refuseTooFewBrokers } from "./topics.ts";
import { refusal } from "../../base/refusals/refusal.ts";
import type { Action } from "../../base/refusals/actions.ts";

type Assignments = readonly (readonly string[])[];

export const createAssignedTopic = change({
  name: "topics.create_assigned",
  since: REPLICA_ASSIGNMENTS_LEVEL,
  audit: (fields, state) => createConfiguredTopic.audit?.(fields, state) ?? null,
  fields: createAssignedTopicMethod.fields,
  conclusive: createAssignedTopicMethod.conclusive,
  apply(state, { assignments, ...topic }, context) {
    const { name, partitions } = topic;
    // Programs that create a topic only if it is missing rely on `topic_exists`, so the assignments
    // of an existing topic are not checked.
    const placements = state.topics.has(name) || !isValidName(name) ? [] : placementsOf(
      state,
      { action: "create_topic", subject: name },
      name,
      partitions,
      assignments,
    );
    createConfiguredTopic.apply(state, topic, context);
    placeNewPartitions(state, name, placements);
  },
});

export const addAssignedPartitions = change({
  name: "topics.add_assigned",
  since: REPLICA_ASSIGNMENTS_LEVEL,
  audit: ({ name }) => `alter topic ${name}`,
  fields: addAssignedPartitionsMethod.fields,
  apply(state, { name, partitions, assignments }, context) {
    const added = partitions - existingTopic(state, "alter_topic", name).partitions.length;
    const placements = placementsOf(
      state,
      { action: "alter_topic", subject: name },
      name,
      added,
      assignments,
    );
    const growth = { name, partitions, retentionBytes: null, retentionMs: null, movesIds: false };
    alterTopic.apply(state, growth, context);
    placeNewPartitions(state, name, placements);
  },
});

/** Returns the replica ids for `count` new partitions, or throws if an assignment is invalid. */
function placementsOf(
  state: MetadataState,
  action: Action,
  name: string,
  count: number,
  assignments: Assignments,
): string[][] {
  if (assignments.length !== count) {
    throw refusal("assignments_miscounted", { ...action, given: assignments.length, count });
  }
  refuseTooFewBrokers(action, state);
  const assigned = assignments.map((names) => assignedReplicas(state, action, names));
  const brokers = placementBrokers(state, kindOf({ name }));
  const placements = completePlacements(brokers, assigned, replicationFactorOf(state));
  for (const voters of placements.map(votersOf)) {
    const dead = voters.map((id) => state.brokerOf(id)!).filter(({ alive }) => !alive);
    if (2 * dead.length < voters.length) continue;
    const names = dead.map(({ id }) => id).join(", ");
    throw refusal("assignment_lacks_majority", { ...action, brokers: names });
  }
  return placements;
}

function assignedReplicas(state: MetadataView, action: Action, names: readonly string[]): string[] {
  const max = replicationFactorOf(state);
  if (names.length === 0 || names.length > max) {
    throw refusal("invalid_assignment_size", { ...action, max, given: names.length });
  }
  const brokers = names.map((name) => usableBroker(state, action, name));
  if (countServers(brokers) === brokers.length) return brokers.map(({ replicaId }) => replicaId);
  throw refusal("assignment_shares_server", { ...action, brokers: names.join(", ") });
}

function usableBroker(state: MetadataView, action: Action, name: string): Broker {
  const broker = state.brokers.get(name);
  if (broker === undefined) {
    throw isValidName(name)
      ? refusal("assigned_broker_missing", { ...action, broker: name })
      : refusal("assigned_broker_invalid", action);
  }
  if (state.draining.has(name)) {
    throw refusal("assigned_broker_drained", { ...action, broker: name });
  }
  return broker;
}

/** Replaces the placement of the topic's last partitions, which the same command has created. */
function placeNewPartitions(state: MetadataState, name: string, placements: Assignments): void {
  const topic = state.topics.get(name)!;
  const first = topic.partitions.length - placements.length;
  const added = placements.map((replicas, index) => ({
    ...topic.partitions[first + index],
    replicas,
    initialMembers: votersOf(replicas),
    placed: replicas,
  }));
  state.setTopic({ ...topic, partitions: [...topic.partitions.slice(0, first), ...added] });
  for (const { raftGroupId } of added) state.pinned.add(raftGroupId);
}
