/**
 * PURE. Settings of topics beside retention, as Kafka's programs name them. The managers keep them as
 * texts; who serves a topic gives them their meaning. Answers that older servers and clients read do not
 * have them, so they have methods of their own.
 */

import * as t from "../../base/codec.ts";
import { consistency, createTopicMethod } from "./metadata.ts";
import { changed, commandMethod, readMethod } from "./method.ts";

const option = t.record({ name: t.token, value: t.text });
export type TopicOption = t.Decoded<typeof option>;

/** Sorted by name. */
export const topicOptions: t.Codec<readonly TopicOption[]> = t.list(option);

/**
 * `false`: no client makes the topic by using it. It outlives the topic, so that one that was deleted
 * does not return.
 */
export const AUTO_CREATE = "trilog.auto.create";

/** `true`: messages are kept until every group has finished them, and at least one has. */
export const UNTIL_DONE = "trilog.until.done";

export function isUntilDone(options: readonly TopicOption[]): boolean {
  return options.some(({ name, value }) => name === UNTIL_DONE && value === "true");
}

/** Whether an option stays when its topic is deleted. */
export function outlivesTopic({ name, value }: TopicOption): boolean {
  return name === AUTO_CREATE && value === "false";
}

export const topicOptionsMethod = readMethod("manager.topic_options", { consistency }, {
  /** Sorted by name; topics without any are left out. */
  topics: t.list(t.record({ topic: t.name, options: topicOptions })),
  /** Topics that were deleted in the last minutes and do not exist, with the time since then. */
  deleted: t.list(t.record({ topic: t.name, agoMs: t.whole })),
}, { since: 2, act: "read more of topics than their retention" });

/** As `createTopicMethod`, with options. */
export const createConfiguredTopicMethod = commandMethod(
  "manager.create_configured_topic",
  t.preceded({ options: topicOptions }, createTopicMethod.fields),
  changed,
  { since: 2, act: "set more of a topic than its retention" },
);

export const configureTopicMethod = commandMethod(
  "manager.configure_topic",
  {
    name: t.text,
    /** Null leaves the limit, 0 lifts it. */
    retentionBytes: t.nullable(t.whole),
    retentionMs: t.nullable(t.whole),
    /** A null value takes an option back; others stay as they are. */
    options: t.list(t.record({ name: t.token, value: t.nullable(t.text) })),
  },
  changed,
  { since: 2, act: "set more of a topic than its retention" },
);
