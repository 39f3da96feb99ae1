/**
 * MACHINE. The parts of a metadata snapshot. Each is canonical: equal states give equal bytes,
 * whatever the order in which they came about.
 *
 * Each subject has a versioned section, so a new one changes no stored byte of the others. Unknown
 * ones are refused, since guessing would make replicas differ.
 */

import * as t from "../../base/codec.ts";
import { limits } from "../../base/limits.ts";
import type { Packable } from "../../base/msgpack.ts";
import { keptMoment } from "../protocol/history.ts";
import { nodeNumber } from "../protocol/mod.ts";
import { auditEntry, userRecord } from "../protocol/users.ts";
import { groupCodec, kafkaGroupCodec, undatedGroupCodec } from "./group_records.ts";
import { topicOptions as optionsCodec } from "../protocol/topic_options.ts";
import { registrationCodec } from "./registration_records.ts";
import { type StoredRequest, storedRequest } from "./requests.ts";
import { ownCopy } from "./users.ts";
import {
  brokerCodec,
  type MetadataState,
  recoveryCodec,
  sortedValues,
  tombstoneCodec,
  topicCodec,
} from "./state.ts";

/** Values of which it is known how many there are; each is made when it is taken. */
export interface Items extends Iterable<Packable> {
  readonly length: number;
}

/** Records as they are now, encoded when they are taken: those of large clusters take a second. */
class Encoded<T> implements Items {
  /** `records`: a list of its own, which does not change any more. */
  constructor(private readonly codec: t.Codec<T>, private readonly records: readonly T[]) {}

  get length(): number {
    return this.records.length;
  }

  *[Symbol.iterator](): Generator<Packable, void, void> {
    for (const record of this.records) yield this.codec.encode(record);
  }
}

export interface Section {
  readonly name: string;
  /** Of the section's own format, from 1. */
  readonly version: number;
  /** The oldest version that can be read; `version` where it is left out. */
  readonly oldestVersion?: number;
  /** It is left out while it is empty: earlier versions do not know it. */
  readonly isOptional?: true;
  /** Shows the state as it is now, whatever is applied before all items are taken. */
  save(state: MetadataState): Items;
  /** Adds what was saved to a state in which this section is still empty. */
  load(state: MetadataState, saved: Packable, version: number): void;
}

const clusterCodec = t.record({
  clusterId: t.label,
  version: t.whole,
  placementVersion: t.whole,
  fewestCopies: t.since(2, t.whole, limits.partitionReplicas),
});

const cluster: Section = {
  name: "cluster",
  version: 1,
  save: (state) => clusterCodec.encode(state) as readonly Packable[],
  load: (state, saved) => Object.assign(state, clusterCodec.decode(saved, "cluster section")),
};

const counters = valueSection("counters", t.name, t.whole, (state) => state.counters);

const brokers = listSection(
  "brokers",
  brokerCodec,
  (state) => state.sortedBrokers(),
  (state, broker) => state.setBroker(broker),
);

/** Version 2: partitions say which replicas have begun, and which are quarantined. */
const topics: Section = {
  ...listSection(
    "topics",
    topicCodec,
    (state) => state.sortedTopics(),
    (state, topic) => state.setTopic(topic),
  ),
  version: 2,
  oldestVersion: 1,
};

const topicOptions: Section = {
  ...valueSection("topic_options", t.name, optionsCodec, (state) => state.topicOptions),
  isOptional: true,
};

const tombstones = listSection(
  "tombstones",
  tombstoneCodec,
  (state) => sortedValues(state.tombstones),
  (state, tombstone) => state.setTombstone(tombstone),
);

/** As they were stored before they were forgotten by age. */
const undatedRequests = t.list(
  t.record<Omit<StoredRequest, "timeMs">>({
    requestId: t.text,
    command: t.token,
    answer: t.binary,
  }),
);

const requests: Section = {
  name: "requests",
  version: 2,
  oldestVersion: 1,
  save: (state) => new Encoded(storedRequest, state.requests.stored()),
  load(state, saved, version) {
    const loaded = version === 1
      ? undatedRequests.decode(saved, "requests section").map((one) => ({ ...one, timeMs: 0 }))
      : t.list(storedRequest).decode(saved, "requests section");
    state.requests.load(loaded);
  },
};

const producers = recordSection("producers", registrationCodec, "id", (state) => state.producers);
const consumers = recordSection("consumers", registrationCodec, "id", (state) => state.consumers);

const groupList = t.list(groupCodec);
const undatedGroupList = t.list(undatedGroupCodec);

const groups: Section = {
  name: "groups",
  version: 2,
  oldestVersion: 1,
  save: (state) => new Encoded(groupCodec, sortedValues(state.groups)),
  load(state, saved, version) {
    const loaded = version === 1
      ? undatedGroupList.decode(saved, "groups section").map((group) => ({ ...group, born: 0 }))
      : groupList.decode(saved, "groups section");
    for (const group of loaded) state.groups.set(group.name, group);
  },
};

const kafkaGroups = recordSection(
  "kafka_groups",
  kafkaGroupCodec,
  "name",
  (state) => state.kafkaGroups,
);

const draining = setSection("draining", (state) => state.draining);
const removed = setSection("removed", (state) => state.removed);
const pinned = setSection("pinned", (state) => state.pinned);

const recoveries = recordSection(
  "recoveries",
  recoveryCodec,
  "groupId",
  (state) => state.recoveries,
);
const silences = valueSection("silences", t.token, t.whole, (state) => state.silences);
const nodeNumbers = recordSection("node_numbers", nodeNumber, "id", (state) => state.nodeNumbers);

const users = listSection(
  "users",
  userRecord,
  (state) => sortedValues(state.users),
  (state, user) => state.users.set(user.name, ownCopy(user)),
);

const audit = listSection(
  "audit",
  auditEntry,
  (state) => [...state.audit],
  (state, entry) => state.audit.push(entry),
);

const history: Section = {
  ...listSection(
    "history",
    keptMoment,
    (state) => state.history.list,
    (state, moment) => state.history.add(moment),
  ),
  isOptional: true,
};

/** Of a map whose records hold their keys. One that was replaced may be at another place in it. */
function recordSection<Item, Field extends keyof Item>(
  sectionName: string,
  codec: t.Codec<Item>,
  key: Field,
  mapOf: (state: MetadataState) => Map<Item[Field], Item>,
): Section {
  return listSection(
    sectionName,
    codec,
    (state) => [...mapOf(state).values()].sort((left, right) => left[key] < right[key] ? -1 : 1),
    (state, item) => mapOf(state).set(item[key], item),
  );
}

/** Of a map from names to values, as pairs. */
function valueSection<Value>(
  sectionName: string,
  key: t.Codec<string>,
  value: t.Codec<Value>,
  mapOf: (state: MetadataState) => Map<string, Value>,
): Section {
  return listSection(
    sectionName,
    t.record<{ key: string; value: Value }>({ key, value }),
    (state) =>
      [...mapOf(state).keys()].sort().map((key) => ({ key, value: mapOf(state).get(key)! })),
    (state, { key, value }) => mapOf(state).set(key, value),
  );
}

function setSection(
  sectionName: string,
  setOf: (state: MetadataState) => Set<string>,
): Section {
  return listSection(
    sectionName,
    t.token,
    (state) => [...setOf(state)].sort(),
    (state, item) => setOf(state).add(item),
  );
}

function listSection<T>(
  sectionName: string,
  codec: t.Codec<T>,
  all: (state: MetadataState) => readonly T[],
  add: (state: MetadataState, item: T) => unknown,
): Section {
  const items = t.list(codec);
  return {
    name: sectionName,
    version: 1,
    save: (state) => new Encoded(codec, all(state)),
    load(state, saved) {
      for (const item of items.decode(saved, `${sectionName} section`)) add(state, item);
    },
  };
}

/** All sections, in the order in which they are written. */
export const sections: readonly Section[] = [
  cluster,
  counters,
  brokers,
  topics,
  tombstones,
  requests,
  producers,
  consumers,
  groups,
  kafkaGroups,
  draining,
  removed,
  pinned,
  recoveries,
  silences,
  nodeNumbers,
  users,
  audit,
  topicOptions,
  history,
];
