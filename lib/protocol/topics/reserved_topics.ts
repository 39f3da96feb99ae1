/**
 * PURE. This module lists the names of Kafka's internal topics, which clients cannot create. trilog
 * stores that state elsewhere, and a lag monitor that found an empty `__consumer_offsets` would
 * report a healthy cluster without groups.
 */

import { TrilogError } from "../../base/errors.ts";
import { sentence } from "../../base/text/sentence.ts";
import { topicNoun } from "../nouns.ts";

/** The name under which Kafka's tools request the state of the controllers' log. */
export const KAFKA_METADATA_TOPIC = "__cluster_metadata";

/** The topics that Kafka marks as internal in its metadata. */
export const KAFKA_INTERNAL_TOPICS: readonly string[] = [
  "__consumer_offsets",
  "__transaction_state",
  "__share_group_state",
];

export function isReservedTopic(name: string): boolean {
  return name === KAFKA_METADATA_TOPIC || KAFKA_INTERNAL_TOPICS.includes(name);
}

export function reservedTopicError(name: string): TrilogError {
  const reason = "the name is reserved for an internal topic of Kafka, which trilog does not have";
  return new TrilogError("invalid_topic", sentence`Cannot create ${topicNoun(name)}: ${reason}`);
}
