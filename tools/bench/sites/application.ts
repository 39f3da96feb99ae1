/**
 * This program adds and runs jobs at one site. Its arguments are the servers, the token file, the CA's
 * file and a load, whose result it prints as JSON:
 *
 *     speed SECONDS          measures the highest rate and then a job's delay, each for this long,
 *                            and prints `begin` and `end` around each measurement
 *     steady RATE BACKLOG    adds delayed jobs, prints `ready`, and adds jobs until its input ends
 */

import { nowMs, sleep } from "../../harness/waiting.ts";
import { Client } from "../../../lib/client/mod.ts";

/** With this many queues, every site leads some of their partitions and coordinators. */
const QUEUES = 12;
const JOBS_IN_FLIGHT = 3_000;
/** The rate of new processes rises for several seconds, while their code is compiled. */
const HEAVY_LOAD = { inFlight: JOBS_IN_FLIGHT, pauseMs: 0, warmUpMs: 10_000 };
const LIGHT_LOAD = { inFlight: QUEUES / 2, pauseMs: 100, warmUpMs: 1_500 };
const DRAIN_MS = 60_000;
const WEEK_MS = 7 * 86_400_000;
const PADDING = "x".repeat(100);

export interface SpeedResult {
  /** The time of a TCP handshake with each server. */
  readonly roundTripsMs: number[];
  readonly delaysMs: number[];
  readonly jobsPerSecond: number;
}

export interface SteadyResult {
  readonly failedAdds: number;
  /** The number of acknowledged jobs that never ran. */
  readonly lostJobs: number;
  /** For each job that ran, the wall time of its `add` and the time from then until its start. */
  readonly jobs: { readonly addedAtMs: number; readonly delayMs: number }[];
}

const [servers, tokenFile, authorityFile, load, ...parameters] = Deno.args;
const client = await Client.connect({
  bootstrap: servers.split(","),
  token: Deno.readTextFileSync(tokenFile).trim(),
  tlsCa: Deno.readTextFileSync(authorityFile),
});
const queues = Array.from({ length: QUEUES }, (_, at) => client.queue<[string, string]>(`q${at}`));
/** The functions to call when a job starts, by its token. */
const starts = new Map<string, () => void>();
let jobCount = 0;

/** Resolves when the job is acknowledged. Its promise `started` resolves with its delay. */
async function add(): Promise<{ started: Promise<number> }> {
  const [token, beganMs] = [crypto.randomUUID(), nowMs()];
  const started = new Promise<number>((resolve) =>
    starts.set(token, () => resolve(nowMs() - beganMs))
  );
  await queues[jobCount++ % QUEUES].add([token, PADDING]);
  return { started };
}

/** Keeps some jobs in flight for a time, and returns the delays of those that started within it. */
async function closedLoop(
  { inFlight, pauseMs, warmUpMs }: typeof HEAVY_LOAD,
  forMs: number,
): Promise<number[]> {
  const fromMs = nowMs() + warmUpMs;
  setTimeout(() => console.log("begin"), warmUpMs);
  setTimeout(() => console.log("end"), warmUpMs + forMs);
  const delays: number[] = [];
  await Promise.all(Array.from({ length: inFlight }, async () => {
    while (nowMs() < fromMs + forMs) {
      const delayMs = await (await add()).started;
      if (nowMs() >= fromMs && nowMs() < fromMs + forMs) delays.push(delayMs);
      if (pauseMs > 0) await sleep(2 * Math.random() * pauseMs);
    }
  }));
  return delays;
}

async function roundTripMs(address: string): Promise<number> {
  const [hostname, port] = address.split(":");
  const times: number[] = [];
  for (let attempt = 0; attempt < 3; attempt += 1) {
    const beganMs = nowMs();
    (await Deno.connect({ hostname, port: Number(port) })).close();
    times.push(nowMs() - beganMs);
  }
  return Math.min(...times);
}

async function speed(seconds: number): Promise<SpeedResult> {
  // The rate comes first, so that the delays are those of compiled code.
  const { length } = await closedLoop(HEAVY_LOAD, seconds * 1_000);
  const delaysMs = await closedLoop(LIGHT_LOAD, seconds * 1_000);
  const roundTripsMs = await Promise.all(servers.split(",").map(roundTripMs));
  return { roundTripsMs, delaysMs, jobsPerSecond: length / seconds };
}

async function steady(perSecond: number, backlog: number): Promise<SteadyResult> {
  await Promise.all(Array.from(
    { length: backlog },
    (_, at) => queues[at % QUEUES].add(["", PADDING], { delayMs: WEEK_MS }),
  ));
  console.log("ready");
  let isEnded = false;
  void new Response(Deno.stdin.readable).text().then(() => isEnded = true);
  const jobs: SteadyResult["jobs"] = [];
  const runs: Promise<unknown>[] = [];
  let failedAdds = 0;
  for (const beganMs = nowMs(); !isEnded; await sleep(1_000 / perSecond)) {
    while (runs.length < (nowMs() - beganMs) * perSecond / 1_000) {
      const addedAtMs = Date.now();
      runs.push(
        add().then(
          async ({ started }) => jobs.push({ addedAtMs, delayMs: await started }),
          (error) => {
            console.error(error);
            failedAdds += 1;
          },
        ),
      );
    }
  }
  await Promise.race([Promise.all(runs), sleep(DRAIN_MS)]);
  return { failedAdds, lostJobs: runs.length - failedAdds - jobs.length, jobs };
}

const workers = queues.map((queue) =>
  queue.process(({ data: [token] }) => {
    starts.get(token)?.();
    starts.delete(token);
  }, { concurrency: JOBS_IN_FLIGHT / QUEUES })
);
await Promise.all(queues.map(async () => await (await add()).started));
const [first, second] = parameters.map(Number);
const result = load === "speed" ? await speed(first) : await steady(first, second);
// Jobs that a worker still holds would wait for their leases in the next run.
await Promise.all(workers.map((worker) => worker.stop()));
console.log(JSON.stringify(result));
Deno.exit(0);
