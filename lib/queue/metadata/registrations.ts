/**
 * PURE. Producers and consumers of the HTTP API: numbers that belong to one topic. They go with
 * their topic, and a number is never given out again, so an old one cannot be taken for a new one.
 */

import * as t from "../../base/codec.ts";
import { TrilogError } from "../../base/errors.ts";
import { limits } from "../../base/limits.ts";
import type { RegistrationAnswer } from "../protocol/mod.ts";
import { command } from "./command.ts";
import {
  forgetMethod,
  registerFields,
  registerMethod,
  type RegistrationKind,
  retireConsumerMethod,
} from "../protocol/registrations.ts";
import type { MetadataState, MetadataView, Registration, Topic } from "./state.ts";
import { createTopic } from "./topics.ts";

const kind = t.word<RegistrationKind>("producer", "consumer");

const registration = t.record({
  ...registerFields,
  /**
   * Whether a producer makes the topic where there is none. False where the manager found one: the
   * right to make it was not asked for, and the topic may be deleted by now.
   */
  mayMakeTopic: t.flag,
});

/** Registers; a producer may make the topic where there is none of that name. */
export const register = command({
  name: "registrations.register",
  fields: t.grown(registration, { fields: 3, added: [true] }),
  answer: registerMethod.answer,
  audit: (fields, state) => makesTopic(fields, state) ? `create topic ${fields.topic}` : null,
  apply(state, fields, context) {
    const registered = registeredOf(state, fields.kind);
    makeRoom(fields.kind, registered, context.timeMs);
    const { partition } = fields;
    if (fields.kind === "producer" && partition !== null) {
      throw new TrilogError("invalid_argument", "Cannot register producer: it names a partition");
    }
    if (makesTopic(fields, state)) {
      const settings = { retentionBytes: 0, retentionMs: 0 };
      createTopic.apply(state, { name: fields.topic, partitions: 1, settings }, context);
    }
    const topic = existingTopic(state, `register ${fields.kind}`, fields.topic);
    const partitions = topic.partitions.length;
    if (partition !== null && partition >= partitions) {
      throw new TrilogError(
        "no_such_partition",
        `Cannot register ${fields.kind} of ${topic.name}: there are ${partitions} partitions and ` +
          `no partition ${partition}`,
      );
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

function makesTopic(
  { kind, topic, mayMakeTopic }: t.Decoded<typeof registration>,
  { topics }: MetadataView,
): boolean {
  return kind === "producer" && mayMakeTopic && !topics.has(topic);
}

/** Uses of registrations, which keep them from making room for others. */
export const noteUses = command({
  name: "registrations.used",
  fields: t.record({ uses: t.list(t.record({ kind, id: t.whole })) }),
  answer: t.record<Record<never, never>>({}),
  apply(state, { uses }, { timeMs }) {
    for (const { kind, id } of uses) {
      const registered = registeredOf(state, kind);
      const found = registered.get(id);
      if (found !== undefined) registered.set(id, { ...found, usedAtMs: timeMs });
    }
    return {};
  },
});

/** Makes a consumer unusable while its positions are being deleted. */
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

export const forget = command({
  name: "registrations.forget",
  fields: forgetMethod.fields,
  answer: forgetMethod.answer,
  apply(state, fields) {
    const registered = registeredOf(state, fields.kind);
    const found = registered.get(fields.id);
    if (found === undefined) throw unknownRegistration("delete", fields.kind, fields.id);
    registered.delete(fields.id);
    return { topic: found.topic };
  },
});

/** A registration as it is used for a topic; throws where it may not be. */
export function registrationView(
  state: MetadataView,
  kind: RegistrationKind,
  id: number,
  topicName: string,
): RegistrationAnswer {
  const topic = existingTopic(state, `use ${kind} ${id}`, topicName);
  const found = (kind === "producer" ? state.producers : state.consumers).get(id);
  if (found === undefined || found.retired) throw unknownRegistration("use", kind, id);
  if (found.topicNumber !== topic.number) {
    throw new TrilogError(
      "wrong_topic",
      `Cannot use ${kind} ${id} for topic ${topicName}: it is registered for ${found.topic}`,
    );
  }
  return {
    partition: found.partition,
    registeredPartitions: found.partitions,
    partitions: topic.partitions.length,
    firstGroupId: topic.partitions[0].groupId,
  };
}

function registeredOf(state: MetadataState, kind: RegistrationKind): Map<number, Registration> {
  return kind === "producer" ? state.producers : state.consumers;
}

function existingTopic(state: MetadataView, act: string, name: string): Topic {
  const topic = state.topics.get(name);
  if (topic !== undefined) return topic;
  throw new TrilogError("no_such_topic", `Cannot ${act}: there is no topic of that name`);
}

/** Stamps before which no registration of a full table is so old that it goes. */
const fullUntilMs = new WeakMap<ReadonlyMap<number, Registration>, number>();

/** In a full table, registrations that were not used for a day go. */
function makeRoom(
  kind: RegistrationKind,
  registered: Map<number, Registration>,
  timeMs: number,
): void {
  const most = kind === "producer" ? limits.registeredProducers : limits.registeredConsumers;
  if (registered.size < most) return;
  if (timeMs >= (fullUntilMs.get(registered) ?? 0)) {
    let oldestMs = timeMs;
    for (const { id, usedAtMs } of registered.values()) {
      if (timeMs - usedAtMs >= limits.registrationMemoryMs) registered.delete(id);
      else oldestMs = Math.min(oldestMs, usedAtMs);
    }
    fullUntilMs.set(registered, oldestMs + limits.registrationMemoryMs);
  }
  if (registered.size < most) return;
  // A repeat does not help: an operator has to delete some.
  const state = `there are ${registered.size} in use, which is the limit`;
  throw new TrilogError("overloaded", `Cannot register ${kind}: ${state}`, { retryable: false });
}

export function unknownRegistration(act: string, kind: RegistrationKind, id: number): TrilogError {
  return new TrilogError(`no_such_${kind}`, `Cannot ${act} ${kind} ${id}: it is not registered`);
}
