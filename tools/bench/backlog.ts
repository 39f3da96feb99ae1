/**
 * This benchmark (`deno task bench backlog`) measures throughput and memory while a partition grows
 * to 10 GB, and then while a consumer reads the whole backlog and the producer continues. It takes
 * several minutes and needs 35 GB of disk space.
 */

import { nowMs, withHarness } from "../harness/harness.ts";
import { QueueCluster } from "../harness/queue_cluster.ts";
import { formatInteger, report } from "./figures.ts";
import { load, startWithoutOutput } from "./load.ts";
import { memoryMiB } from "./processor_time.ts";

const MESSAGE_BYTES = 1_000;
const GIGABYTE_MESSAGES = 1e9 / MESSAGE_BYTES;
/** The partition size, in gigabytes, at which each row of the table ends. */
const STEPS = [1, 4, 7, 10];

const perSecond = (count: number, tookMs: number) => formatInteger(count / tookMs * 1_000);

/** Produces messages until `ended` returns true, and samples the brokers' memory every second. */
async function write(cluster: QueueCluster, ended: (sent: number) => boolean) {
  let peakMiB = 0;
  const sampler = setInterval(() => {
    peakMiB = Math.max(peakMiB, ...cluster.brokers.map(({ process }) => memoryMiB(process.pid)));
  }, 1_000);
  const startMs = nowMs();
  const sent = await load(cluster.bootstrap, "backlog", MESSAGE_BYTES, ended);
  clearInterval(sampler);
  const tookMs = nowMs() - startMs;
  return { written: perSecond(sent, tookMs), tookMs, mostMiB: peakMiB };
}

if (import.meta.main) {
  await withHarness(async (harness) => {
    const cluster = await QueueCluster.started(harness);
    await cluster.runOk(["topic", "create", "backlog", "--retention-bytes", "10GiB"]);
    const rows: (string | number)[][] = [];
    for (const [at, to] of STEPS.entries()) {
      const count = (to - (STEPS[at - 1] ?? 0)) * GIGABYTE_MESSAGES;
      const { written, mostMiB: peakMiB } = await write(cluster, (sent) => sent >= count);
      rows.push([`up to ${to} GB`, written, "-", peakMiB]);
      console.error(rows.at(-1));
    }
    const all = STEPS.at(-1)! * GIGABYTE_MESSAGES;
    const words = ["consume", "backlog", "--max", String(all), "--bootstrap", cluster.bootstrap];
    const consumer = startWithoutOutput(harness, ...words);
    const { written, tookMs, mostMiB: peakMiB } = await write(cluster, () => consumer.exited);
    if (await consumer.status() !== 0) throw new Error(consumer.text("stderr"));
    rows.push(["while the backlog is read", written, perSecond(all, tookMs), peakMiB]);
    const titles = ["backlog", "written/s", "read/s", "peak MiB of a broker"];
    await report(null, titles, rows);
  });
}
