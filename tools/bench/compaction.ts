/**
 * This benchmark (`deno task bench compaction`) fills a partition on three servers, turns on
 * compaction, and measures its first round and the latency of a producer meanwhile.
 *
 *     --rounds N    the number of measurements, of which the median is used (default 3)
 */

import { parseArgs } from "@std/cli/parse-args";
import { Samples } from "../../lib/cli/bench/measurement.ts";
import { Client } from "../../lib/client/mod.ts";
import { configureTopicMethod } from "../../lib/protocol/mod.ts";
import {
  eventually,
  type RunningProcess,
  sleep,
  TIMEOUT_MS,
  withHarness,
} from "../harness/harness.ts";
import { Servers } from "../harness/servers.ts";
import { formatInteger, median, report } from "./figures.ts";

const MESSAGES = 600_000;
const KEY_BYTES = 10;
const VALUE = new Uint8Array(200).fill(97);
/** The keys are written in turn, so these numbers decide how many messages survive. */
const KEY_COUNTS = [10_000, 300_000];
const IN_FLIGHT = 5_000;
const PROBE_EVERY_MS = 2;
const BASELINE_MS = 1_500;

/** The fields of the log lines at the start and the end of a round of compaction. */
interface LogLine {
  readonly time: string;
  readonly before: number;
  readonly dropped: number;
}

/** A message of the producer. Its times are those of the wall clock, like the times of the log. */
interface Probe {
  readonly sentMs: number;
  readonly latencyMs: number;
}

type Figures = Awaited<ReturnType<typeof measureRound>>;

async function fill(client: Client, topic: string, keys: number): Promise<void> {
  const producer = client.producer();
  let sent = 0;
  const sendInTurn = async () => {
    while (sent < MESSAGES) {
      const key = String(sent++ % keys).padStart(KEY_BYTES, "0");
      await producer.send(topic, { key, value: VALUE });
    }
  };
  await Promise.all(Array.from({ length: IN_FLIGHT }, sendInTurn));
  await producer.stop();
}

/** Sends messages without waiting for earlier ones, until `until` settles. */
async function probe(client: Client, topic: string, until: Promise<unknown>): Promise<Probe[]> {
  const producer = client.producer({ lingerMs: 0 });
  const probes: Promise<Probe>[] = [];
  const send = async () => {
    const [sentMs, startMs] = [Date.now(), performance.now()];
    await producer.send(topic, { key: "probe", value: VALUE });
    return { sentMs, latencyMs: performance.now() - startMs };
  };
  const timer = setInterval(() => probes.push(send()), PROBE_EVERY_MS);
  await until.finally(() => clearInterval(timer));
  await producer.stop();
  return await Promise.all(probes);
}

function latenciesBetween(probes: readonly Probe[], fromMs: number, toMs: number): Samples {
  const samples = new Samples(probes.length);
  for (const { sentMs, latencyMs } of probes) {
    if (sentMs >= fromMs && sentMs < toMs) samples.add(latencyMs);
  }
  return samples;
}

/** Turns on compaction, and returns the log lines at the start and the end of its first round. */
async function compact(client: Client, servers: readonly RunningProcess[], topic: string) {
  await client.managers.request(configureTopicMethod, {
    requestId: client.newRequestId(),
    name: topic,
    retentionBytes: null,
    retentionMs: null,
    options: [{ name: "cleanup.policy", value: "compact" }],
    ifChecksum: null,
  }, TIMEOUT_MS);
  const logged = (message: string): Promise<LogLine> =>
    eventually(`the log line "${message}"`, () => {
      const line = servers.flatMap((server) => server.lines("stderr"))
        .find((line) => line.includes(`"message":"${message}"`) && line.includes(`"${topic}/0"`));
      return line === undefined ? null : JSON.parse(line);
    });
  const end = await logged("compacted");
  return { start: await logged("compacting"), end };
}

async function measureRound(
  client: Client,
  servers: readonly RunningProcess[],
  topic: string,
  keys: number,
) {
  await client.createTopic(topic);
  await fill(client, topic, keys);
  const compacted = sleep(BASELINE_MS).then(() => compact(client, servers, topic));
  const probes = await probe(client, topic, compacted);
  const { start, end: { time, before: messages, dropped } } = await compacted;
  await client.deleteTopic(topic);
  // The producer's own key may survive too.
  if (messages - dropped > keys + 1) {
    throw new Error(`Cannot compact ${topic}: ${messages - dropped} messages are left`);
  }
  const [startMs, endMs] = [start.time, time].map(Date.parse);
  const perSecond = messages / (endMs - startMs) * 1_000;
  const before = latenciesBetween(probes, startMs - BASELINE_MS, startMs);
  const during = latenciesBetween(probes, startMs, endMs);
  return { messages, dropped, perSecond, before, during };
}

/** Returns the medians of the rounds, by the titles of their rows. */
function columnOf(rounds: readonly Figures[]): Record<string, string> {
  const middle = (figure: (round: Figures) => number) => median(rounds.map(figure));
  const latencies = (period: "before" | "during") =>
    [0.5, 0.99, 1].map((part) => middle((round) => round[period].quantile(part)).toFixed(1))
      .join(" / ");
  const perSecond = middle((round) => round.perSecond);
  return {
    "messages compacted": formatInteger(middle(({ messages }) => messages)),
    "messages removed": formatInteger(middle(({ dropped }) => dropped)),
    "messages/s": formatInteger(perSecond),
    "MB/s of keys and values": formatInteger(perSecond * (KEY_BYTES + VALUE.length) / 1e6),
    "a producer before: median / p99 / slowest ms": latencies("before"),
    "the producer meanwhile": latencies("during"),
    "rounds": String(rounds.length),
  };
}

if (import.meta.main) {
  const flags = parseArgs(Deno.args, {
    string: ["rounds"],
    default: { rounds: "3" },
  });
  await withHarness(async (harness) => {
    const cluster = new Servers(harness);
    const logging = ["--log-level", "debug", "--log-format", "json"];
    const servers = [1, 2, 3]
      .map((number) => cluster.start(number, "--join", cluster.addresses.join(","), ...logging));
    await cluster.waitForSize(3, 3);
    const client = await Client.connect({ bootstrap: cluster.addresses });
    harness.defer(() => client.close());
    const results = KEY_COUNTS.map((): Figures[] => []);
    // The table is printed after each round, so that a failure does not lose the earlier ones.
    for (let round = 1; round <= Number(flags.rounds); round += 1) {
      for (const [at, keys] of KEY_COUNTS.entries()) {
        results[at].push(await measureRound(client, servers, `keys-${keys}-${round}`, keys));
      }
      const columns = results.map(columnOf);
      await report(
        null,
        ["", ...KEY_COUNTS.map((keys) => `${formatInteger(keys)} keys`)],
        Object.keys(columns[0]).map((title) => [title, ...columns.map((column) => column[title])]),
      );
    }
  });
}
