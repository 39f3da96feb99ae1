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
import { nodeNumber, restoredTopic } from "../protocol/mod.ts";
import { auditEntry, userRecord } from "../protocol/users.ts";
import { groupCodec, kafkaGroupCodec, undatedGroupCodec } from "./group_records.ts";
import { topicOptions } from "../protocol/topic_options.ts";
import { storedRequest } from "./requests.ts";
import { ownCopy } from "./users.ts";
import {
  brokerCodec,
  type MetadataState,
  recoveryCodec,
  registrationCodec,
  sortedValues,
  stagedUserCodec,
  tombstoneCodec,
  topicCodec,
} from "./state.ts";

/** Values of which it is known how many there are; each is made when it is taken. */
export interface Items extends Iterable<Packable> {
  readonly length: number;
}

export interface Section {
  readonly name: string;
  /** Of the section's own format, from 1; all earlier ones can be read. */
  readonly version: number;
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

/** As they were stored before they were forgotten by age. */
const undatedRequests = t.list(t.grown(storedRequest, { fields: 3, added: [0] }));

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
    // Partitions did not say which replicas have begun, and which are quarantined.
    first: t.list(topicCodec).decode,
  }),
  listSection("tombstones", tombstoneCodec, {
    all: (state) => sortedValues(state.tombstones),
    add: (state, tombstone) => state.setTombstone(tombstone),
  }),
  listSection("requests", storedRequest, {
    all: (state) => state.requests.stored(),
    add: (state, request) => state.requests.load([request]),
    first: undatedRequests.decode,
  }),
  recordSection("producers", registrationCodec, "id", (state) => state.producers),
  recordSection("consumers", registrationCodec, "id", (state) => state.consumers),
  listSection("groups", groupCodec, {
    all: (state) => sortedValues(state.groups),
    add: (state, group) => state.groups.set(group.name, group),
    first: (saved, thing) =>
      t.list(undatedGroupCodec).decode(saved, thing).map((group) => ({ ...group, born: 0 })),
  }),
  recordSection("kafka_groups", kafkaGroupCodec, "name", (state) => state.kafkaGroups),
  setSection("draining", (state) => state.draining),
  setSection("removed", (state) => state.removed),
  setSection("pinned", (state) => state.pinned),
  recordSection("recoveries", recoveryCodec, "groupId", (state) => state.recoveries),
  valueSection("silences", t.token, t.whole, (state) => state.silences),
  recordSection("node_numbers", nodeNumber, "id", (state) => state.nodeNumbers),
  listSection("users", userRecord, {
    all: (state) => sortedValues(state.users),
    add: (state, user) => state.users.set(user.name, ownCopy(user)),
  }),
  listSection("audit", auditEntry, {
    all: (state) => state.audit,
    add: (state, entry) => state.audit.push(entry),
  }),
  optional(valueSection("topic_options", t.name, topicOptions, (state) => state.topicOptions)),
  optional(recordSection("restores", restoredTopic, "topic", (state) => state.restoredTopics)),
  optional(listSection("staged_users", stagedUserCodec, {
    all: (state) => sortedValues(state.stagedUsers),
    add: (state, one) => state.stagedUsers.set(one.key, { ...one, user: ownCopy(one.user) }),
  })),
  optional(listSection("history", keptMoment, {
    all: (state) => state.history.list,
    add: (state, moment) => state.history.add(moment),
  })),
];

function optional(section: Section): Section {
  return { ...section, isOptional: true };
}

/** Of a map whose records hold their keys. One that was replaced may be at another place in it. */
function recordSection<Item, Field extends keyof Item>(
  name: string,
  codec: t.Codec<Item>,
  key: Field,
  mapOf: (state: MetadataState) => Map<Item[Field], Item>,
): Section {
  return listSection(name, codec, {
    all: (state) => [...mapOf(state).values()].sort((one, other) => one[key] < other[key] ? -1 : 1),
    add: (state, item) => mapOf(state).set(item[key], item),
  });
}

/** Of a map from names to values, as pairs. */
function valueSection<Value>(
  name: string,
  key: t.Codec<string>,
  value: t.Codec<Value>,
  mapOf: (state: MetadataState) => Map<string, Value>,
): Section {
  return listSection(name, t.record<{ key: string; value: Value }>({ key, value }), {
    all: (state) =>
      [...mapOf(state).keys()].sort().map((key) => ({ key, value: mapOf(state).get(key)! })),
    add: (state, { key, value }) => mapOf(state).set(key, value),
  });
}

function setSection(name: string, setOf: (state: MetadataState) => Set<string>): Section {
  return listSection(name, t.token, {
    all: (state) => [...setOf(state)].sort(),
    add: (state, item) => setOf(state).add(item),
  });
}

interface Listing<T> {
  /** The records must never change. */
  all(state: MetadataState): Iterable<T>;
  add(state: MetadataState, item: T): unknown;
  /** For a section of version 2: reads version 1. */
  readonly first?: (saved: Packable, thing: string) => readonly T[];
}

function listSection<T>(name: string, codec: t.Codec<T>, { all, add, first }: Listing<T>): Section {
  return {
    name,
    version: first === undefined ? 1 : 2,
    save(state) {
      // A copy: commands are applied while a checkpoint is written.
      const records = [...all(state)];
      // Each is encoded when it is taken: those of large clusters take a second.
      const encoded = () => records.values().map((record) => codec.encode(record));
      return { length: records.length, [Symbol.iterator]: encoded };
    },
    load(state, saved, version) {
      const decode = version === 1 && first !== undefined ? first : t.list(codec).decode;
      for (const item of decode(saved, `${name} section`)) add(state, item);
    },
  };
}
