/** This module measures one kind of client during a burst, a surge and a lasting overload. */

import { eventually, nowMs } from "../../harness/harness.ts";
import { formatInteger } from "../figures.ts";
import { memoryMiB } from "../processor_time.ts";
import type { Cluster, Figure } from "./cluster.ts";
import { Load } from "./load.ts";
import { PATIENCE_MS, type Sender } from "./senders.ts";

const TOPIC = "load";
const PERCENT_OF_CORE = 10;
const WARM_UP_CALLS = 10_000;
const WARM_UP_MS = 10_000;
const MAX_CAPACITY_MS = 10_000;
const SURGE = { factor: 5, forMs: 5_000 };
const MAX_RECOVERY_MS = 30_000;
/** A load has recovered when all calls of this period have succeeded. */
const RECOVERED_MS = 5_000;
const OVERLOADS = [{ factor: 2, minPercent: 70 }, { factor: 5, minPercent: 50 }];
/** It includes the ids and the state of several hundred thousand stored jobs. */
const MAX_MEMORY_MIB = 512;
const RUNNING_JOBS = 8;

/** `phaseMs` is the length of each measurement, and of the lead-in in which connections open. */
export async function measureSurges(
  cluster: Cluster,
  sender: Sender,
  phaseMs: number,
): Promise<Figure[]> {
  await cluster.start();
  const restarts = await keepJobsRunning(cluster);
  const failedInBurst = await burst(cluster, sender);
  const load = new Load(await sender.open(cluster, TOPIC));
  await load.closedLoop(sender.callers, WARM_UP_MS, WARM_UP_CALLS);
  const figures = await measureThrottled(cluster, load, sender.callers, phaseMs);
  return [
    ...figures,
    none(
      "jobs lost, repeated, or stored despite a refusal",
      await load.audit(await cluster.connect(), TOPIC),
    ),
    none("running jobs that started again", restarts()),
    none("links reported as broken", cluster.brokenLinks),
    none("refusals and failures in an unthrottled burst", failedInBurst),
  ];
}

function none(title: string, count: number): Figure {
  return { title, text: formatInteger(count), isMet: count === 0 };
}

/** Returns the number of failed calls, plus the refusals that a library has hidden by retrying. */
async function burst(cluster: Cluster, sender: Sender): Promise<number> {
  const load = new Load(await sender.open(cluster, "burst"));
  await Promise.all(Array.from({ length: sender.burst }, () => load.call()));
  const metrics = await (await fetch(`http://${cluster.addresses[1]}/metrics`)).text();
  const refusals = metrics.matchAll(/^trilog_overload_refusals_total\S* (\d+)$/gm)
    .reduce((sum, [, count]) => sum + Number(count), 0);
  return Math.max(refusals, sender.burst - load.counts.stored);
}

async function measureThrottled(
  cluster: Cluster,
  load: Load,
  callers: number,
  phaseMs: number,
): Promise<Figure[]> {
  await using _quota = cluster.throttle(PERCENT_OF_CORE);
  await load.closedLoop(callers, 3_000);
  const capacity = await load.closedLoop(callers, Math.min(phaseMs, MAX_CAPACITY_MS));
  const electionsBefore = cluster.elections;
  const figures = [
    { title: "capacity, jobs a second", text: formatInteger(capacity) },
    await measureRecovery(load, capacity),
  ];
  let unknownPercent = 0;
  for (const { factor, minPercent } of OVERLOADS) {
    await load.offer(factor * capacity, phaseMs);
    const before = { ...load.counts };
    const percent = 100 * await load.offer(factor * capacity, phaseMs) / capacity;
    const title = `% of it stored at ${factor} times the load`;
    figures.push({ title, text: formatInteger(percent), isMet: percent >= minPercent });
    const [unknown, stored, refused] = (["unknown", "stored", "refused"] as const)
      .map((outcome) => load.counts[outcome] - before[outcome]);
    unknownPercent = Math.max(unknownPercent, 100 * unknown / (unknown + stored + refused || 1));
  }
  const mib = Math.max(...cluster.servers.map(({ pid }) => memoryMiB(pid)));
  return [
    ...figures,
    {
      title: "% of calls without a clear outcome",
      text: unknownPercent.toFixed(1),
      isMet: unknownPercent < 1,
    },
    { title: "MiB of the largest server", text: String(mib), isMet: mib <= MAX_MEMORY_MIB },
    { title: "elections", text: String(cluster.elections - electionsBefore) },
  ];
}

async function measureRecovery(load: Load, capacity: number): Promise<Figure> {
  const title = "seconds to recover from a surge";
  await load.offer(SURGE.factor * capacity, SURGE.forMs);
  const endMs = nowMs();
  while (nowMs() - endMs < MAX_RECOVERY_MS + RECOVERED_MS + PATIENCE_MS) {
    await load.offer(capacity / 2, 2_000);
    const tookMs = Math.max(0, load.lastFailedMs - endMs);
    if (tookMs > MAX_RECOVERY_MS) break;
    if (load.answeredUntilMs < endMs + tookMs + RECOVERED_MS) continue;
    return { title, text: formatInteger(tookMs / 1_000), isMet: true };
  }
  return { title, text: `over ${MAX_RECOVERY_MS / 1_000}`, isMet: false };
}

/** Starts jobs whose leases must be renewed throughout. The result counts their further starts. */
async function keepJobsRunning(cluster: Cluster): Promise<() => number> {
  const queue = (await cluster.connect()).queue<number>("running");
  let starts = 0;
  const runForever = () => new Promise<void>(() => starts += 1);
  queue.process(runForever, { concurrency: 4 * RUNNING_JOBS, onError() {} });
  for (let at = 0; at < RUNNING_JOBS; at += 1) await queue.add(at);
  await eventually("the start of the jobs", () => starts >= RUNNING_JOBS);
  return () => starts - RUNNING_JOBS;
}
