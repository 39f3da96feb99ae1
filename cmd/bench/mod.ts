/** `trilog bench`: how fast it is, here and now. */

import { unlessAborted } from "../../lib/base/abort.ts";
import { compressions } from "../../lib/queue/batch/compression.ts";
import { queueFlags } from "../../lib/tools/cli/common_flags.ts";
import {
  type Command,
  type CommandSpec,
  defineCommand,
  type Positionals,
} from "../../lib/tools/cli/command.ts";
import type { Flags, FlagValues } from "../../lib/tools/cli/flags.ts";
import { exitStatus } from "../../lib/tools/cli/program.ts";
import { systemClock } from "../../lib/base/system_clock.ts";
import type { Client } from "../../lib/queue/client/client.ts";
import type { Producer } from "../../lib/queue/client/producer.ts";
import { createTopicMethod, deleteTopicMethod } from "../../lib/queue/protocol/mod.ts";
import { measureFailover } from "./failover.ts";
import { printFigures, rates, rounded } from "./figures.ts";
import { type Load, produceMany } from "./produce.ts";
import { benchAtm, benchKv } from "./store.ts";
import { withClient } from "../../lib/tools/operations/queue_client.ts";

const loadFlags = {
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

/** What a measurement works on: a topic of its own, and a producer for it. */
interface Bench {
  readonly client: Client;
  readonly producer: Producer;
  readonly load: Pick<Load, "topic" | "partitions" | "size">;
}

/** A command that measures a load and prints the figures that `measure` resolves with. */
function loadCommand<const F extends Flags>(
  { measure, flags, lingerMs, ...spec }: Omit<CommandSpec<F, Positionals>, "run"> & {
    readonly lingerMs?: number;
    measure(bench: Bench, flags: FlagValues<F> & LoadFlags): Promise<object>;
  },
): Command {
  return defineCommand({
    ...spec,
    flags: { ...flags, ...loadFlags },
    interruption: "graceful",
    run({ flags: given, json, terminal, signal }) {
      const flags = given as FlagValues<F> & LoadFlags;
      return withTopic(flags, signal, async (client, topic) => {
        const { partitions, size, compression } = flags;
        const producer = client.producer({
          compression,
          ...(lingerMs === undefined ? {} : { lingerMs }),
        });
        await producer.prepare(topic);
        const load = { topic, partitions, size };
        const figures = await measure({ client, producer, load }, flags);
        return await printFigures(terminal, json, { ...load, ...figures });
      });
    },
  });
}

const produce = loadCommand({
  name: "produce",
  summary: "acknowledged messages a second, many in flight",
  examples: ["trilog bench produce", "trilog bench produce --size 1KiB --in-flight 10000 --json"],
  flags: {
    messages: { type: "integer", min: 1, default: "500000", help: "messages to send" },
    inFlight: { type: "integer", min: 1, default: "1000", help: "messages not yet acknowledged" },
  },
  async measure({ producer, load }, { messages, inFlight }) {
    await produceMany(producer, { ...load, messages: Math.min(messages, 50_000), inFlight });
    const figures = await produceMany(producer, { ...load, messages, inFlight });
    await producer.stop();
    return { inFlight, ...figures };
  },
});

const latency = loadCommand({
  name: "latency",
  summary: "time of one acknowledged message, one at a time",
  examples: ["trilog bench latency", "trilog bench latency --size 1KiB --messages 10000 --json"],
  flags: {
    messages: { type: "integer", min: 1, default: "3000", help: "messages to send" },
  },
  lingerMs: 0,
  async measure({ producer, load }, { messages }) {
    const inFlight = 1;
    await produceMany(producer, { ...load, messages: Math.min(messages, 500), inFlight });
    const figures = await produceMany(producer, { ...load, messages, inFlight });
    await producer.stop();
    return { inFlight, ...figures };
  },
});

const consume = loadCommand({
  name: "consume",
  summary: "messages a second read from the beginning",
  examples: ["trilog bench consume", "trilog bench consume --size 1KiB --partitions 4 --json"],
  flags: {
    messages: { type: "integer", min: 1, default: "500000", help: "messages to write and read" },
  },
  async measure({ client, producer, load }, { messages }) {
    await produceMany(producer, { ...load, messages, inFlight: 10_000 });
    await producer.stop();
    const startMs = systemClock.monotonicMs();
    const counts = await Promise.all(
      Array.from({ length: load.partitions }, (_, at) => readAll(client, load.topic, at)),
    );
    const tookMs = systemClock.monotonicMs() - startMs;
    const read = counts.reduce((sum, count) => sum + count, 0);
    return { messages: read, ...rates(read, load.size, tookMs) };
  },
});

const failover = defineCommand({
  name: "failover",
  summary: "gap in acknowledgements when a partition's leader is killed (-9)",
  details: "Runs a cluster of its own in a temporary directory, since it kills servers.",
  examples: ["trilog bench failover", "trilog bench failover --runs 10 --json"],
  flags: {
    runs: { type: "integer", min: 1, max: 100, default: "5", help: "leaders to kill" },
    basePort: { type: "integer", min: 1_024, max: 65_000, default: "19000", help: "as of `up`" },
  },
  interruption: "graceful",
  async run({ flags, json, terminal, signal }) {
    const gaps = await measureFailover(flags.basePort, flags.runs, terminal, signal);
    if (gaps === null) return exitStatus.interrupted;
    return await printFigures(terminal, json, {
      runs: gaps.count,
      p50Ms: rounded(gaps.quantile(0.5)),
      maxMs: rounded(gaps.max),
    });
  },
});

export const command = defineCommand({
  name: "bench",
  summary: "measure a running cluster",
  examples: ["trilog bench produce --in-flight 10000", "trilog bench latency --json"],
  subcommands: [produce, consume, latency, failover, benchKv, benchAtm],
});

async function readAll(client: Client, topic: string, partition: number): Promise<number> {
  const end = await client.offset(topic, partition, "latest");
  const reader = client.reader(topic, partition, { from: 0 });
  let count = 0;
  while (reader.offset < end) count += (await reader.next()).records.length;
  return count;
}

type TopicFlags = Parameters<typeof withClient>[0] & { readonly partitions: number };

/** Runs on a topic of its own, which is deleted at the end, after a failure and Ctrl-C, too. */
function withTopic(
  flags: TopicFlags,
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

const TOPIC_MS = 10_000;
