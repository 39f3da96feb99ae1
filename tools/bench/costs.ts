/**
 * This benchmark (`deno task bench costs`) measures the CPU time of three servers for bulk
 * messages, and for schedules that tick together. It prints medians and writes no file.
 *
 *     --only PART,...      bulk (which needs kcat) or schedules (default: both)
 *     --previous BINARY    also measures another build and a control, in alternating rounds
 *     --rounds N           the number of measurements (default 7)
 *     --partitions N,...   the partition counts of the bulk loads (default 1,8,64)
 */

import { parseArgs } from "@std/cli/parse-args";
import { resolve } from "@std/path";
import { binary, eventually, Harness, sleep } from "../harness/harness.ts";
import { measureInterleaved, median, refuse, report } from "./figures.ts";
import { CONTROL } from "./checkouts.ts";
import { startServers } from "./job_queues.ts";
import { KafkaClients } from "./peers/kafka_clients.ts";
import type { Nodes } from "./peers/peer.ts";
import { trilog } from "./peers/trilog.ts";
import { spentMicros, systemMicros } from "./processor_time.ts";

const MESSAGES = 100_000;
/** A broker's spare file grows with its first 450 MB, which a long-running broker no longer pays for. */
const BULK_WARM_UPS = 5;
/** The time in which the follower that was not needed for a commit catches up. */
const CATCH_UP_MS = 300;
const JOBS = 500;
const CONCURRENT_REQUESTS = 50;
const JOB_WARM_UPS = 1;
/** The schedules of each build tick once in this period, at a second of their own. */
const PERIOD_SECONDS = 10;
const SECONDS_BETWEEN_BUILDS = 2;
const DELAY_MS = 1_500;
/** A measurement starts this long before its jobs are due. */
const LEAD_MS = 200;
/** The time in which the outcomes of the last jobs are stored. */
const OUTCOMES_MS = 100;

/** CPU time in microseconds. */
interface Cost {
  readonly total: number;
  readonly system: number;
}

async function costOf(pids: readonly number[], run: () => Promise<unknown>): Promise<Cost> {
  const [total, system] = [spentMicros(pids), systemMicros(pids)];
  await run();
  return { total: spentMicros(pids) - total, system: systemMicros(pids) - system };
}

/** Returns a row of the table. `costs` has the rounds of each build, and `unit` divides them. */
function rowOf(title: string, unit: number, costs: readonly (readonly Cost[])[]): string[] {
  const format = (values: number[]) => String(Number((median(values) / unit).toPrecision(3)));
  const cells = costs.map((rounds) => {
    const system = format(rounds.map(({ system }) => system));
    return `${format(rounds.map(({ total }) => total))} (${system} in the kernel)`;
  });
  const others = costs.slice(1).flatMap((theirs, at) => {
    const ratios = costs[0].map(({ total }, round) => total / theirs[round].total);
    return [cells[at + 1], median(ratios).toFixed(2)];
  });
  return [title, cells[0], ...others];
}

async function measureBulk(
  harnesses: readonly Harness[],
  rounds: number,
  partitionCounts: readonly number[],
): Promise<string[][]> {
  const clients = KafkaClients.of(harnesses[0]);
  const builds: Nodes[] = [];
  for (const harness of harnesses) builds.push(await trilog(harness.binary).start(harness));
  const rows: string[][] = [];
  for (const [at, partitions] of partitionCounts.entries()) {
    const warmUps = at === 0 ? BULK_WARM_UPS : 1;
    const costs = await measureInterleaved(
      warmUps + rounds,
      builds,
      (nodes) =>
        costOf(nodes.pids(), async () => {
          await clients.librdkafka(nodes.kafka!, { partitions, size: 1_024, messages: MESSAGES });
          await sleep(CATCH_UP_MS);
        }),
    );
    const title = `librdkafka, 1 KiB, ${partitions} partition${
      partitions === 1 ? "" : "s"
    }: us a message`;
    rows.push(rowOf(title, MESSAGES, costs.map((all) => all.slice(warmUps))));
  }
  return rows;
}

/** Starts servers with a worker for each of two queues, of which one has the schedules. */
async function startJobs(harness: Harness, tickSecond: number) {
  const { pids, client } = await startServers(harness);
  const [scheduled, delayed] = ["scheduled", "delayed"].map((name) => {
    const queue = client.queue<string>(name);
    const counter = { jobsRun: 0 };
    const worker = queue.process(() => void (counter.jobsRun += 1), { concurrency: 100 });
    return Object.assign(counter, { queue, worker });
  });
  const cron = `${tickSecond}-59/${PERIOD_SECONDS} * * * * *`;
  const set = (number: number) =>
    scheduled.queue.schedules.set(`schedule-${number}`, { cron, data: "job" });
  for (let first = 0; first < JOBS; first += CONCURRENT_REQUESTS) {
    await Promise.all(Array.from({ length: CONCURRENT_REQUESTS }, (_, at) => set(first + at)));
  }
  const costOfNextJobs = async (state: { jobsRun: number }, dueInMs: number) => {
    await sleep(dueInMs - LEAD_MS);
    const expected = state.jobsRun + JOBS;
    return await costOf(pids, async () => {
      await eventually("the jobs", () => state.jobsRun >= expected);
      await sleep(OUTCOMES_MS);
    });
  };
  return {
    stopWorkers: () => Promise.all([scheduled.worker.stop(), delayed.worker.stop()]),
    costOfTicks() {
      const periodMs = PERIOD_SECONDS * 1_000;
      const sinceLeadMs = (Date.now() + LEAD_MS - tickSecond * 1_000) % periodMs;
      return costOfNextJobs(scheduled, periodMs - sinceLeadMs + LEAD_MS);
    },
    async costOfDelayed() {
      const dueMs = Date.now() + DELAY_MS;
      await delayed.queue.addMany(Array(JOBS).fill({ data: "job", delayMs: DELAY_MS }));
      return await costOfNextJobs(delayed, dueMs - Date.now());
    },
  };
}

async function measureSchedules(
  harnesses: readonly Harness[],
  rounds: number,
): Promise<string[][]> {
  const builds: Awaited<ReturnType<typeof startJobs>>[] = [];
  for (const [at, harness] of harnesses.entries()) {
    builds.push(await startJobs(harness, at * SECONDS_BETWEEN_BUILDS));
  }
  const [ticks, delayed] = [builds.map((): Cost[] => []), builds.map((): Cost[] => [])];
  for (let round = 0; round < JOB_WARM_UPS + rounds; round += 1) {
    for (const [at, build] of builds.entries()) ticks[at].push(await build.costOfTicks());
    for (const [at, build] of builds.entries()) delayed[at].push(await build.costOfDelayed());
  }
  await Promise.all(builds.map((build) => build.stopWorkers()));
  const measured = (costs: Cost[][]) => costs.map((all) => all.slice(JOB_WARM_UPS));
  return [
    rowOf(`${JOBS} schedules tick, and their jobs run: ms`, 1_000, measured(ticks)),
    rowOf(`${JOBS} delayed jobs become due and run: ms`, 1_000, measured(delayed)),
  ];
}

const flags = parseArgs(Deno.args, {
  string: ["only", "previous", "rounds", "partitions"],
  default: { only: "bulk,schedules", rounds: "7", partitions: "1,8,64" },
  unknown: (word: string) => refuse(`there is no option ${word}`),
});
const parts = String(flags.only).split(",");
const rounds = Number(flags.rounds);
const partitionCounts = String(flags.partitions).split(",").map(Number);
if (parts.some((part) => part !== "bulk" && part !== "schedules")) {
  refuse("--only takes bulk, schedules");
}
if (![rounds, ...partitionCounts].every((count) => Number.isInteger(count) && count >= 1)) {
  refuse("--rounds and --partitions take whole numbers from 1");
}
const programs = [
  await binary(),
  ...typeof flags.previous === "string" ? [resolve(flags.previous), await binary()] : [],
];
const rows: string[][] = [];
for (const part of parts) {
  const harnesses = programs.map((program) => new Harness(program));
  try {
    rows.push(
      ...await (part === "bulk"
        ? measureBulk(harnesses, rounds, partitionCounts)
        : measureSchedules(harnesses, rounds)),
    );
  } catch (thrown) {
    for (const harness of harnesses) {
      console.log(`what the processes logged: ${harness.saveLogs()}`);
    }
    throw thrown;
  } finally {
    await Promise.all(harnesses.map((harness) => harness.dispose()));
  }
}
const others = programs.length > 1 ? ["previous", "ratio", CONTROL, "ratio"] : [];
await report(null, ["", "this build", ...others], rows);
