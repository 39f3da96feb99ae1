/** Messages a second, and the time of one, in a topic of the measurement's own. */

import { unlessAborted } from "../../base/abort.ts";
import { systemClock } from "../../base/system_clock.ts";
import { compressions } from "../../queue/batch/compression.ts";
import type { Client } from "../../queue/client/client.ts";
import type { Producer } from "../../queue/client/producer.ts";
import { deleteTopicMethod } from "../../queue/protocol/mod.ts";
import type { Invocation } from "../cli/command.ts";
import { queueFlags } from "../cli/common_flags.ts";
import type { FlagValues } from "../cli/flags.ts";
import { exitStatus } from "../cli/program.ts";
import { makeTopic, managerAsker } from "../operations/managers_client.ts";
import { withClient } from "../operations/queue_client.ts";
import { latencies, printFigures, rates, Samples, type Work } from "./figures.ts";

const TOPIC_MS = 10_000;

export const loadFlags = {
  size: { type: "size", default: "100", help: "bytes of a message" },
  partitions: {
    type: "integer",
    min: 1,
    max: 1_000,
    default: "1",
    help: "partitions of the topic",
  },
  compression: {
    type: "choice",
    choices: compressions,
    default: "none",
    help: "how batches are compressed",
  },
  ...queueFlags,
} as const;

type LoadFlags = FlagValues<typeof loadFlags> & { readonly messages: number };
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

/** Prints the figures of `measure`. Its topic is deleted at the end, after a failure and Ctrl-C, too. */
function underLoad(
  { flags, signal, ...output }: Invocation<LoadFlags>,
  batching: { readonly lingerMs?: number },
  measure: (bench: Bench) => Promise<object>,
): Promise<number> {
  const { partitions, size, compression } = flags;
  const run = async (client: Client, topic: string) => {
    const producer = client.producer({ compression, ...batching });
    await producer.prepare(topic);
    const load = { topic, partitions, size };
    return await printFigures(output, { ...load, ...await measure({ client, producer, load }) });
  };
  return withClient(flags, async (client) => {
    const ask = managerAsker(client.managers, TOPIC_MS);
    const name = `bench-${client.newRequestId()}`;
    await makeTopic(ask, name, partitions);
    try {
      return await unlessAborted(run(client, name), signal) ?? exitStatus.interrupted;
    } finally {
      await ask(deleteTopicMethod, { requestId: client.newRequestId(), name });
    }
  }, { signal });
}

async function readAll(client: Client, topic: string, partition: number): Promise<number> {
  const end = await client.offset(topic, partition, "latest");
  const reader = client.reader(topic, partition, { from: 0 });
  let count = 0;
  while (reader.offset < end) count += (await reader.next()).records.length;
  return count;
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
  const { messages, size } = load;
  return { messages, ...rates(messages, size, tookMs), ...latencies(samples) };
}
