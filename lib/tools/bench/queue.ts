/** Messages a second, and the time of one, in a topic of the measurement's own. */

import { unlessAborted } from "../../base/abort.ts";
import { systemClock } from "../../base/system_clock.ts";
import type { Compression } from "../../queue/batch/compression.ts";
import type { Client } from "../../queue/client/client.ts";
import type { Producer } from "../../queue/client/producer.ts";
import { createTopicMethod, deleteTopicMethod } from "../../queue/protocol/mod.ts";
import type { Invocation } from "../cli/command.ts";
import type { QueueFlags } from "../cli/common_flags.ts";
import { exitStatus } from "../cli/program.ts";
import { withClient } from "../operations/queue_client.ts";
import { latencies, printFigures, rates, type Work } from "./figures.ts";
import { Samples } from "../cli/samples.ts";

const TOPIC_MS = 10_000;

interface LoadFlags extends QueueFlags {
  readonly messages: number;
  readonly size: number;
  readonly partitions: number;
  readonly compression: Compression;
}

type InFlightFlags = LoadFlags & { readonly inFlight: number };

/** What a measurement works on: a topic of its own, and a producer for it. */
interface Bench {
  readonly client: Client;
  readonly producer: Producer;
  readonly load: Pick<Load, "topic" | "partitions" | "size">;
}

export function measureProduce(invocation: Invocation<InFlightFlags>): Promise<number> {
  return underLoad(invocation, {}, afterWarming(50_000, invocation.flags));
}

export function measureLatency(invocation: Invocation<LoadFlags>): Promise<number> {
  const work = { ...invocation.flags, inFlight: 1 };
  return underLoad(invocation, { lingerMs: 0 }, afterWarming(500, work));
}

/** Measures producing, after up to `warming` messages that do not count. */
function afterWarming(warming: number, { messages, inFlight }: Work) {
  return async ({ producer, load }: Bench) => {
    await produceMany(producer, { ...load, messages: Math.min(messages, warming), inFlight });
    const figures = await produceMany(producer, { ...load, messages, inFlight });
    await producer.stop();
    return { inFlight, ...figures };
  };
}

export function measureConsume(invocation: Invocation<LoadFlags>): Promise<number> {
  const { messages } = invocation.flags;
  return underLoad(invocation, {}, async ({ client, producer, load }) => {
    await produceMany(producer, { ...load, messages, inFlight: 10_000 });
    await producer.stop();
    const startMs = systemClock.monotonicMs();
    const counts = await Promise.all(
      Array.from({ length: load.partitions }, (_, at) => readAll(client, load.topic, at)),
    );
    const tookMs = systemClock.monotonicMs() - startMs;
    const read = counts.reduce((sum, count) => sum + count, 0);
    return { messages: read, ...rates(read, load.size, tookMs) };
  });
}

/** Prints the figures that `measure` resolves with. */
function underLoad(
  { flags, json, terminal, signal }: Invocation<LoadFlags>,
  batching: { readonly lingerMs?: number },
  measure: (bench: Bench) => Promise<object>,
): Promise<number> {
  return withTopic(flags, signal, async (client, topic) => {
    const { partitions, size, compression } = flags;
    const producer = client.producer({ compression, ...batching });
    await producer.prepare(topic);
    const load = { topic, partitions, size };
    const figures = await measure({ client, producer, load });
    return await printFigures(terminal, json, { ...load, ...figures });
  });
}

async function readAll(client: Client, topic: string, partition: number): Promise<number> {
  const end = await client.offset(topic, partition, "latest");
  const reader = client.reader(topic, partition, { from: 0 });
  let count = 0;
  while (reader.offset < end) count += (await reader.next()).records.length;
  return count;
}

/** Runs on a topic of its own, which is deleted at the end, after a failure and Ctrl-C, too. */
function withTopic(
  flags: LoadFlags,
  signal: AbortSignal,
  run: (client: Client, topic: string) => Promise<number>,
): Promise<number> {
  return withClient(flags, async (client) => {
    const name = `bench-${client.newRequestId()}`;
    const settings = { retentionBytes: 0, retentionMs: 0 };
    const { partitions } = flags;
    const create = { requestId: client.newRequestId(), name, partitions, settings };
    await client.managers.request(createTopicMethod, create, TOPIC_MS);
    try {
      return await unlessAborted(run(client, name), signal) ?? exitStatus.interrupted;
    } finally {
      const requestId = client.newRequestId();
      await client.managers.request(deleteTopicMethod, { requestId, name }, TOPIC_MS);
    }
  }, { signal });
}

interface Load extends Work {
  readonly topic: string;
  readonly partitions: number;
  /** Bytes of a message. */
  readonly size: number;
}

/** Keeps `inFlight` messages under way until all are acknowledged. */
export async function produceMany(producer: Producer, load: Load): Promise<Record<string, number>> {
  const value = new Uint8Array(load.size).fill(97);
  const samples = new Samples(load.messages);
  const { promise, resolve, reject } = Promise.withResolvers<void>();
  let sent = 0;
  const sendNext = () => {
    const sentAtMs = systemClock.monotonicMs();
    const message = { value, partition: sent % load.partitions };
    sent += 1;
    producer.enqueue(load.topic, message, (error) => {
      if (error !== null) return reject(error);
      samples.add(systemClock.monotonicMs() - sentAtMs);
      if (sent < load.messages) sendNext();
      else if (samples.count === load.messages) resolve();
    });
  };
  const startMs = systemClock.monotonicMs();
  for (let at = 0; at < Math.min(load.inFlight, load.messages); at += 1) sendNext();
  await promise;
  const tookMs = systemClock.monotonicMs() - startMs;
  return {
    messages: load.messages,
    ...rates(load.messages, load.size, tookMs),
    ...latencies(samples),
  };
}
