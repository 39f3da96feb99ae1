/**
 * This module implements the queue benchmarks, which measure throughput and latency in a temporary
 * topic.
 */

import { unlessAborted } from "../../base/async/abort.ts";
import { systemClock } from "../../base/time/system_clock.ts";
import { compressions } from "../../protocol/batch/compression.ts";
import type { Client } from "../../client/client.ts";
import type { Producer } from "../../client/producer/producer.ts";
import { deleteTopicMethod } from "../../protocol/mod.ts";
import type { Invocation } from "../../terminal/command.ts";
import { queueFlags } from "../../terminal/common_flags.ts";
import type { FlagValues } from "../../terminal/flags.ts";
import { exitStatus } from "../../terminal/program.ts";
import { managerCaller, requestTopicCreation } from "../shared/managers_client.ts";
import { withClient } from "../shared/queue_client.ts";
import { latencies, printBenchResults, rates, Samples, type Workload } from "./measurement.ts";

const TOPIC_REQUEST_TIMEOUT_MS = 10_000;

export const loadFlags = {
  size: { type: "size", default: "100", help: "size of each message" },
  partitions: {
    type: "integer",
    min: 1,
    max: 1_000,
    default: "1",
    help: "number of partitions of the temporary topic",
  },
  compression: {
    type: "choice",
    choices: compressions,
    default: "none",
    help: "compression codec for record batches",
  },
  ...queueFlags,
} as const;

type LoadFlags = FlagValues<typeof loadFlags> & { readonly messages: number };
type InFlightFlags = LoadFlags & { readonly inFlight: number };

/** The client, producer and temporary topic that a benchmark uses. */
interface Bench {
  readonly client: Client;
  readonly producer: Producer;
  readonly load: Pick<Load, "topic" | "partitions" | "size">;
}

export function measureProduce(invocation: Invocation<InFlightFlags>): Promise<number> {
  return runBenchmark(invocation, {}, withWarmUp(50_000, invocation.flags));
}

export function measureLatency(invocation: Invocation<LoadFlags>): Promise<number> {
  const workload = { ...invocation.flags, inFlight: 1 };
  return runBenchmark(invocation, { lingerMs: 0 }, withWarmUp(500, workload));
}

/** Returns a produce benchmark that first sends up to `warmUpMessages` unmeasured warm-up messages. */
function withWarmUp(warmUpMessages: number, { messages, inFlight }: Workload) {
  return async ({ producer, load }: Bench) => {
    await produceMany(producer, {
      ...load,
      messages: Math.min(messages, warmUpMessages),
      inFlight,
    });
    const results = await produceMany(producer, { ...load, messages, inFlight });
    await producer.stop();
    return { inFlight, ...results };
  };
}

export function measureConsume(invocation: Invocation<LoadFlags>): Promise<number> {
  const { messages } = invocation.flags;
  return runBenchmark(invocation, {}, async ({ client, producer, load }) => {
    await produceMany(producer, { ...load, messages, inFlight: 10_000 });
    await producer.stop();
    const startMs = systemClock.monotonicMs();
    const counts = await Promise.all(
      Array.from({ length: load.partitions }, (_, at) => readAll(client, load.topic, at)),
    );
    const elapsedMs = systemClock.monotonicMs() - startMs;
    const messagesRead = counts.reduce((sum, count) => sum + count, 0);
    return { messages: messagesRead, ...rates(messagesRead, load.size, elapsedMs) };
  });
}

/**
 * Creates a temporary topic, runs `measure` and prints its results. The topic is deleted at the
 * end, even after a failure or Ctrl-C.
 */
function runBenchmark(
  { flags, signal, ...output }: Invocation<LoadFlags>,
  batching: { readonly lingerMs?: number },
  measure: (bench: Bench) => Promise<object>,
): Promise<number> {
  const { partitions, size, compression } = flags;
  const run = async (client: Client, topic: string) => {
    const producer = client.producer({ compression, ...batching });
    await producer.prepare(topic);
    const load = { topic, partitions, size };
    return await printBenchResults(output, {
      ...load,
      ...await measure({ client, producer, load }),
    });
  };
  return withClient(flags, async (client) => {
    const callManager = managerCaller(client.managers, TOPIC_REQUEST_TIMEOUT_MS);
    const name = `bench-${client.newRequestId()}`;
    await requestTopicCreation(callManager, name, partitions);
    try {
      return await unlessAborted(run(client, name), signal) ?? exitStatus.interrupted;
    } finally {
      await callManager(deleteTopicMethod, {
        requestId: client.newRequestId(),
        name,
        protectsJobs: false,
      });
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

interface Load extends Workload {
  readonly topic: string;
  readonly partitions: number;
  /** The size of each message, in bytes. */
  readonly size: number;
  /** Lets the producer choose the partitions, which otherwise get one message each in turn. */
  readonly isKeyless?: boolean;
}

/**
 * Produces all messages, keeping `inFlight` of them unacknowledged at a time, and returns the
 * statistics.
 */
export async function produceMany(producer: Producer, load: Load): Promise<Record<string, number>> {
  const value = new Uint8Array(load.size).fill(97);
  const samples = new Samples(load.messages);
  const { promise, resolve, reject } = Promise.withResolvers<void>();
  let sent = 0;
  const sendNext = () => {
    const sentAtMs = systemClock.monotonicMs();
    const message = load.isKeyless ? { value } : { value, partition: sent % load.partitions };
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
  const elapsedMs = systemClock.monotonicMs() - startMs;
  const { messages, size } = load;
  return { messages, ...rates(messages, size, elapsedMs), ...latencies(samples) };
}
