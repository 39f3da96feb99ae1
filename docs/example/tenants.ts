// 500 tenants share one queue, and one of them sends 20,000 jobs at once. This program shows how
// long the others wait. Kill any one server of three while it runs. In a clone,
// `deno task suite tenants` runs it.

import process from "node:process";
import { setTimeout as sleep } from "node:timers/promises";
import { Client } from "trilog";

const TENANTS = 500;
const FLOOD_JOBS = 20_000;
const JOBS_OF_OTHERS = 4;
const KEY_CONCURRENCY = 10;
const WORKERS = 4;
const WORKER_CONCURRENCY = 8;
const WORK_MS = 5;

interface Task {
  readonly tenant: string;
  readonly number: number;
  readonly sentAtMs: number;
}

const { TRILOG_BOOTSTRAP = "127.0.0.1:9001" } = process.env;
const client = await Client.connect({ bootstrap: TRILOG_BOOTSTRAP.split(",") });
const sync = client.queue<Task>("sync", {
  perKey: { concurrency: KEY_CONCURRENCY },
  leaseMs: 5_000,
});

const unfinished = new Set<number>();
const running = new Map<string, number>();
const waitsMs: number[] = [];
let [added, repeated, mostRunning, floodLeft] = [0, 0, 0, FLOOD_JOBS];

function jobOf(tenant: string) {
  unfinished.add(added);
  return { key: tenant, data: { tenant, number: added++, sentAtMs: Date.now() } };
}

async function handle({ data: { tenant, number, sentAtMs } }: { data: Task }) {
  const waitedMs = Date.now() - sentAtMs;
  running.set(tenant, (running.get(tenant) ?? 0) + 1);
  mostRunning = Math.max(mostRunning, running.get(tenant)!);
  await sleep(WORK_MS);
  running.set(tenant, running.get(tenant)! - 1);
  if (!unfinished.delete(number)) repeated += 1;
  else if (tenant === "flood") floodLeft -= 1;
  else waitsMs.push(waitedMs);
}

/** Each of the other tenants adds a few jobs, which together arrive at about 200 a second. */
async function addOthers() {
  const adds = [];
  for (let at = 0; at < (TENANTS - 1) * JOBS_OF_OTHERS; at += 1) {
    const { data, key } = jobOf(`tenant-${at % (TENANTS - 1)}`);
    adds.push(sync.add(data, { key }));
    await sleep(5);
  }
  await Promise.all(adds);
}

const before = await sync.counts();
await sync.addMany(Array.from({ length: FLOOD_JOBS }, () => jobOf("flood")));
console.log(`one tenant has added ${FLOOD_JOBS} jobs, and ${TENANTS - 1} others add theirs now`);
const startMs = Date.now();
const workers = Array.from(
  { length: WORKERS },
  () => sync.process(handle, { concurrency: WORKER_CONCURRENCY }),
);
await addOthers();
console.log(`the others have added their jobs, while the large tenant has ${floodLeft} left`);

// The cluster says when the work has ended, so a lost job would remain in `unfinished`.
for (;; await sleep(250)) {
  const { ready, delayed, running, unscanned } = await sync.counts();
  if (ready + delayed + running + unscanned === 0) break;
}
const seconds = ((Date.now() - startMs) / 1_000).toFixed(1);
await Promise.all(workers.map((worker) => worker.stop()));
const completed = (await sync.counts()).completed - before.completed;
client.close();

waitsMs.sort((left, right) => left - right);
const wait = (share: number) => `${waitsMs[Math.ceil(share * waitsMs.length) - 1]} ms`;
console.log(`the large tenant's last job ended after ${seconds} s`);
console.log(`the others waited: median ${wait(0.5)}, 90% ${wait(0.9)}, longest ${wait(1)}`);
console.log(
  `most jobs of one tenant at a time: ${mostRunning}, with a limit of ${KEY_CONCURRENCY} ` +
    `and ${WORKERS * WORKER_CONCURRENCY} slots in the workers`,
);
console.log(
  `jobs: ${added} added, ${completed} completed, ${unfinished.size} lost, ${repeated} repeated`,
);
if (unfinished.size > 0 || completed !== added || mostRunning > KEY_CONCURRENCY) {
  process.exitCode = 1;
}
