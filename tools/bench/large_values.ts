/**
 * This benchmark (`deno task bench large-values`) measures what waiting agents with large values cost
 * one server: its memory beyond that for small agents, and the disk space that remains after their
 * end. It fails if either misses its target. It needs Linux.
 *
 *     --minutes N    the longest wait for the disk space (default 5)
 */

import { parseArgs } from "@std/cli/parse-args";
import { walkSync } from "@std/fs";
import { dirname } from "@std/path";
import { Client } from "../../lib/client/mod.ts";
import { eventually, type Harness, nowMs, sleep, withHarness } from "../harness/harness.ts";
import { QueueCluster } from "../harness/queue_cluster.ts";
import { formatInteger, refuse, report } from "./figures.ts";

const AGENTS = 100;
const PAGES = 300;
const [SMALL_PAGE_BYTES, LARGE_PAGE_BYTES] = [10, 50_000];
const MIB = 1024 * 1024;
const TARGET_MIB = 100;
const SETTLING_MS = 30_000;
const PATIENCE_MS = 1_200_000;
/** A folder counts as the value partition if it has held this share of all values. */
const VALUE_SHARE = 0.5;

/** Returns the private memory of the server, once it has been idle for a while. */
async function settledMiB({ brokers: [server] }: QueueCluster): Promise<number> {
  await sleep(SETTLING_MS);
  const status = Deno.readTextFileSync(`/proc/${server.process.pid}/status`);
  return Number(/^RssAnon:\s+(\d+) kB$/m.exec(status)![1]) / 1024;
}

function filesIn(folder: string): { path: string; bytes: number }[] {
  return [...walkSync(folder, { includeDirs: false })]
    .map(({ path }) => ({ path, bytes: Deno.statSync(path).size }));
}

function totalBytes(files: readonly { readonly bytes: number }[]): number {
  return files.reduce((sum, { bytes }) => sum + bytes, 0);
}

/** Starts a server, and returns once all its agents wait. */
async function startAgents(harness: Harness, pageBytes: number) {
  const cluster = await QueueCluster.oneServer(harness);
  const client = await Client.connect({ bootstrap: [cluster.bootstrap] });
  harness.defer(() => client.close());
  const agents = client.workflow<number, void>("agents", { version: 1 });
  agents.process(async (job) => {
    for (let page = 0; page < PAGES; page += 1) {
      const text = `${job.data} ${page}`.padEnd(pageBytes, "x");
      if (await job.step(`page ${page}`, () => text) !== text) {
        throw new Error("a page has changed");
      }
    }
    await job.waitFor("end");
  }, { concurrency: 10 });
  const jobs = await Promise.all(Array.from({ length: AGENTS }, (_, at) => agents.add(at)));
  for (const job of jobs) {
    const isWaiting = async () => (await job.status()).state === "suspended";
    await eventually("an agent to wait", isWaiting, PATIENCE_MS);
  }
  const waitingMiB = await settledMiB(cluster);
  await cluster.crashAll();
  return { cluster, jobs, waitingMiB, restartedMiB: await settledMiB(cluster) };
}

type Agents = Awaited<ReturnType<typeof startAgents>>;

/** Ends the agents, and waits until their value partition has only its open segment. */
async function endAgents({ cluster, jobs }: Agents, minutes: number) {
  const before = await eventually("a list of the files", () => filesIn(cluster.data));
  const [folder] = [...Map.groupBy(before, ({ path }) => dirname(path))]
    .find(([, files]) => totalBytes(files) > VALUE_SHARE * AGENTS * PAGES * LARGE_PAGE_BYTES)!;
  for (const job of jobs) await job.signal("end");
  for (const job of jobs) await job.result();
  const endedMs = nowMs();
  for (;; await sleep(1_000)) {
    const files = await eventually("a list of the files", () => filesIn(cluster.data));
    const segments = files.filter(({ path }) =>
      dirname(path) === folder && path.endsWith(".segment")
    );
    const seconds = (nowMs() - endedMs) / 1_000;
    if (segments.length <= 1 || seconds > 60 * minutes) return { before, files, segments, seconds };
  }
}

async function measure(harness: Harness, minutes: number): Promise<boolean> {
  const [small, large] = await Promise.all(
    [SMALL_PAGE_BYTES, LARGE_PAGE_BYTES].map((bytes) => startAgents(harness, bytes)),
  );
  const memory = (["waitingMiB", "restartedMiB"] as const)
    .map((when) => [small[when], large[when], large[when] - small[when]]);
  await report(
    "large-values-memory",
    ["private memory, MiB", "small", "15 MB each", "difference"],
    [
      ["while the agents wait", ...memory[0].map(formatInteger)],
      ["after `kill -9` and a restart", ...memory[1].map(formatInteger)],
    ],
  );
  const { before, files, segments, seconds } = await endAgents(large, minutes);
  await report("large-values-disk", ["disk", "15 MB each"], [
    ["data directory while the agents wait, MiB", formatInteger(totalBytes(before) / MIB)],
    ["seconds from their end to the next rows", formatInteger(seconds)],
    ["segments of the value partition", formatInteger(segments.length)],
    ["their size, MiB", formatInteger(totalBytes(segments) / MIB)],
    ["data directory, MiB", formatInteger(totalBytes(files) / MIB)],
  ]);
  return segments.length === 1 && memory.every(([, , difference]) => difference < TARGET_MIB);
}

if (import.meta.main) {
  const { minutes } = parseArgs(Deno.args, { string: ["minutes"], default: { minutes: "5" } });
  if (!(Number(minutes) > 0)) refuse("--minutes takes a number above 0");
  if (!await withHarness((harness) => measure(harness, Number(minutes)))) {
    console.error(
      `Missed a target: under ${TARGET_MIB} MiB more memory, and only the open segment`,
    );
    Deno.exit(1);
  }
}
