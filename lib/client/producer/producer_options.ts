/**
 * This module declares and validates the options of a producer, and defines the result of a
 * delivery.
 */

import type { TrilogError } from "../../base/errors.ts";
import { limits } from "../../base/limits.ts";
import { type Compression, compressions } from "../../protocol/batch/compression.ts";
import type { Acks } from "../../protocol/mod.ts";
import { choiceOption, durationOption, numberOption } from "../options.ts";

/** The options of a producer. All are optional. */
export interface ProducerOptions {
  /**
   * How long a message may wait to be batched with others while an earlier batch is in flight, in
   * milliseconds. Defaults to 5.
   *
   * If nothing is in flight for the partition, a batch is sent at the end of the event-loop turn.
   * If one batch is in flight, the next is sent as soon as it is a quarter full. The linger time is
   * multiplied by 10 when the producer has four batches in flight, and by 20 when it has 32.
   */
  readonly lingerMs?: number;
  /**
   * The size in bytes at which a batch is sent. While five batches are in flight for a partition,
   * the next one may grow to four times this size. Defaults to 64 KiB.
   */
  readonly batchBytes?: number;
  /** The compression that is applied to each batch. Defaults to `none`. */
  readonly compression?: Compression;
  /**
   * When a message is acknowledged. With `quorum`, the default, it is durable on a majority of
   * replicas, exactly once and in order. With `leader`, only one broker has it, so it may be lost,
   * and a retry may duplicate or reorder it.
   */
  readonly acks?: Acks;
  /**
   * How long a message may remain unacknowledged before it fails, in milliseconds. Defaults to two
   * minutes, which a request whose bytes are still moving may exceed.
   */
  readonly deliveryMs?: number;
  /**
   * The number of unacknowledged bytes at which `ready` starts to make callers wait. Defaults to 32
   * MiB.
   */
  readonly bufferBytes?: number;
}

/** The position of a delivered message. */
export interface Delivered {
  /** The partition number, starting at 0. */
  readonly partition: number;
  /** The offset of the message, or -1 if `acks` is `leader`. */
  readonly offset: number;
}

/**
 * A callback that is called once per message. Within a partition, callbacks run in the order of the
 * messages.
 */
export type DeliveryCallback = (error: TrilogError | null, delivered: Delivered | null) => void;

export interface ProducerSettings extends Required<ProducerOptions> {
  /** Whether the user has set `deliveryMs`, which then ends even an attempt whose bytes are moving. */
  readonly isDeliveryStrict?: boolean;
}

/** Validates the options and applies defaults. Throws `invalid_argument` for an invalid option. */
export function producerSettings(options: ProducerOptions): ProducerSettings {
  const batchBytes = numberOption("batchBytes", options.batchBytes ?? 64 * 1024, 1);
  return {
    lingerMs: durationOption("lingerMs", options.lingerMs ?? 5, 0),
    batchBytes: Math.min(batchBytes, limits.batchBytes),
    compression: compressionOption(options.compression ?? "none"),
    acks: choiceOption("acks", options.acks ?? "quorum", ["quorum", "leader"]),
    deliveryMs: numberOption("deliveryMs", options.deliveryMs ?? 120_000, 1),
    isDeliveryStrict: options.deliveryMs !== undefined,
    bufferBytes: numberOption("bufferBytes", options.bufferBytes ?? 32 * 1024 * 1024, 1),
  };
}

export function compressionOption(given: Compression): Compression {
  return choiceOption("compression", given, compressions);
}
