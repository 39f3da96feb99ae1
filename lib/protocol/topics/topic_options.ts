/**
 * PURE. This module declares topic options, which are the settings other than retention, under the
 * names that Kafka uses. The managers store them as strings, and the servers of a topic interpret
 * them. They have separate methods, because the metadata does not include them.
 */

import { utf8 } from "../../base/encoding/bytes.ts";
import * as t from "../../base/encoding/codec.ts";
import { crc32c } from "../../base/encoding/crc32c.ts";
import { CONDITIONAL_OPTIONS_LEVEL } from "../../base/stored_levels.ts";
import { consistency, createTopicMethod, type TopicSettings } from "../metadata.ts";
import { changed, commandMethod, readMethod, withConclusive } from "../method.ts";
import { MANAGERS_CHANGE } from "../../base/requests/effects.ts";

/** If this option is `true`, a high `max.message.bytes` takes effect. See `message_limit.ts`. */
export const LARGE_MESSAGES = "trilog.large.messages";

/**
 * If this option is `true`, the lifetime of a job id begins when the topic's queue, or each of its
 * subscriptions, has finished the job and its reruns.
 */
export const HOLD_IDS = "trilog.hold.ids";

export function holdsIds(options: readonly TopicOption[]): boolean {
  return options.some(({ name, value }) => name === HOLD_IDS && value === "true");
}

/**
 * If this option is `true`, the topic has had a subscription. An event without subscriptions holds no
 * ids, whereas a queue holds them while it waits for its first worker.
 */
export const EVENT_TOPIC = "trilog.event";

export function isEventTopic(options: readonly TopicOption[]): boolean {
  return options.some(({ name, value }) => name === EVENT_TOPIC && value === "true");
}

const option = t.record({ name: t.token, value: t.text });
export type TopicOption = t.Decoded<typeof option>;

/** The options of a topic, sorted by name. */
export const topicOptions: t.Codec<readonly TopicOption[]> = t.list(option);

/**
 * If this option is `false`, clients cannot create the topic automatically by using it. The option
 * outlives the topic, so that a deleted topic does not reappear.
 */
export const AUTO_CREATE = "trilog.auto.create";

/**
 * If this option is `true`, messages are kept until at least one group exists and every group has
 * finished them.
 */
export const UNTIL_DONE = "trilog.until.done";

/** The options with this prefix hold the attributes and tags of an SQS queue. */
export const SQS_OPTION_PREFIX = "trilog.sqs.";

export function isUntilDone(options: readonly TopicOption[]): boolean {
  return options.some(({ name, value }) => name === UNTIL_DONE && value === "true");
}

/** Returns whether an option is kept when its topic is deleted. */
export function outlivesTopic({ name, value }: TopicOption): boolean {
  return name === AUTO_CREATE && value === "false";
}

export const topicOptionsMethod = readMethod("manager.topic_options", { consistency }, {
  /** The topics that have options, sorted by name. */
  topics: t.list(t.record({ topic: t.name, options: topicOptions })),
  /**
   * The topics that were deleted in the last few minutes and not created again, with the time since
   * their deletion.
   */
  deleted: t.list(t.record({ topic: t.name, agoMs: t.whole })),
});

/** Like `createTopicMethod`, with options. */
export const createConfiguredTopicMethod = withConclusive(
  ["topic_exists"],
  commandMethod(
    "manager.create_configured_topic",
    MANAGERS_CHANGE,
    t.prefixed({ options: topicOptions }, createTopicMethod.fields),
    changed,
  ),
);

export const configureTopicMethod = commandMethod(
  "manager.configure_topic",
  MANAGERS_CHANGE,
  {
    name: t.text,
    /** The new limit. Null leaves it unchanged, and 0 removes it. */
    retentionBytes: t.nullable(t.whole),
    retentionMs: t.nullable(t.whole),
    /**
     * The options to change. A null value removes an option. Options that are not listed stay
     * unchanged.
     */
    options: t.list(t.record({ name: t.token, value: t.nullable(t.text) })),
    /** The change is refused with `value_differs` unless this is a current {@link optionsChecksum}. */
    ifChecksum: t.since(CONDITIONAL_OPTIONS_LEVEL, t.nullable(t.whole), null),
  },
  changed,
);

/**
 * Takes all options of a topic, sorted by name. With `settings`, the checksum covers the retention
 * limits too. The managers' state machine depends on the result.
 */
export function optionsChecksum(options: readonly TopicOption[], settings?: TopicSettings): number {
  const pairs = options.map(({ name, value }) => [name, value]);
  const retention = settings ? [settings.retentionBytes, settings.retentionMs] : [];
  return crc32c(utf8(JSON.stringify([...pairs, ...retention])));
}
