/** MACHINE. Settings of topics beside retention; see `../protocol/topic_options.ts`. */

import { TrilogError } from "../../base/errors.ts";
import { limits } from "../../base/limits.ts";
import {
  configureTopicMethod,
  createConfiguredTopicMethod,
  type TopicOption,
} from "../protocol/topic_options.ts";
import { change } from "./command.ts";
import { type MetadataState, type MetadataView, sortedValues } from "./state.ts";
import { alterTopic, createTopic } from "./topics.ts";

export const createConfiguredTopic = change({
  name: "topics.create_configured",
  since: 2,
  audit: (fields, state) => createTopic.audit?.(fields, state) ?? null,
  fields: createConfiguredTopicMethod.fields,
  apply(state, { options, ...fields }, context) {
    const { name } = fields;
    const lasting = state.topicOptions.get(name) ?? [];
    refuseTooMany(`create topic ${name}`, options);
    createTopic.apply(state, fields, context);
    setOptions(state, name, [...lasting, ...options]);
  },
});

export const configureTopic = change({
  name: "topics.configure",
  since: 2,
  audit: (fields, state) => alterTopic.audit?.({ ...fields, partitions: null }, state) ?? null,
  fields: configureTopicMethod.fields,
  apply(state, { options, ...fields }, context) {
    const { name } = fields;
    const changed = new Set(options.map((option) => option.name));
    const kept = state.topicOptions.get(name)?.filter((option) => !changed.has(option.name)) ?? [];
    const given = options.flatMap(({ name, value }) => value === null ? [] : [{ name, value }]);
    refuseTooMany(`alter topic ${name}`, [...kept, ...given]);
    alterTopic.apply(state, { ...fields, partitions: null }, context);
    setOptions(state, name, [...kept, ...given]);
  },
});

function refuseTooMany(act: string, options: readonly TopicOption[]): void {
  const { topicOptions, optionCharacters } = limits;
  const isOneTooLong = options.some(({ value }) => value.length > optionCharacters);
  if (options.length <= topicOptions && !isOneTooLong) return;
  const most = `${topicOptions} settings of ${optionCharacters} characters`;
  throw new TrilogError("invalid_argument", `Cannot ${act}: a topic has at most ${most}`);
}

/** The last one of a name counts. */
function setOptions(state: MetadataState, topic: string, options: readonly TopicOption[]): void {
  const sorted = sortedValues(new Map(options.map((option) => [option.name, option])));
  if (sorted.length === 0) state.topicOptions.delete(topic);
  else state.topicOptions.set(topic, sorted);
}

/** How long a topic that was deleted is not made again because a client looks at it. */
const DELETED_MS = 10 * 60_000;

/** Topics without a name any more, which clients may still ask for; `nowMs`: a stamp. */
export function deletedTopics(
  { deletedTopics, topics }: MetadataView,
  nowMs: number,
): { readonly topic: string; readonly agoMs: number }[] {
  return [...deletedTopics]
    .map(([topic, timeMs]) => ({ topic, agoMs: Math.max(0, nowMs - timeMs) }))
    .filter(({ topic, agoMs }) => agoMs < DELETED_MS && !topics.has(topic));
}
