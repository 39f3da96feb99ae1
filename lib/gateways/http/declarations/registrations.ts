/** PURE. This module declares the routes of registered producers and consumers. */

import {
  confirmation,
  type Declarations,
  offsetField,
  partitionField,
  topicField,
  withAlias,
} from "../schema/declaration.ts";
import { object, optional, required } from "../schema/object_schema.ts";
import { flag, map, nullable, text, whole } from "../schema/schema.ts";
import { deliveredValue, requestId } from "./messages.ts";
import { BY_REQUEST_ID, deduplicatedBy, fencedBy, READ } from "../../../base/requests/effects.ts";

const newTopic = withAlias("topic_name", topicField);
// Routes that use this field treat an invalid name as the name of a topic that does not exist.
const topic = withAlias("topic_name", required(text, topicField.description));
const producerId = required(whole, "The id that the producer got when it registered.");
const consumerId = required(whole, "The id that the consumer got when it registered.");
const partition = optional(whole, "The only partition to use.");
const partitionCount = required(whole, "The number of partitions of the topic.");

const consume = {
  takes: {
    topic,
    consumer_id: consumerId,
    partition,
    request_id: requestId,
    hold: optional(flag, "Whether the consumer stays at the returned message until it is `done`."),
    done: optional(
      object("DoneMessage", { partition: partitionField, offset: offsetField }),
      "A held message that the consumer first moves past. Without `hold`, no message is returned.",
    ),
  },
  answers: {
    message: required(nullable(text), "The message, or null if there is none."),
    partition: required(nullable(whole), partitionField.description),
    offset: required(nullable(whole), offsetField.description),
    skipped: optional(whole, "The number of unread messages that retention has deleted."),
    message_base64: deliveredValue.message_base64,
  },
  isLenient: true,
} as const;

export const REGISTRATION_ROUTES = {
  "POST /producer/register": {
    operation: "registerProducer",
    effect: BY_REQUEST_ID,
    does: "register a producer, and create the topic if it does not exist",
    takes: { topic: newTopic, request_id: requestId },
    answers: { producer_id: producerId, partition_count: partitionCount },
    isLenient: true,
  },
  "POST /producer/produce": {
    operation: "produce",
    effect: BY_REQUEST_ID,
    does: "append a message; without a partition, messages are spread over all partitions",
    takes: {
      topic,
      producer_id: producerId,
      message: required(text, "The message."),
      partition,
      request_id: requestId,
    },
    answers: { partition: partitionField, offset: offsetField },
    isLenient: true,
  },
  "DELETE /producer": {
    operation: "deleteProducer",
    effect: fencedBy("the id of the registration"),
    does: "delete a producer's registration",
    takes: { producer_id: withAlias("id", producerId) },
    answers: confirmation,
    isLenient: true,
  },
  "POST /consumer/register": {
    operation: "registerConsumer",
    effect: BY_REQUEST_ID,
    does: "register a consumer, which starts at the first message",
    takes: { topic: newTopic, partition, request_id: requestId },
    answers: { consumer_id: consumerId, partition_count: partitionCount },
    isLenient: true,
  },
  "POST /consumer/consume": {
    ...consume,
    operation: "consume",
    effect: deduplicatedBy("its request id"),
    does: "return the consumer's next message, or null if there is none",
  },
  "GET /consumer/consume": {
    ...consume,
    operation: "consumeWithGet",
    effect: deduplicatedBy("its request id"),
    does: "the same as POST, for clients other than browsers",
  },
  "DELETE /consumer": {
    operation: "deleteConsumer",
    effect: fencedBy("the id of the registration"),
    does: "delete a consumer's registration and its offsets",
    takes: { consumer_id: withAlias("id", consumerId) },
    answers: confirmation,
    isLenient: true,
  },
  "GET /size": {
    operation: "countUnconsumed",
    effect: READ,
    does: "count the messages that are left for a consumer",
    takes: { topic, consumer_id: consumerId, partition },
    answers: {
      size: required(whole, "The number of messages that are left."),
      partitions: required(map("PartitionSizes", whole), "That number for each partition."),
    },
    isLenient: true,
  },
} satisfies Declarations;
