/**
 * `deno task bench queue-costs` compares the CPU time of 1,000 jobs, of a backup and of a restore on
 * one server with 50 queues and on one with 500. It counts the server and the command, and needs Linux.
 */

import { mapConcurrently } from "../../lib/cli/backup/concurrency.ts";
import { Client, type Queue } from "../../lib/client/mod.ts";
import { freeAddress, type Harness, sleep, withHarness } from "../harness/harness.ts";
import { formatInteger, median, report } from "./figures.ts";
import { endedChildrenMicros, spentMicros } from "./processor_time.ts";

const QUEUE_COUNTS = [50, 500];
const JOBS = 1_000;
const CONCURRENCY = 32;
/** The first rounds of jobs and of backups also pay for the compilation of their code. */
const ROUNDS = 3;
/** The time for the histories to be written, and for the partitions to become idle. */
const SETTLE_MS = 3_000;
const PATIENCE_MS = 300_000;

const TARGETS = { restore: 12, backup: 12, jobs: 2 };
const TITLES = { restore: "a restore", backup: "a backup", jobs: "1,000 jobs, spread over all" };
type Costs = Record<keyof typeof TARGETS, number>;

async function startServer(harness: Harness) {
  const address = freeAddress();
  const data = harness.temporaryDirectory();
  const process = harness.start("server", "--listen", address, "--data", data);
  await process.line("stderr", /registered/, { timeoutMs: PATIENCE_MS });
  /** Returns the milliseconds of CPU time of the server, and of the commands that `work` runs. */
  const costOf = async (work: () => Promise<unknown>): Promise<number> => {
    const spent = () => spentMicros([process.pid]) + endedChildrenMicros();
    const before = spent();
    await work();
    return (spent() - before) / 1_000;
  };
  const run = async (...words: string[]): Promise<void> => {
    const command = harness.start("cluster", ...words, "--bootstrap", address);
    if (await command.status(PATIENCE_MS) !== 0) throw new Error(command.text("stderr"));
  };
  return { address, process, costOf, run };
}

async function medianOfRounds(measure: () => Promise<number>): Promise<number> {
  const costs: number[] = [];
  for (let round = 0; round < ROUNDS; round += 1) costs.push(await measure());
  await sleep(SETTLE_MS);
  return median(costs);
}

async function runJobs(queues: readonly Queue<number, number>[], count: number): Promise<void> {
  await mapConcurrently(Array.from({ length: count }, (_, at) => at), CONCURRENCY, async (at) => {
    await (await queues[at % queues.length].add(at)).result({ timeoutMs: PATIENCE_MS });
  });
}

async function measure(harness: Harness, count: number): Promise<Costs> {
  const source = await startServer(harness);
  const client = await Client.connect({ bootstrap: [source.address] });
  harness.defer(() => client.close());
  const queues = Array.from({ length: count }, (_, at) => client.queue<number, number>(`q-${at}`));
  const workers = await mapConcurrently(queues, CONCURRENCY, async (queue) => {
    const worker = queue.process((job) => job.data);
    await worker.ready;
    return worker;
  });
  await runJobs(queues, count);
  await sleep(SETTLE_MS);
  const jobs = await medianOfRounds(() => source.costOf(() => runJobs(queues, JOBS)));
  await Promise.all(workers.map((worker) => worker.stop()));
  const file = harness.temporaryPath("backup");
  const backUp = () => source.run("backup", file, "--overwrite");
  const backup = await medianOfRounds(() => source.costOf(backUp));
  await client.close();
  await source.process.kill();
  const target = await startServer(harness);
  return { jobs, backup, restore: await target.costOf(() => target.run("restore", file)) };
}

if (import.meta.main) {
  const costs: Costs[] = [];
  for (const count of QUEUE_COUNTS) costs.push(await withHarness((one) => measure(one, count)));
  const [few, many] = costs;
  const rows = (Object.keys(TARGETS) as (keyof Costs)[]).map((name) => {
    const ratio = many[name] / few[name];
    const target = `at most ${TARGETS[name]}: ${ratio <= TARGETS[name] ? "met" : "not met"}`;
    const times = costs.map((one) => formatInteger(one[name]));
    return [TITLES[name], ...times, ratio.toFixed(1), target];
  });
  const columns = QUEUE_COUNTS.map((count) => `${count} queues`);
  await report(null, ["CPU time, ms", ...columns, "ratio", "target"], rows);
}
