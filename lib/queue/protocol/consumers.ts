/** Methods of brokers for the consumers of the HTTP API, whose positions the partitions keep. */

import * as t from "../../base/codec.ts";
import { type AnswerOf, method, partitionFields, readMethod } from "./method.ts";

/**
 * Reads a message and moves the consumer on in one replicated step. Rejects with
 * `offset_out_of_range` where retention has taken the message away; a repeat in the present turn gets
 * the next one.
 */
export const dequeueMethod = method("broker.dequeue", {
  ...partitionFields,
  consumer: t.whole,
  /** The consumer's last request sent again to this partition gets the same message. */
  requestId: t.token,
  /**
   * From `consumer_position`: where other requests of the consumer were answered since, and this
   * is no repeat, it is refused as `stale_sequence` and takes nothing.
   */
  turn: t.whole,
}, {
  /** The message that is now this consumer's; null: none was left. */
  offset: t.nullable(t.whole),
  /** Null with `offset`, and for a message without a value. */
  value: t.nullable(t.binary),
  /** Messages that retention took away before this consumer came to them. */
  skipped: t.whole,
});
export type DequeueAnswer = AnswerOf<typeof dequeueMethod>;

const consumerRequest = t.record({ ...partitionFields, consumer: t.whole });

/** Position of a consumer in one partition; linearizable. */
export const consumerPositionMethod = readMethod("broker.consumer_position", consumerRequest, {
  /** Messages left for the consumer; all there are where it never came here. */
  size: t.whole,
  /** Requests of the consumer that were answered here, repeats not counted. */
  turn: t.whole,
});

/** Forgets a consumer's position in one partition. */
export const deleteConsumerMethod = method(
  "broker.delete_consumer",
  consumerRequest,
  { existed: t.flag },
);
