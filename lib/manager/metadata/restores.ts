/**
 * MACHINE. This module defines the commands of a resumable restore from a backup. The restore
 * creates its topics closed, which hides them from producers and consumers, and stages its users,
 * which stores them without activating them. One log entry then opens the topics and adds the
 * users. Each command is idempotent.
 */

import {
  CLOSED_CLUSTERS_LEVEL,
  RESTORE_ORIGINS_LEVEL,
  RESUMABLE_RESTORES_LEVEL,
} from "../../base/stored_levels.ts";
import { limits } from "../../base/limits.ts";
import {
  createClosedTopicMethod,
  endRestoreMethod,
  openRestoreMethod,
  type RestoredTopic,
  stageUsersMethod,
} from "../../protocol/backups/backups.ts";
import { recordOriginMethod } from "../../protocol/backups/restore_origins.ts";
import { change } from "./command.ts";
import { type MetadataState, type MetadataView, sortedValues } from "./state.ts";
import { skipRegistrations } from "./registrations.ts";
import { addTopic } from "./topic_options.ts";
import { deleteTopic } from "./topics.ts";
import { detachedUser, isClusterAdmin, USERS } from "./users.ts";
import { LAST_RANGE } from "../../protocol/topics/epoch_offsets.ts";
import { openClusterMethod } from "../../protocol/backups/closed_cluster.ts";
import { refusal } from "../../base/refusals/refusal.ts";

export const createClosedTopic = change({
  name: "restores.create_topic",
  since: RESUMABLE_RESTORES_LEVEL,
  fields: createClosedTopicMethod.request,
  audit: ({ name, partitions }) => `restore topic ${name}, partitions: ${partitions}`,
  apply(state, { restoreId, ...topic }, context) {
    if (state.restoredTopics.get(topic.name)?.restoreId === restoreId) return;
    addTopic(state, topic, context);
    state.restoredTopics.set(topic.name, { topic: topic.name, restoreId, isOpen: false });
  },
});

export const recordOrigin = change({
  name: "restores.record_origin",
  since: RESTORE_ORIGINS_LEVEL,
  fields: recordOriginMethod.request,
  apply(state, { restoreId, origin }) {
    // A delayed command must not describe a later topic with the same name.
    const restored = state.restoredTopics.get(origin.topic);
    if (restored?.restoreId !== restoreId || restored.isOpen) return;
    if (origin.partitions.length > state.topics.get(origin.topic)!.partitions.length) {
      throw refusal("origin_too_large", { topic: origin.topic });
    }
    state.topicOrigins.set(origin.topic, origin);
  },
});

export const stageUsers = change({
  name: "restores.stage_users",
  since: RESUMABLE_RESTORES_LEVEL,
  fields: stageUsersMethod.request,
  apply(state, { restoreId, users }) {
    const staged = users.map((user) => ({ key: `${restoreId} ${user.name}`, restoreId, user }));
    const added = staged.filter(({ key }) => !state.stagedUsers.has(key));
    if (state.stagedUsers.size + added.length > limits.users) {
      throw refusal("too_many_staged_users", { max: limits.users });
    }
    for (const { key, user } of added) {
      state.stagedUsers.set(key, { key, restoreId, user: detachedUser(user) });
    }
  },
});

export const openRestore = change({
  name: "restores.open",
  since: RESUMABLE_RESTORES_LEVEL,
  fields: openRestoreMethod.request,
  audit: ({ restoreId, topics, users }) =>
    `finish restore of ${restoreId}, topics: ${topics}, users: ${users}`,
  apply(state, fields, context) {
    const { restoreId, routine, offsetRange, restoredFrom, replacesCluster, ...expected } = fields;
    if (offsetRange > LAST_RANGE) throw refusal("restored_offsets_too_high");
    const topics = topicsOfRestore(state, restoreId);
    if (topics.some(({ isOpen }) => isOpen)) return;
    const staged = sortedValues(state.stagedUsers).filter((one) => one.restoreId === restoreId);
    if (topics.length !== expected.topics || staged.length !== expected.users) {
      throw refusal("restore_incomplete");
    }
    // Users that already exist keep their passwords and permissions.
    const added = staged.map(({ user }) => user).filter(({ name }) => !state.users.has(name));
    if (state.users.size + added.length > limits.users) {
      throw refusal("too_many_restored_users", { max: limits.users });
    }
    const hasAdmin = state.users.size > 0 ||
      added.some(({ grants }) => grants.some(isClusterAdmin));
    if (added.length > 0 && !hasAdmin) throw refusal("restore_lacks_admin");
    for (const topic of topics) state.restoredTopics.set(topic.topic, { ...topic, isOpen: true });
    for (const { topic } of topics) state.topicChanges.record(topic, state.version);
    for (const user of added) state.users.set(user.name, user);
    if (added.length > 0) state.nextNumber(USERS);
    state.offsetRange = Math.max(state.offsetRange, offsetRange);
    if (replacesCluster) state.hasReplacedCluster = true;
    skipRegistrations(state, context);
    state.isClosed = false;
    state.restoredFrom = restoredFrom ?? routine?.clusterId ?? state.restoredFrom;
    if (routine) {
      // The file is the last stored backup of what this cluster now holds.
      const { everyMs, takenAtMs: storedAtMs } = routine;
      state.backupRoutine ??= { everyMs, setUpAtMs: storedAtMs, begunAtMs: null, storedAtMs };
    }
    // A restore without topics keeps its staged users, so that a retry of this command still finds
    // the expected counts.
    if (topics.length > 0) dropStagedUsers(state, restoreId);
    state.touch(true);
  },
});

export const endRestore = change({
  name: "restores.end",
  since: RESUMABLE_RESTORES_LEVEL,
  fields: endRestoreMethod.request,
  audit: ({ restoreId }, state) =>
    topicsOfRestore(state, restoreId).some(({ isOpen }) => !isOpen)
      ? `abandon restore of ${restoreId}`
      : null,
  apply(state, { restoreId }, context) {
    for (const { topic, isOpen } of topicsOfRestore(state, restoreId)) {
      if (isOpen) state.restoredTopics.delete(topic);
      else deleteTopic.apply(state, { name: topic }, context);
    }
    dropStagedUsers(state, restoreId);
  },
});

export const openCluster = change({
  name: "cluster.open",
  since: CLOSED_CLUSTERS_LEVEL,
  fields: openClusterMethod.request,
  audit: (_, { isClosed }) => isClosed ? "open the cluster" : null,
  apply(state) {
    if (!state.isClosed) return;
    // Running applications would take it for a foreign cluster, and restarted ones could block the restore.
    if (state.restoredTopics.size > 0) {
      throw refusal("restore_unfinished");
    }
    state.isClosed = false;
    state.touch(true);
  },
});

export const restoreCommands = [
  createClosedTopic,
  recordOrigin,
  stageUsers,
  openRestore,
  endRestore,
  openCluster,
];

/**
 * Returns the topics of a restore, sorted by name so that all replicas change them in the same
 * order.
 */
function topicsOfRestore({ restoredTopics }: MetadataView, id: string): RestoredTopic[] {
  return sortedValues(restoredTopics).filter(({ restoreId }) => restoreId === id);
}

function dropStagedUsers({ stagedUsers }: MetadataState, id: string): void {
  for (const [key, { restoreId }] of stagedUsers) if (restoreId === id) stagedUsers.delete(key);
}

/** Returns whether a restore has begun or ended in this cluster. */
export function holdsRestoredBackup(state: MetadataView): boolean {
  const { restoredTopics, restoredFrom, topicOrigins, offsetRange } = state;
  return restoredTopics.size + topicOrigins.size + offsetRange > 0 || restoredFrom !== null;
}
