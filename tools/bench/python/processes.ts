/** This module compares two handler processes with one, on jobs that need only the processor. */

import { assertEquals } from "@std/assert";
import { type Harness, nowMs } from "../../harness/harness.ts";
import { measureInterleaved, median, report } from "../figures.ts";
import { type Setting, startSetting } from "./worker.ts";

const COUNTS = [1, 2];
const WAIT = { timeoutMs: 300_000 };

/** Returns the jobs per second, from the time at which all processes have run a job. */
async function measure({ client, startWorker }: Setting, processes: number, jobs: number) {
  const worker = startWorker("busy_jobs", "--processes", `${processes}`);
  await worker.line("stderr", /is ready/);
  const queue = client.queue("busy");
  const run = async (count: number) => {
    const added = await Promise.all(Array.from({ length: count }, () => queue.add(null)));
    // Waiting for all at once would take CPU time from the worker.
    await added.at(-1)!.result(WAIT);
    return added;
  };
  const pids = new Set<unknown>();
  while (pids.size < processes) for (const job of await run(4)) pids.add(await job.result(WAIT));
  const startMs = nowMs();
  for (const job of (await run(jobs)).slice(-10)) await job.result(WAIT);
  const rate = 1_000 * jobs / (nowMs() - startMs);
  assertEquals(await worker.terminate(), 0, worker.text("stderr"));
  return rate;
}

export async function compareProcesses(
  harness: Harness,
  jobs: number | null,
  rounds: number,
): Promise<void> {
  const setting = await startSetting(harness);
  const round = (count: number) => measure(setting, count, jobs ?? 100);
  const rates = await measureInterleaved(rounds, COUNTS, round);
  await report(
    null,
    ["processes", "jobs per second", "slowest and fastest round", "divided by one process's rate"],
    COUNTS.map((count, at) => [
      `${count}`,
      median(rates[at]).toFixed(1),
      [Math.min(...rates[at]), Math.max(...rates[at])].map((rate) => rate.toFixed(1)).join(" to "),
      (median(rates[at]) / median(rates[0])).toFixed(2),
    ]),
  );
  console.log("The target is 1.7 times the rate of one process.");
}
