/** Work on the messages that a consumer group grants: what `consume --group` and `mirror` share. */

import { unlessAborted } from "../../base/abort.ts";
import { sleep } from "../../base/clock.ts";
import { toTrilogError } from "../../base/errors.ts";
import { every } from "../../base/periodic.ts";
import { systemClock } from "../../base/system_clock.ts";
import type { Client } from "../../queue/client/client.ts";
import type { Consumer } from "../../queue/client/consumer.ts";
import type { ConsumerOptions } from "../../queue/client/consumer_options.ts";
import type { MessageBatch } from "../../queue/client/message.ts";

/** How often it is looked for what a member waits. */
const LOOK_MS = 1_000;
/** After a signal the batch in hand gets this long: service managers kill after ten seconds. */
const LAST_BATCH_MS = 2_000;

export interface GroupLoop {
  readonly topics: readonly string[];
  readonly group: string;
  /** Without it the work ends at the end that there was at the start. */
  readonly follow: boolean;
  readonly options: ConsumerOptions;
  readonly signal: AbortSignal;
  /** How many more messages are wanted. */
  readonly room: () => number;
  /** A batch is done, and will be committed, when this has resolved. */
  readonly work: (batch: MessageBatch, consumer: Consumer) => Promise<void>;
  /** Called before the last commit, perhaps twice. */
  readonly onEnd?: () => void;
  /** Gets what the consumer waits for, beside brokers that do not answer; null: nothing. */
  readonly onWaiting: (state: string | null) => void;
}

/**
 * Works until the end there was at the start (in the partitions that are this member's then), or
 * without an end with `follow`; until there is no more room, or until the signal. Then commits what
 * was done, and leaves.
 */
export async function workInGroup(client: Client, loop: GroupLoop): Promise<void> {
  const { topics, signal, room, work, onEnd } = loop;
  const consumer = await newConsumer(client, loop);
  const watch = every(systemClock, LOOK_MS, async () => {
    const { waiting } = consumer;
    loop.onWaiting(waiting && (await missingTopic(client, topics) ?? waiting));
  });
  let working = false;
  const interrupt = () => {
    if (working) return;
    onEnd?.();
    consumer.stop().catch(() => {});
  };
  signal.addEventListener("abort", interrupt, { once: true });
  try {
    while (room() > 0 && !signal.aborted) {
      const batch = await consumer.nextBatch(room());
      if (batch === null) {
        if (!signal.aborted) await refuseDeleted(client, topics);
        break;
      }
      working = true;
      working = !await endsInTime(work(batch, consumer), signal);
    }
  } finally {
    watch.cancel();
    onEnd?.();
    await consumer.stop({ failed: working });
  }
}

async function newConsumer(client: Client, loop: GroupLoop): Promise<Consumer> {
  const { topics, group, follow, options } = loop;
  if (follow) return client.consumer(group, topics, options);
  const ends = new Map<string, readonly number[]>();
  for (const topic of topics) {
    const { partitions } = await client.topic(topic);
    const offsets = partitions.map(({ partition }) => client.offset(topic, partition, "latest"));
    ends.set(topic, await Promise.all(offsets));
  }
  const until = (topic: string, partition: number) => ends.get(topic)?.[partition] ?? 0;
  return client.consumer(group, topics, { ...options, until });
}

/** Whether the work was done; a signal leaves it a while only. */
async function endsInTime(work: Promise<void>, signal: AbortSignal): Promise<boolean> {
  const done = work.then(() => true);
  return await unlessAborted(done, signal) ??
    await Promise.race([done, sleep(systemClock, LAST_BATCH_MS).then(() => false)]);
}

/** What is said where a topic was deleted. */
async function missingTopic(client: Client, topics: readonly string[]): Promise<string | null> {
  for (const topic of topics) {
    const error = await refuseDeleted(client, [topic]).then(() => null, toTrilogError);
    if (error?.code === "no_such_topic") {
      return `there is no topic ${topic} any more, until it is created`;
    }
  }
  return null;
}

/**
 * Throws `no_such_topic` where one of the topics is gone: a consumer with an end also ends when its
 * topics are deleted, before it has had all messages.
 */
async function refuseDeleted(client: Client, topics: readonly string[]): Promise<void> {
  // Without news from the managers the topics count as there.
  await client.refresh().catch(() => {});
  for (const topic of topics) await client.topic(topic);
}
