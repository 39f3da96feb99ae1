/**
 * MACHINE. This module lists the sections of a metadata snapshot. The encoding is canonical, so
 * equal states give equal bytes regardless of the order of the changes that produced them.
 *
 * Each subject has its own versioned section, so adding a subject does not change the stored form
 * of the others. Unknown sections are refused, because ignoring them would make replicas diverge.
 */

import * as t from "../../base/encoding/codec.ts";
import { DEFAULT_RETENTION_LEVEL, MIN_REPLICAS_LEVEL } from "../../base/stored_levels.ts";
import { limits } from "../../base/limits.ts";
import type { Packable } from "../../base/encoding/msgpack.ts";
import { historySample } from "../../protocol/cluster/history.ts";
import { nodeNumber, restoredTopic } from "../../protocol/mod.ts";
import { storedAuditEntry, userRecord } from "../../protocol/users.ts";
import {
  decodeVersion1Requests,
  decodeVersion1Topics,
  levelOneGroupSections,
} from "./migrations/snapshot_sections.ts";
import { topicOrigin } from "../../protocol/backups/restore_origins.ts";
import { topicOptions } from "../../protocol/topics/topic_options.ts";
import { storedRequest } from "./requests.ts";
import {
  listSection,
  optional,
  recordSection,
  type Section,
  setSection,
  valueSection,
} from "./section_builders.ts";
import { detachedUser } from "./users.ts";
import {
  backupRoutineCodec,
  brokerCodec,
  overloadCodec,
  probationCodec,
  recoveryCodec,
  registrationCodec,
  sortedValues,
  stagedUserCodec,
  tombstoneCodec,
  topicCodec,
} from "./state.ts";
import { storedRefusal } from "./stored_refusals.ts";

const clusterCodec = t.record({
  clusterId: t.label,
  version: t.whole,
  placementVersion: t.whole,
  minReplicas: t.since(MIN_REPLICAS_LEVEL, t.whole, limits.partitionReplicas),
  defaultRetentionMs: t.since(DEFAULT_RETENTION_LEVEL, t.whole, 0),
});

/** All sections, in the order in which they are written. */
export const sections: readonly Section[] = [
  {
    name: "cluster",
    version: 1,
    save: (state) => clusterCodec.encode(state) as readonly Packable[],
    load: (state, saved) => Object.assign(state, clusterCodec.decode(saved, "cluster section")),
  },
  valueSection("counters", t.name, t.whole, (state) => state.counters),
  listSection("brokers", brokerCodec, {
    all: (state) => state.sortedBrokers(),
    add: (state, broker) => state.setBroker(broker),
  }),
  listSection("topics", topicCodec, {
    all: (state) => state.sortedTopics(),
    add: (state, topic) => state.setTopic(topic),
    decodeVersion1: decodeVersion1Topics,
  }),
  listSection("tombstones", tombstoneCodec, {
    all: (state) => sortedValues(state.tombstones),
    add: (state, tombstone) => state.setTombstone(tombstone),
  }),
  listSection("requests", storedRequest, {
    all: (state) => state.requests.stored(),
    add: (state, request) => state.requests.load([request]),
    decodeVersion1: decodeVersion1Requests,
  }),
  recordSection("producers", registrationCodec, "id", (state) => state.producers),
  recordSection("consumers", registrationCodec, "id", (state) => state.consumers),
  ...levelOneGroupSections,
  setSection("draining", (state) => state.draining),
  setSection("removed", (state) => state.removed),
  setSection("pinned", (state) => state.pinned),
  recordSection("recoveries", recoveryCodec, "raftGroupId", (state) => state.recoveries),
  valueSection("silences", t.token, t.whole, (state) => state.silences),
  recordSection("node_numbers", nodeNumber, "id", (state) => state.nodeNumbers),
  listSection("users", userRecord, {
    all: (state) => sortedValues(state.users),
    add: (state, user) => state.users.set(user.name, detachedUser(user)),
  }),
  listSection("audit", storedAuditEntry, {
    all: (state) => state.audit,
    add: (state, entry) => state.audit.push(entry),
  }),
  optional(valueSection("topic_options", t.name, topicOptions, (state) => state.topicOptions)),
  optional(recordSection("restores", restoredTopic, "topic", (state) => state.restoredTopics)),
  optional(listSection("staged_users", stagedUserCodec, {
    all: (state) => sortedValues(state.stagedUsers),
    add: (state, staged) =>
      state.stagedUsers.set(staged.key, { ...staged, user: detachedUser(staged.user) }),
  })),
  optional(listSection("backup_routine", backupRoutineCodec, {
    all: ({ backupRoutine }) => backupRoutine === null ? [] : [backupRoutine],
    add: (state, routine) => state.backupRoutine = routine,
  })),
  optional(listSection("restored_from", t.token, {
    all: ({ restoredFrom }) => restoredFrom === null ? [] : [restoredFrom],
    add: (state, clusterId) => state.restoredFrom = clusterId,
  })),
  optional(recordSection("topic_origins", topicOrigin, "topic", (state) => state.topicOrigins)),
  optional(listSection("offset_range", t.whole, {
    all: ({ offsetRange }) => offsetRange === 0 ? [] : [offsetRange],
    add: (state, range) => state.offsetRange = range,
  })),
  optional(valueSection("first_offsets", t.token, t.whole, (state) => state.firstOffsets)),
  optional(listSection("replaced_cluster", t.flag, {
    all: ({ hasReplacedCluster }) => hasReplacedCluster ? [true] : [],
    add: (state, hasReplaced) => state.hasReplacedCluster = hasReplaced,
  })),
  optional(listSection("closed", t.flag, {
    all: ({ isClosed }) => isClosed ? [true] : [],
    add: (state, isClosed) => state.isClosed = isClosed,
  })),
  optional(listSection("replica_count", t.whole, {
    all: ({ chosenReplicas }) => chosenReplicas === null ? [] : [chosenReplicas],
    add: (state, count) => state.chosenReplicas = count,
  })),
  optional(listSection("history", historySample, {
    all: (state) => state.history.list,
    add: (state, sample) => state.history.add(sample),
  })),
  optional(listSection("majority", t.whole, {
    all: ({ history: { majorityMs } }) => majorityMs === null ? [] : [majorityMs],
    add: (state, majorityMs) => state.history.majorityMs = majorityMs,
  })),
  optional(listSection("refusals", storedRefusal, {
    all: (state) => state.refusals.stored(),
    add: (state, refusal) => state.refusals.add(refusal),
  })),
  optional(listSection("leader_rack", t.label, {
    all: ({ leaderRack }) => leaderRack === null ? [] : [leaderRack],
    add: (state, rack) => state.leaderRack = rack,
  })),
  optional(recordSection("probations", probationCodec, "broker", (state) => state.probations)),
  optional(listSection("following_off", t.flag, {
    all: ({ isFollowingOff }) => isFollowingOff ? [true] : [],
    add: (state, isOff) => state.isFollowingOff = isOff,
  })),
  optional(valueSection("near_racks", t.token, t.label, (state) => state.nearRacks)),
  optional(recordSection("overloads", overloadCodec, "rack", (state) => state.overloads)),
];
