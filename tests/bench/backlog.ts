/**
 * `deno task bench:backlog`: rates and memory while a partition grows to 10 GB, and while all of that
 * is read and the producer goes on. Writes a table of docs/figures.md. Takes some minutes and 35 GB
 * of disk.
 */

import { nowMs, withHarness } from "../e2e/harness.ts";
import { QueueCluster } from "../e2e/queue_cluster.ts";
import { report, whole } from "./figures.ts";
import { load, silently } from "./load.ts";
import { memoryMiB } from "./processor_time.ts";

const MESSAGE_BYTES = 1_000;
const GIGABYTE_MESSAGES = 1e9 / MESSAGE_BYTES;
/** Gigabytes at which a row ends. */
const STEPS = [1, 4, 7, 10];

const perSecond = (count: number, tookMs: number) => whole(count / tookMs * 1_000);

/** Writes until `ended`, and looks at the brokers' memory every second. */
async function write(cluster: QueueCluster, ended: (sent: number) => boolean) {
  let mostMiB = 0;
  const looks = setInterval(() => {
    mostMiB = Math.max(mostMiB, ...cluster.brokers.map(({ process }) => memoryMiB(process.pid)));
  }, 1_000);
  const startMs = nowMs();
  const sent = await load(cluster.bootstrap, "backlog", MESSAGE_BYTES, ended);
  clearInterval(looks);
  const tookMs = nowMs() - startMs;
  return { written: perSecond(sent, tookMs), tookMs, mostMiB };
}

if (import.meta.main) {
  await withHarness(async (harness) => {
    const cluster = await QueueCluster.started(harness);
    await cluster.done(["topic", "create", "backlog", "--retention-bytes", "10GiB"]);
    const rows: (string | number)[][] = [];
    for (const [at, to] of STEPS.entries()) {
      const count = (to - (STEPS[at - 1] ?? 0)) * GIGABYTE_MESSAGES;
      const { written, mostMiB } = await write(cluster, (sent) => sent >= count);
      rows.push([`up to ${to} GB`, written, "-", mostMiB]);
      console.error(rows.at(-1));
    }
    const all = STEPS.at(-1)! * GIGABYTE_MESSAGES;
    const words = ["consume", "backlog", "--max", String(all), "--bootstrap", cluster.bootstrap];
    const consumer = silently(harness, ...words);
    const { written, tookMs, mostMiB } = await write(cluster, () => consumer.exited);
    if (await consumer.status() !== 0) throw new Error(consumer.text("stderr"));
    rows.push(["all of that is read", written, perSecond(all, tookMs), mostMiB]);
    const titles = ["backlog", "written/s", "read/s", "most MiB of a broker"];
    await report("backlog", titles, rows);
  });
}
