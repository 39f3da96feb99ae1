/** PURE. These routes read one partition from an offset, with the exact bytes of its messages. */

import { READ } from "../../../base/requests/effects.ts";
import {
  type Declarations,
  offsetField,
  partitionField,
  topicField,
} from "../schema/declaration.ts";
import { optional, record, required, withDefault } from "../schema/object_schema.ts";
import { integer, list, nullable, text, time, whole, word } from "../schema/schema.ts";

/** The wait and the read together fit into the time of an ordinary request. */
const MAX_WAIT_SECONDS = 2;

const path = { topic: topicField, partition: partitionField };
const PARTITION_ID = "An id that no partition of a later topic with the same name has.";
const partitionId = required(text, PARTITION_ID);
const expectedId = optional(
  text,
  "The `partition_id` of an earlier response. The request fails with `topic_replaced` if the " +
    "topic has been deleted and created again since.",
);

const header = record("ExactHeader", {
  name: required(text, "The name of the header, which need not be unique."),
  value_base64: required(nullable(text), "The value, or null if the header has none."),
});
const message = record("ExactMessage", {
  offset: offsetField,
  time_ms: required(whole, "The producer's timestamp, in milliseconds since 1970."),
  key_base64: required(nullable(text), "The key, or null if the message has none."),
  value_base64: required(nullable(text), "The body, or null for a tombstone."),
  headers: required(list(header, undefined, 0), "The headers, in their order."),
});
const lostRange = record("LostRange", {
  from: required(whole, "The first lost offset."),
  to: required(whole, "The offset after the last lost one."),
});

export const PARTITION_ROUTES = {
  "GET /topics/{topic}/partitions/{partition}/messages": {
    operation: "readPartition",
    effect: READ,
    does: "return the messages of one partition from an offset",
    path,
    takes: {
      from: required(whole, "The offset of the first message."),
      wait_seconds: withDefault(integer(0, MAX_WAIT_SECONDS), 0, "How long to wait for a message."),
      partition_id: expectedId,
    },
    answers: {
      messages: required(list(message, undefined, 0), "About 1 MiB of messages, or fewer."),
      next: required(whole, "The value of `from` for the next request."),
      lost: required(list(lostRange, undefined, 0), "The skipped offsets that a recovery lost."),
      partition_id: partitionId,
    },
  },
  "GET /topics/{topic}/partitions/{partition}/offset": {
    operation: "findOffset",
    effect: READ,
    does: "return the first offset of a partition, its end, or the offset of a time",
    path,
    takes: {
      at: optional(word("earliest", "latest"), "The oldest message, or the next one to be stored."),
      time: optional(time, "Selects the first message at or after this time, or else the end."),
      partition_id: expectedId,
    },
    rules: { needsOneOf: ["at", "time"], excludes: { at: ["time"] } },
    answers: { offset: offsetField, partition_id: partitionId },
  },
} satisfies Declarations;
