/**
 * PURE. This module holds the commands that store the registrations of HTTP producers and consumers
 * in the managers' state. A registration is a numeric id that belongs to one topic and is deleted
 * with it. Ids are never reused, so an old id cannot be mistaken for a new one.
 */

import * as t from "../../base/encoding/codec.ts";
import { TrilogError } from "../../base/errors.ts";
import { type HasFeatureLevel, levelOf, SKIPPED_REGISTRATIONS_LEVEL } from "../../base/levels.ts";
import { limits } from "../../base/limits.ts";
import type { RegistrationResponse } from "../../protocol/registrations/manager_methods.ts";
import { command } from "./command.ts";
import {
  registerFields,
  registerMethod,
  type RegistrationKind,
  retireConsumerMethod,
  unregisterMethod,
} from "../../protocol/registrations/manager_methods.ts";
import type { MetadataState, MetadataView, Registration, Topic } from "./state.ts";
import { createTopic } from "./topics.ts";
import { refusal } from "../../base/refusals/refusal.ts";
import type { Action } from "../../base/refusals/actions.ts";

const kind = t.word<RegistrationKind>("producer", "consumer");

const registration = t.record({
  ...registerFields,
  /**
   * Whether a producer may create a missing topic. The value is false if the topic existed when the
   * manager checked permissions, because the manager then did not check the permission to create
   * topics. This matters if the topic has been deleted since.
   */
  mayMakeTopic: t.flag,
});

/** Registers a producer or consumer. A producer may create a missing topic. */
export const register = command({
  name: "registrations.register",
  fields: t.extended(registration, { fields: 3, added: [true] }),
  answer: registerMethod.answer,
  audit: (fields, state) => createsTopic(fields, state) ? `create topic ${fields.topic}` : null,
  apply(state, fields, context) {
    const registered = registrationsOf(state, fields.kind);
    evictUnused(fields.kind, registered, context.timeMs);
    const { partition } = fields;
    if (fields.kind === "producer" && partition !== null) {
      throw refusal("producer_names_partition");
    }
    if (createsTopic(fields, state)) {
      const settings = { retentionBytes: 0, retentionMs: state.defaultRetentionMs };
      createTopic.apply(state, { name: fields.topic, partitions: 1, settings }, context);
    }
    const topic = existingTopic(
      state,
      { action: `register_${fields.kind}`, subject: null },
      fields.topic,
    );
    const partitions = topic.partitions.length;
    if (partition !== null && partition >= partitions) {
      throw refusal("registered_partition_missing", {
        kind: fields.kind,
        topic: topic.name,
        count: partitions,
        partition,
      });
    }
    const id = state.nextNumber(fields.kind);
    registered.set(id, {
      id,
      topic: topic.name,
      topicNumber: topic.number,
      partition,
      partitions,
      retired: false,
      usedAtMs: context.timeMs,
    });
    return { id, partitions };
  },
});

/** Each range of offsets has this many ids of either kind, more than a cluster ever registers. */
const IDS_PER_RANGE = 1_000_000_000;

/** Continues the ids in the cluster's range of offsets, because programs may hold lost ones. */
export function skipRegistrations(state: MetadataState, context: HasFeatureLevel): void {
  if (levelOf(context) < SKIPPED_REGISTRATIONS_LEVEL) return;
  const first = state.offsetRange * IDS_PER_RANGE;
  for (const kind of ["producer", "consumer"] as const) {
    if (first > (state.counters.get(kind) ?? 1)) state.counters.set(kind, first);
  }
}

function createsTopic(
  { kind, topic, mayMakeTopic }: t.Decoded<typeof registration>,
  { topics }: MetadataView,
): boolean {
  return kind === "producer" && mayMakeTopic && !topics.has(topic);
}

/** Records uses of registrations, which protects them from eviction. */
export const recordUses = command({
  name: "registrations.used",
  fields: t.record({ uses: t.list(t.record({ kind, id: t.whole })) }),
  answer: t.record<Record<never, never>>({}),
  apply(state, { uses }, { timeMs }) {
    for (const { kind, id } of uses) {
      const registered = registrationsOf(state, kind);
      const existing = registered.get(id);
      if (existing !== undefined) registered.set(id, { ...existing, usedAtMs: timeMs });
    }
    return {};
  },
});

/** Makes a consumer unusable while its offsets are being deleted. */
export const retireConsumer = command({
  name: "registrations.retire",
  fields: retireConsumerMethod.request,
  answer: retireConsumerMethod.answer,
  apply(state, { id }) {
    const consumer = state.consumers.get(id);
    if (consumer === undefined) throw unknownRegistration("delete", "consumer", id);
    state.consumers.set(id, { ...consumer, retired: true });
    return { topic: consumer.topic };
  },
});

export const unregister = command({
  name: "registrations.forget",
  fields: unregisterMethod.fields,
  answer: unregisterMethod.answer,
  apply(state, fields) {
    const registered = registrationsOf(state, fields.kind);
    const existing = registered.get(fields.id);
    if (existing === undefined) throw unknownRegistration("delete", fields.kind, fields.id);
    registered.delete(fields.id);
    return { topic: existing.topic };
  },
});

/**
 * Returns a registration for use with a topic. Throws if it is unknown, retired or belongs to
 * another topic.
 */
export function registrationView(
  state: MetadataView,
  kind: RegistrationKind,
  id: number,
  topicName: string,
): RegistrationResponse {
  const topic = existingTopic(state, { action: `use_${kind}`, subject: id }, topicName);
  const existing = (kind === "producer" ? state.producers : state.consumers).get(id);
  if (existing === undefined || existing.retired) throw unknownRegistration("use", kind, id);
  if (existing.topicNumber !== topic.number) {
    throw refusal("registered_for_other_topic", {
      kind,
      id,
      topic: topicName,
      registered: existing.topic,
    });
  }
  return {
    partition: existing.partition,
    registeredPartitions: existing.partitions,
    partitions: topic.partitions.length,
    firstGroupId: topic.partitions[0].raftGroupId,
  };
}

function registrationsOf(state: MetadataState, kind: RegistrationKind): Map<number, Registration> {
  return kind === "producer" ? state.producers : state.consumers;
}

function existingTopic(state: MetadataView, action: Action, name: string): Topic {
  const topic = state.topics.get(name);
  if (topic !== undefined) return topic;
  throw refusal("named_topic_missing", action);
}

/**
 * For each full table of registrations, the earliest log append time at which one of its
 * registrations can be evicted.
 */
const fullUntilMs = new WeakMap<ReadonlyMap<number, Registration>, number>();

/**
 * If the table is full, evicts the registrations that have not been used for a day. Throws if the
 * number of registrations is still at the limit.
 */
function evictUnused(
  kind: RegistrationKind,
  registered: Map<number, Registration>,
  timeMs: number,
): void {
  const limit = kind === "producer" ? limits.registeredProducers : limits.registeredConsumers;
  if (registered.size < limit) return;
  if (timeMs >= (fullUntilMs.get(registered) ?? 0)) {
    let oldestMs = timeMs;
    for (const { id, usedAtMs } of registered.values()) {
      if (timeMs - usedAtMs >= limits.registrationMemoryMs) registered.delete(id);
      else oldestMs = Math.min(oldestMs, usedAtMs);
    }
    fullUntilMs.set(registered, oldestMs + limits.registrationMemoryMs);
  }
  if (registered.size < limit) return;
  // A retry would not help, because an operator has to delete registrations.
  throw refusal("too_many_registrations", { kind, count: registered.size });
}

export function unknownRegistration(
  operation: "use" | "delete",
  kind: RegistrationKind,
  id: number,
): TrilogError {
  return refusal(`${kind}_unregistered`, { action: `${operation}_${kind}`, subject: id });
}
