/**
 * This module declares the broker methods for the consumers that are registered through the HTTP
 * API. Each such consumer has one offset per partition.
 */

import * as t from "../../base/encoding/codec.ts";
import { HELD_MESSAGES_LEVEL } from "../../base/levels.ts";
import { method, partitionFields, readMethod, type ResponseOf, withConclusive } from "../method.ts";
import { deduplicatedBy, fencedBy, harmlessBecause } from "../../base/requests/effects.ts";

/**
 * Reads a message and advances the consumer in one replicated step. Rejects with
 * `offset_out_of_range` if retention has deleted the message. A retry with the current sequence
 * number then gets the next message.
 */
export const dequeueMethod = withConclusive(
  ["stale_sequence", "offset_out_of_range"],
  method("broker.dequeue", deduplicatedBy("its request id"), {
    ...partitionFields,
    consumer: t.whole,
    /**
     * The id of the request. A retry of the consumer's last request to this partition gets the same
     * message.
     */
    requestId: t.token,
    /**
     * The sequence number that `consumer_position` returned. If other requests of the consumer have
     * been answered since, this request is refused with `stale_sequence` and consumes nothing, unless
     * it is a retry.
     */
    sequence: t.whole,
  }, {
    /** The offset of the consumed message, or null if none was left. */
    offset: t.nullable(t.whole),
    /** The value of the message. It is null if there is no message or the message has no value. */
    value: t.nullable(t.binary),
    /** The number of messages that retention deleted before this consumer reached them. */
    skipped: t.whole,
  }),
);
export type DequeueResponse = ResponseOf<typeof dequeueMethod>;

const consumerRequest = t.record({ ...partitionFields, consumer: t.whole });

const holding = { since: HELD_MESSAGES_LEVEL, act: "hold or confirm a consumer's message" };

/** Reads the message at a consumer's position, after it has confirmed the one at `done`, if any. */
export const holdMethod = withConclusive(
  "all",
  method(
    "broker.hold",
    harmlessBecause("it moves a consumer only as `broker.confirm` does"),
    { ...partitionFields, consumer: t.whole, done: t.nullable(t.whole) },
    dequeueMethod.answer,
    holding,
  ),
);

/** Advances a consumer past the message at `offset`, unless it is already beyond that message. */
export const confirmMethod = method(
  "broker.confirm",
  harmlessBecause("the message is already processed, and the position never falls"),
  { ...partitionFields, consumer: t.whole, offset: t.whole },
  {},
  holding,
);

/** Returns the progress of a consumer in one partition. The read is linearizable. */
export const consumerPositionMethod = readMethod("broker.consumer_position", consumerRequest, {
  /**
   * The number of messages left for the consumer, which is all of them if it has never read this
   * partition.
   */
  size: t.whole,
  /**
   * The consumer's sequence number, which counts its answered requests to this partition, excluding
   * retries.
   */
  sequence: t.whole,
});

/** Deletes a consumer's offset in one partition. */
export const deleteConsumerMethod = withConclusive(
  ["no_such_topic", "no_such_consumer"],
  method(
    "broker.delete_consumer",
    fencedBy("the id of the consumer"),
    consumerRequest,
    { existed: t.flag },
  ),
);
