/**
 * This module processes messages as a member of a consumer group. `consume --group` and `mirror`
 * share it.
 */

import { ignoreBecause } from "../../base/async/ignored_failures.ts";
import { unlessAborted } from "../../base/async/abort.ts";
import { sleep } from "../../base/time/clock.ts";
import { toTrilogError } from "../../base/errors.ts";
import { every } from "../../base/async/periodic.ts";
import { systemClock } from "../../base/time/system_clock.ts";
import type { Client } from "../../client/client.ts";
import type { Consumer } from "../../client/consumer/consumer.ts";
import type { ConsumerOptions } from "../../client/consumer/consumer_options.ts";
import type { MessageBatch } from "../../client/consumer/message.ts";

/** The interval between checks of whether, and why, the consumer is waiting. */
const CHECK_INTERVAL_MS = 1_000;
/**
 * How long the current batch may run after a signal. The time is short because service managers
 * kill a process ten seconds after asking it to stop.
 */
const SHUTDOWN_GRACE_MS = 2_000;

export interface GroupLoop {
  readonly topics: readonly string[];
  readonly group: string;
  /**
   * Whether to keep waiting for new messages instead of stopping at the end offsets seen at the
   * start.
   */
  readonly follow: boolean;
  readonly options: ConsumerOptions;
  readonly signal: AbortSignal;
  /** Returns the number of messages that may still be processed. */
  readonly remaining: () => number;
  /** Processes a batch. Once this resolves, the batch counts as done and will be committed. */
  readonly work: (batch: MessageBatch, consumer: Consumer) => Promise<void>;
  /** Called before the final commit. It may be called twice. */
  readonly onEnd?: () => void;
  /**
   * Called with the reason that the consumer is waiting, or with null if it is not waiting.
   * Unresponsive brokers are not reported through this callback.
   */
  readonly onWaiting: (state: string | null) => void;
}

/**
 * Processes the messages of this member's partitions up to the end offsets seen at the start, or
 * indefinitely with `follow`. It stops early when `remaining` returns 0 or the signal aborts. It then
 * commits the processed messages and leaves the group.
 */
export async function workInGroup(client: Client, loop: GroupLoop): Promise<void> {
  const { topics, signal, remaining, work, onEnd } = loop;
  const consumer = await newConsumer(client, loop);
  const checkTimer = every(systemClock, CHECK_INTERVAL_MS, async () => {
    const { waiting } = consumer;
    loop.onWaiting(waiting && (await missingTopic(client, topics) ?? waiting));
  });
  let isProcessing = false;
  const interrupt = () => {
    if (isProcessing) return;
    onEnd?.();
    consumer.stop().catch(ignoreBecause("the loop awaits the same stop"));
  };
  signal.addEventListener("abort", interrupt, { once: true });
  try {
    while (remaining() > 0 && !signal.aborted) {
      const batch = await consumer.nextBatch(remaining());
      if (batch === null) {
        if (!signal.aborted) await refuseDeleted(client, topics);
        break;
      }
      isProcessing = true;
      isProcessing = !await finishesInTime(work(batch, consumer), signal);
    }
  } finally {
    checkTimer.cancel();
    onEnd?.();
    await consumer.stop({ failed: isProcessing });
  }
}

async function newConsumer(client: Client, loop: GroupLoop): Promise<Consumer> {
  const { topics, group, follow, options } = loop;
  if (follow) return client.consumer(group, topics, options);
  const endOffsets = new Map<string, readonly number[]>();
  for (const topic of topics) {
    const { partitions } = await client.topic(topic);
    const offsets = partitions.map(({ partition }) => client.offset(topic, partition, "latest"));
    endOffsets.set(topic, await Promise.all(offsets));
  }
  const until = (topic: string, partition: number) => endOffsets.get(topic)?.[partition] ?? 0;
  return client.consumer(group, topics, { ...options, until });
}

/**
 * Returns whether the work finished. After the signal aborts, it waits only `SHUTDOWN_GRACE_MS` longer.
 */
async function finishesInTime(work: Promise<void>, signal: AbortSignal): Promise<boolean> {
  const done = work.then(() => true);
  return await unlessAborted(done, signal) ??
    await Promise.race([done, sleep(systemClock, SHUTDOWN_GRACE_MS).then(() => false)]);
}

/** Returns the message to show if one of the topics was deleted, or null. */
async function missingTopic(client: Client, topics: readonly string[]): Promise<string | null> {
  for (const topic of topics) {
    const error = await refuseDeleted(client, [topic]).then(() => null, toTrilogError);
    if (error?.code === "no_such_topic") {
      return `there is no topic ${topic} any more; waiting for it to be created`;
    }
  }
  return null;
}

/**
 * Throws `no_such_topic` if one of the topics was deleted. A consumer that reads up to fixed end
 * offsets also stops when its topics are deleted. This check distinguishes that case from having
 * read everything.
 */
async function refuseDeleted(client: Client, topics: readonly string[]): Promise<void> {
  await client.refresh().catch(ignoreBecause("the cached metadata is used"));
  for (const topic of topics) await client.topic(topic);
}
