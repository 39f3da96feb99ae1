/** This module declares and validates the options of a consumer. */

import { limits } from "../../base/limits.ts";
import {
  choiceOption,
  durationOption,
  integerOption,
  labelOption,
  nameOption,
  numberOption,
} from "../options.ts";
import type { AssignmentStrategy } from "../../protocol/mod.ts";

/** Identifies a partition by its topic and number. */
export interface TopicPartition {
  /** The name of the topic. */
  readonly topic: string;
  /** The partition number, starting at 0. */
  readonly partition: number;
}

/**
 * A callback for changes in a consumer's assignment. Listeners are called one at a time. If one
 * throws, the next step of the iteration rejects with that error, but the assignment still changes.
 */
export type PartitionListener = (partitions: readonly TopicPartition[]) => Promise<void> | void;

/** A range of offsets in a partition whose messages were lost in an unclean recovery. */
export interface Loss extends TopicPartition {
  /** The first lost offset. */
  readonly from: number;
  /** The offset after the last lost one. */
  readonly to: number;
}

/** The options of a consumer. All are optional. */
export interface ConsumerOptions {
  /**
   * Where to start in partitions for which the group has no committed offset. Defaults to
   * `earliest`. A partition that was created after the group subscribed to its topic is always read
   * from its first message.
   */
  readonly from?: "earliest" | "latest";
  /**
   * What to do if retention has deleted the group's next message, or if the group's offset is
   * beyond the end of the partition, so that new messages would be skipped. `fail`, the default,
   * rejects with `offset_out_of_range`. `earliest` and `latest` continue at the start or the end of
   * the partition.
   */
  readonly onBehind?: "earliest" | "latest" | "fail";
  /** @deprecated Use `onBehind`, in which `error` is called `fail`. */
  readonly onOutOfRange?: "earliest" | "latest" | "error";
  /**
   * How messages are marked as done, which means that they are processed and may be committed. With
   * `next`, the default, a message is done when you request the next one. With `settle`, you call
   * {@link Consumer.settle}, which lets you process many messages concurrently.
   */
  readonly doneBy?: "next" | "settle";
  /**
   * Whether the consumer automatically commits the messages that are done. This happens about every
   * `autoCommitMs`, when a partition is revoked, and when the consumer stops. Defaults to true. If
   * it is false, call {@link Consumer.commit} yourself.
   */
  readonly autoCommit?: boolean;
  /** The interval between automatic commits, in milliseconds. Defaults to 1,000. */
  readonly autoCommitMs?: number;
  /**
   * How partitions are assigned to members. All members must use the same strategy. Defaults to
   * `round_robin`.
   */
  readonly strategy?: AssignmentStrategy;
  /**
   * A member that sends no heartbeat for this many milliseconds loses its partitions. It must be
   * between 1,000 and 300,000, and defaults to 10,000.
   */
  readonly sessionTimeoutMs?: number;
  /**
   * How long a revoked partition is kept while its delivered messages are committed and `onRevoked`
   * runs, in milliseconds. Defaults to 5,000.
   */
  readonly revokeMs?: number;
  /** The number of bytes to fetch from a partition in one request. Defaults to 256 KiB. */
  readonly maxBytes?: number;
  /**
   * How long to retry without any response before failing, in milliseconds. By default the consumer
   * retries forever.
   */
  readonly patienceMs?: number;
  /** The name of this application in `trilog group describe`, without spaces. Empty by default. */
  readonly name?: string;
  /**
   * Enables static membership under an id that is unique in the group, such as `worker-3`. If a
   * consumer restarts with the same id within the session timeout, it gets its partitions back and
   * other members are not affected. For that reason {@link Consumer.stop} does not leave the group.
   * If a second consumer starts with the id while the first is running, the first fails with
   * `fenced`. The id consists of 1 to 249 letters, digits, dots, underscores and dashes.
   */
  readonly instanceId?: string;
  /**
   * Returns the offset at which to stop reading a partition. The iteration ends when the consumer
   * has delivered all messages below that offset in all of its partitions. By default it never
   * ends.
   */
  readonly until?: (topic: string, partition: number) => number;
  /**
   * Whether to deliver next from the partition whose next message is oldest. Set it in a program that
   * stops after some messages, because each run would otherwise begin with the partition that
   * responds first. The first message then waits up to half a second for the other partitions.
   * Defaults to false.
   */
  readonly oldestFirst?: boolean;
  /**
   * Called when the consumer reaches offsets whose messages were lost. It then continues after
   * them. By default it prints a warning.
   */
  readonly onLoss?: (loss: Loss) => void;
  /** Called with newly assigned partitions, before their first message is delivered. */
  readonly onAssigned?: PartitionListener;
  /**
   * Called with partitions that are being revoked. No more of their messages are delivered, but
   * messages that were already delivered can still be committed. The partitions are released when
   * those messages are committed and this listener has resolved, or after `revokeMs`. It is not
   * called after a crash, so save any state that must match the offsets before each commit.
   */
  readonly onRevoked?: PartitionListener;
  /**
   * Called with partitions that already belong to another member or were deleted. Their messages
   * can no longer be committed.
   */
  readonly onLost?: PartitionListener;
}

/** The options of {@link Consumer.stop}. */
export interface StopOptions {
  /**
   * Whether processing of the last message or batch failed. If so, it is not committed and will be
   * redelivered. Defaults to true for the message that a loop has in hand, and to false after `next`.
   */
  readonly failed?: boolean;
  /**
   * Whether to leave the group. Defaults to true, or to false if the consumer has an `instanceId`.
   */
  readonly leave?: boolean;
}

/** The consumer's options with defaults applied, without the rebalance listeners. */
export type ConsumerSettings =
  & Required<
    Omit<
      ConsumerOptions,
      "instanceId" | "onOutOfRange" | "onLoss" | "onAssigned" | "onRevoked" | "onLost"
    >
  >
  & { readonly instanceId: string | null; readonly onLoss: ConsumerOptions["onLoss"] };

/** Validates the options and applies defaults. Throws `invalid_argument` for an invalid option. */
export function consumerSettings(options: ConsumerOptions): ConsumerSettings {
  const { instanceId } = options;
  const sessionTimeoutMs = options.sessionTimeoutMs ?? 10_000;
  return {
    from: choiceOption("from", options.from ?? "earliest", ["earliest", "latest"]),
    onBehind: onBehindOption(options),
    doneBy: choiceOption("doneBy", options.doneBy ?? "next", ["next", "settle"]),
    autoCommit: options.autoCommit ?? true,
    autoCommitMs: durationOption("autoCommitMs", options.autoCommitMs ?? 1_000, 1),
    strategy: choiceOption("strategy", options.strategy ?? "round_robin", ["round_robin", "range"]),
    sessionTimeoutMs: integerOption("sessionTimeoutMs", sessionTimeoutMs, limits.shortestSessionMs),
    revokeMs: durationOption("revokeMs", options.revokeMs ?? 5_000, 0),
    maxBytes: integerOption("maxBytes", options.maxBytes ?? 256 * 1024, 1),
    patienceMs: numberOption("patienceMs", options.patienceMs ?? Infinity, 0),
    name: labelOption("name", options.name ?? ""),
    instanceId: instanceId === undefined ? null : nameOption("instanceId", instanceId),
    until: options.until ?? (() => Infinity),
    oldestFirst: options.oldestFirst ?? false,
    onLoss: options.onLoss,
  };
}

function onBehindOption({ onBehind, onOutOfRange = "error" }: ConsumerOptions) {
  if (onBehind !== undefined) {
    return choiceOption("onBehind", onBehind, ["earliest", "latest", "fail"]);
  }
  const deprecatedValue = choiceOption("onOutOfRange", onOutOfRange, [
    "earliest",
    "latest",
    "error",
  ]);
  return deprecatedValue === "error" ? "fail" : deprecatedValue;
}
