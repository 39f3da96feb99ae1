/** This module measures elections and the waits of jobs while syncs are slow. */

import { compileShim, ShimControl } from "../../../lib/verify/chaos/shim.ts";
import { nowMs, sleep } from "../../harness/harness.ts";
import type { Cluster, Figure } from "./cluster.ts";

const QUEUES = 6;
const ADD_INTERVAL_MS = 250;
const SYNCS_MS = [200, 400, 700, 1_000];
const SYNCS = { leadInMs: 8_000, measuredMs: 15_000 };
/** A series of elections affects all 17 internal Raft groups, and each of them repeatedly. */
const MAX_ELECTIONS = 5;
const SLOW_DISK = { leadInMs: 60_000, measuredMs: 30_000 };
const MAX_WAIT_MS = 5_000;

/** With one server down, every commit needs the slow disk. */
export async function measureSyncs(cluster: Cluster): Promise<Figure[]> {
  const { disks, addJobs } = await startWorkers(cluster);
  await cluster.servers[2].kill();
  const figures: Figure[] = [];
  for (const syncMs of SYNCS_MS) {
    disks[1].set("syncDelayMs", syncMs);
    await addJobs(SYNCS.leadInMs);
    const before = cluster.elections;
    await addJobs(SYNCS.measuredMs);
    const count = cluster.elections - before;
    const title = `elections in ${SYNCS.measuredMs / 1_000} s with syncs of ${syncMs} ms`;
    figures.push({ title, text: String(count), isMet: count <= MAX_ELECTIONS });
  }
  requireDelays(disks[1]);
  return figures;
}

/** `delayMs` returns the duration of a sync that begins now on the first server. */
export async function measureSlowDisk(
  cluster: Cluster,
  what: string,
  delayMs: () => number,
): Promise<Figure[]> {
  const { disks: [disk], addJobs, startedMs } = await startWorkers(cluster);
  const timer = setInterval(() => disk.set("syncDelayMs", Math.round(delayMs())), 50);
  cluster.harness.defer(() => clearInterval(timer));
  const early = await addJobs(SLOW_DISK.leadInMs);
  const fromMs = nowMs();
  const jobs = [
    ...early.filter(({ hasFailed }) => !hasFailed),
    ...await addJobs(SLOW_DISK.measuredMs),
  ];
  await sleep(MAX_WAIT_MS);
  requireDelays(disk);
  const waitMs = Math.max(
    ...jobs.map(({ addedMs }) => (startedMs.get(addedMs) ?? nowMs()) - Math.max(addedMs, fromMs)),
  );
  const title = `longest wait in seconds beside ${what}`;
  return [{ title, text: (waitMs / 1_000).toFixed(1), isMet: waitMs <= MAX_WAIT_MS }];
}

function requireDelays(disk: ShimControl): void {
  if (disk.get("syncsDelayed") === 0) throw new Error("Cannot measure: no sync was delayed");
}

async function startWorkers(cluster: Cluster) {
  const { harness } = cluster;
  const shim = await compileShim(harness.temporaryDirectory());
  if (!("path" in shim)) throw new Error(`Cannot delay syncs: ${shim.unavailableReason}`);
  const disks: ShimControl[] = [];
  await cluster.start((data) => {
    const disk = new ShimControl(shim.path, harness.temporaryPath("control"), data);
    harness.defer(() => disk.close());
    disks.push(disk);
    return disk.env;
  });
  const client = await cluster.connect();
  const queues = Array.from({ length: QUEUES }, (_, at) => client.queue<number>(`q${at}`));
  // A job is identified by the time at which it was added.
  const startedMs = new Map<number, number>();
  for (const queue of queues) {
    queue.process(({ data }) => startedMs.getOrInsert(data, nowMs()), {
      concurrency: 10,
      onError() {},
    });
    await (await queue.add(0)).result();
  }
  await harness.runOk(["cluster", "status", "--wait", "--bootstrap", cluster.bootstrap]);
  const addJobs = async (forMs: number) => {
    const jobs: { readonly addedMs: number; hasFailed: boolean }[] = [];
    for (const endMs = nowMs() + forMs; nowMs() < endMs; await sleep(ADD_INTERVAL_MS)) {
      const job = { addedMs: nowMs(), hasFailed: false };
      queues[jobs.push(job) % QUEUES].add(job.addedMs).catch(() => job.hasFailed = true);
    }
    return jobs;
  };
  return { disks, addJobs, startedMs };
}
