/** PURE. This module declares the routes that administer topics. */

import { limits } from "../../../base/limits.ts";
import { confirmation, type Declarations, topicField, withAlias } from "../schema/declaration.ts";
import { optional, required, withDefault } from "../schema/object_schema.ts";
import { flag, integer, list, nullable, seconds, text, whole } from "../schema/schema.ts";
import { stale } from "./cluster.ts";
import { MANAGERS_CHANGE, READ } from "../../../base/requests/effects.ts";
import { pinHeader } from "./messages.ts";

const partitions = integer(1, limits.topicPartitions);
const PARTITIONS = "The number of partitions, which can only be increased.";
const UNTIL_DONE = "Whether messages are deleted once every group has finished them.";
const RETENTION_TIME = "How long messages are kept. 0 means no limit.";
const RETENTION_SIZE = "The maximum size of each partition. 0 means no limit.";
const MESSAGE_SIZE = "The size limit of a message's body. The default is 1 MiB.";
const HOLD_IDS = "Whether the lifetime of a job id begins only when its job has finished.";
const messageSize = integer(limits.messageBytes, limits.largeMessageBytes);

const settings = {
  until_done: optional(flag, UNTIL_DONE),
  retention_seconds: optional(seconds(), RETENTION_TIME),
  retention_bytes: optional(whole, RETENTION_SIZE),
  max_message_bytes: optional(messageSize, MESSAGE_SIZE),
  hold_ids: optional(flag, `${HOLD_IDS} A queue sets it.`),
};

export const topicDetails = {
  name: topicField,
  number_of_partitions: required(whole, PARTITIONS),
  until_done: required(flag, UNTIL_DONE),
  retention_seconds: required(seconds(), RETENTION_TIME),
  retention_bytes: required(whole, RETENTION_SIZE),
  max_message_bytes: required(whole, MESSAGE_SIZE),
  compact: required(flag, "Whether the topic keeps only the latest message for each key."),
  hold_ids: optional(flag, `${HOLD_IDS} It is absent if false.`),
};

export const TOPIC_ROUTES = {
  "POST /topics": {
    operation: "createTopic",
    effect: MANAGERS_CHANGE,
    does: "create a topic",
    takes: {
      name: withAlias("topic_name", topicField),
      number_of_partitions: withDefault(partitions, 1, PARTITIONS),
      ...settings,
    },
    answers: confirmation,
    isLenient: true,
  },
  "GET /topics": {
    operation: "listTopics",
    effect: READ,
    does: "list the topics",
    takes: { stale },
    answers: { topics: required(list(text), "The names of the topics.") },
    isLenient: true,
  },
  "DELETE /topics": {
    operation: "deleteTopic",
    effect: MANAGERS_CHANGE,
    does: "delete a topic with all its messages, unless it has unfinished jobs",
    takes: {
      name: withAlias("topic_name", required(text, topicField.description)),
      accept_loss: optional(flag, "Whether the topic is deleted even if it has unfinished jobs."),
    },
    answers: confirmation,
    isLenient: true,
  },
  "GET /topics/{topic}": {
    operation: "getTopic",
    effect: READ,
    does: "return the settings of a topic",
    path: { topic: topicField },
    headers: {
      "Trilog-Allow-Stale": optional(
        text,
        "With `true`, the last known settings are returned if the managers have no majority.",
      ),
    },
    answers: topicDetails,
  },
  "GET /topics/{topic}/origin": {
    operation: "getTopicOrigin",
    effect: READ,
    does: "say which addresses of a lost cluster still name the same messages after its restore",
    path: { topic: topicField },
    headers: pinHeader,
    answers: {
      restored_from: required(
        nullable(text),
        "The lost cluster. It is null unless this topic was restored from a backup of that cluster.",
      ),
      end_offsets: required(
        list(whole, undefined, 0),
        "For each partition, the first offset that the backup lacks.",
      ),
      lost_partition_ids: optional(
        list(text),
        "With `Trilog-Pin`, the id of each partition in the lost cluster.",
      ),
      partition_ids: optional(list(text), "With `Trilog-Pin`, the present id of each partition."),
    },
  },
  "PATCH /topics/{topic}": {
    operation: "alterTopic",
    effect: MANAGERS_CHANGE,
    does: "change the settings of a topic",
    path: { topic: topicField },
    takes: {
      number_of_partitions: optional(partitions, PARTITIONS),
      ...settings,
      accept_loss: optional(
        flag,
        "Whether partitions are added even if job ids may then be accepted again, ordered jobs " +
          "may be overtaken, or the keys of a compacted topic may keep their old values.",
      ),
    },
    answers: topicDetails,
  },
} satisfies Declarations;
