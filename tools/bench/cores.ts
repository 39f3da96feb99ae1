/**
 * This benchmark (`deno task bench cores`) runs the same load alternately on a server with one
 * broker process and on a server with two. It takes a minute.
 */

import { eventually, type Harness, withHarness } from "../harness/harness.ts";
import { Servers } from "../harness/servers.ts";
import { formatInteger, measureInterleaved, median, report, runBench } from "./figures.ts";
import { withServerMicros } from "./processor_time.ts";

const CORES = [1, 2];
const ROUNDS = 3;
const MESSAGES = 2_000_000;
const LOAD = ["produce", "--partitions", "8", "--in-flight", "10000", "--messages", `${MESSAGES}`];

/** Starts a server and returns a function that takes one measurement of it. */
async function serverWith(harness: Harness, cores: number) {
  const servers = new Servers(harness);
  const { pid } = await servers.started(1, "--cores", String(cores));
  await eventually("its brokers", async () => {
    const { brokers } = await servers.cluster.status();
    return brokers.filter(({ alive }) => alive).length === cores || null;
  });
  const children = Deno.readTextFileSync(`/proc/${pid}/task/${pid}/children`).match(/\d+/g) ?? [];
  return () =>
    withServerMicros([pid, ...children.map(Number)], async () => ({
      ...await runBench(harness, [...LOAD, "--bootstrap", servers.cluster.bootstrap]),
      operations: MESSAGES,
    }));
}

if (import.meta.main) {
  await withHarness(async (harness) => {
    const servers = await Promise.all(CORES.map((cores) => serverWith(harness, cores)));
    // The first round is a warm-up and is discarded.
    const results = await measureInterleaved(1 + ROUNDS, servers, (measure) => measure());
    const rows = results.map(([, ...rounds], at) => [
      CORES[at],
      formatInteger(median(rounds.map((one) => one.messagesPerSecond))),
      median(rounds.map((one) => one.serverMicros)).toFixed(2),
    ]);
    const titles = ["`--cores`", "messages/s", "server's us a message"];
    await report(null, titles, rows);
  });
}
