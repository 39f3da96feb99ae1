/**
 * MACHINE. This module defines the commands that set the options of topics other than retention;
 * see `../../protocol/topics/topic_options.ts`.
 */

import type { Decoded } from "../../base/encoding/codec.ts";
import { TOPIC_OPTIONS_LEVEL } from "../../base/stored_levels.ts";
import { limits } from "../../base/limits.ts";
import type { ApplyContext } from "../../consensus/multiraft/state_machine.ts";
import {
  configureTopicMethod,
  createConfiguredTopicMethod,
  optionsChecksum,
  type TopicOption,
} from "../../protocol/topics/topic_options.ts";
import { change } from "./command.ts";
import { type MetadataState, type MetadataView, sortedValues } from "./state.ts";
import { alterTopic, createTopic, insertTopic } from "./topics.ts";
import { setFirstOffsets } from "./first_offsets.ts";
import { refusal } from "../../base/refusals/refusal.ts";
import type { Action } from "../../base/refusals/actions.ts";

export const createConfiguredTopic = change({
  name: "topics.create_configured",
  since: TOPIC_OPTIONS_LEVEL,
  audit: (fields, state) => createTopic.audit?.(fields, state) ?? null,
  fields: createConfiguredTopicMethod.fields,
  conclusive: createConfiguredTopicMethod.conclusive,
  apply(state, fields, context) {
    addTopic(state, fields, context);
    setFirstOffsets(state, fields.name, 0);
  },
});

/** Creates a topic whose partitions begin at offset 0. */
export function addTopic(
  state: MetadataState,
  { options, ...fields }: Decoded<typeof createConfiguredTopicMethod.fields>,
  context: ApplyContext,
): void {
  const { name } = fields;
  const retainedOptions = state.topicOptions.get(name) ?? [];
  refuseTooMany({ action: "create_topic", subject: name }, options);
  insertTopic(state, fields, context, options);
  setOptions(state, name, [...retainedOptions, ...options]);
}

const SAME_PARTITIONS = { partitions: null, movesIds: false };

export const configureTopic = change({
  name: "topics.configure",
  since: TOPIC_OPTIONS_LEVEL,
  audit: (fields, state) => alterTopic.audit?.({ ...fields, ...SAME_PARTITIONS }, state) ?? null,
  fields: configureTopicMethod.fields,
  apply(state, { options, ifChecksum, ...fields }, context) {
    const { name } = fields;
    const current = state.topicOptions.get(name) ?? [];
    const isCurrent = ifChecksum === null || ifChecksum === optionsChecksum(current) ||
      ifChecksum === optionsChecksum(current, state.topics.get(name)?.settings);
    if (!isCurrent) {
      throw refusal("options_changed", { topic: name });
    }
    const changed = new Set(options.map((option) => option.name));
    const unchanged = current.filter((option) => !changed.has(option.name));
    const updated = options.flatMap(({ name, value }) => value === null ? [] : [{ name, value }]);
    refuseTooMany({ action: "alter_topic", subject: name }, [...unchanged, ...updated]);
    alterTopic.apply(state, { ...fields, ...SAME_PARTITIONS }, context);
    setOptions(state, name, [...unchanged, ...updated]);
  },
});

function refuseTooMany(action: Action, options: readonly TopicOption[]): void {
  const { topicOptions, optionCharacters } = limits;
  const isOneTooLong = options.some(({ value }) => value.length > optionCharacters);
  if (options.length <= topicOptions && !isOneTooLong) return;
  throw refusal("too_many_options", { ...action, max: topicOptions, characters: optionCharacters });
}

/** Replaces the options of a topic. If a name occurs more than once, its last value is used. */
function setOptions(state: MetadataState, topic: string, options: readonly TopicOption[]): void {
  const sorted = sortedValues(new Map(options.map((option) => [option.name, option])));
  if (sorted.length === 0) state.topicOptions.delete(topic);
  else state.topicOptions.set(topic, sorted);
}

/**
 * The time for which a deleted topic is not automatically created again when a client requests it.
 */
const AUTO_CREATE_DELAY_MS = 10 * 60_000;

/**
 * Returns the recently deleted topics that have not been created again. `nowMs` is a log timestamp.
 */
export function deletedTopics(
  { deletedTopics, topics }: MetadataView,
  nowMs: number,
): { readonly topic: string; readonly agoMs: number }[] {
  return [...deletedTopics]
    .map(([topic, timeMs]) => ({ topic, agoMs: Math.max(0, nowMs - timeMs) }))
    .filter(({ topic, agoMs }) => agoMs < AUTO_CREATE_DELAY_MS && !topics.has(topic));
}

/** Returns the log timestamp from which no deletion so far keeps a topic from being created. */
export function deletionsLapseAtMs({ deletedTopics, topics }: MetadataView): number {
  const times = [...deletedTopics].filter(([topic]) => !topics.has(topic)).map(([, atMs]) => atMs);
  return Math.max(...times) + AUTO_CREATE_DELAY_MS;
}
