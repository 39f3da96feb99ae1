/**
 * This benchmark (`deno task bench job-memory`) measures the memory of three servers, a worker and
 * a producer during a steady rate of jobs, of which some are retried and some die, while workers
 * are killed. It prints a table after each sample, and checks at the end that every job has finished
 * or died.
 *
 *     --minutes N    the duration of the load (default 10)
 */

import { parseArgs } from "@std/cli/parse-args";
import { join } from "@std/path";
import { Client } from "../../lib/client/mod.ts";
import {
  eventually,
  type Harness,
  nowMs,
  type RunningProcess,
  sleep,
  withHarness,
} from "../harness/harness.ts";
import { Servers } from "../harness/servers.ts";
import { formatInteger, report } from "./figures.ts";
import { memoryMiB, spentMicros } from "./processor_time.ts";

const [TOPIC, DEAD_LETTERS, GROUP] = ["jobs", "dead-jobs", "workers"];
const WORKER = join(import.meta.dirname!, "job_memory_worker.ts");
const JOBS_PER_SECOND = 300;
const ENQUEUE_EVERY_MS = 100;
const KILL_EVERY_MS = 15_000;
const RETRIES = 3;
/** Messages and dead jobs are kept this long, so the stored state stops growing early in the run. */
const RETENTION_MS = 120_000;
const PADDING = "x".repeat(200);
/** The times of the samples, as fractions of the run. */
const SAMPLES = [0.1, 0.2, 0.4, 0.6, 0.8, 1];

/** One job in a hundred fails until it is dead, and one in ten fails once. */
function failuresOf(number: number): number {
  return number % 100 === 0 ? RETRIES + 1 : number % 10 === 1 ? 1 : 0;
}

/** Enqueues jobs, and regularly replaces the second of two workers. */
class JobLoad {
  readonly totals = { enqueued: 0, refused: 0, kills: 0 };
  readonly survivor: RunningProcess;
  private victim: RunningProcess;
  private readonly startMs = nowMs();
  private sent = 0;
  private readonly timers = [
    setInterval(() => this.enqueueDueJobs(), ENQUEUE_EVERY_MS),
    setInterval(() => this.replaceVictim(), KILL_EVERY_MS),
  ];

  constructor(private readonly client: Client, private readonly startWorker: () => RunningProcess) {
    this.survivor = startWorker();
    this.victim = startWorker();
  }

  stop(): void {
    for (const timer of this.timers) clearInterval(timer);
  }

  private enqueueDueJobs(): void {
    const due = (nowMs() - this.startMs) / 1_000 * JOBS_PER_SECOND;
    for (; this.sent < due; this.sent += 1) {
      const job = { number: this.sent, failures: failuresOf(this.sent), padding: PADDING };
      this.client.enqueue(TOPIC, job)
        .then(() => this.totals.enqueued += 1, () => this.totals.refused += 1);
    }
  }

  private replaceVictim(): void {
    this.victim.signal("SIGKILL");
    this.victim = this.startWorker();
    this.totals.kills += 1;
  }
}

async function startCluster(harness: Harness) {
  const servers = new Servers(harness);
  const bootstrap = servers.addresses.join(",");
  const pids = [1, 2, 3].map((number) => servers.start(number, "--join", bootstrap).pid);
  await servers.waitForSize(3, 3);
  const client = await Client.connect({ bootstrap: servers.addresses });
  harness.defer(() => client.close());
  for (const topic of [TOPIC, DEAD_LETTERS]) {
    await client.createTopic(topic, { retentionMs: RETENTION_MS });
  }
  await client.jobs(GROUP).configure({
    topics: [TOPIC],
    retries: RETRIES,
    backoffMs: 1_000,
    leaseMs: 5_000,
    deadLetters: DEAD_LETTERS,
    keepDeadMs: RETENTION_MS / 2,
  });
  return { bootstrap, pids, client };
}

/** Returns one column of the table, by the titles of its rows. */
async function sample(client: Client, pids: readonly number[], { survivor, totals }: JobLoad) {
  const memory = {
    ...Object.fromEntries(pids.map((pid, at) => [`server ${at + 1}, MiB`, memoryMiB(pid)])),
    "the worker that is never killed, MiB": memoryMiB(survivor.pid),
    "the producer, MiB": memoryMiB(Deno.pid),
  };
  const counts = await client.jobs(GROUP).counts();
  return {
    ...memory,
    "jobs completed": counts.completed,
    "failed attempts": counts.failedAttempts,
    "jobs that have died": await client.offset(DEAD_LETTERS, 0, "latest"),
    "dead jobs that are still listed": counts.dead,
    "workers killed (-9)": totals.kills,
  };
}

async function measure(harness: Harness, minutes: number): Promise<void> {
  const { bootstrap, pids, client } = await startCluster(harness);
  const words = [Deno.execPath(), "run", "-A", "--no-check", WORKER, bootstrap, TOPIC, GROUP];
  const load = new JobLoad(client, () => harness.startCommand(...words));
  const [startMs, startMicros] = [nowMs(), spentMicros(pids)];
  const titles = ["after"];
  const columns: Record<string, number>[] = [];
  try {
    for (const minute of SAMPLES.map((fraction) => fraction * minutes)) {
      await sleep(Math.max(0, startMs + minute * 60_000 - nowMs()));
      const column = await eventually("a sample", () => sample(client, pids, load));
      const percent = (spentMicros(pids) - startMicros) / (nowMs() - startMs) / 10;
      columns.push({ ...column, "all servers so far, % of a core": percent });
      titles.push(`${Number(minute.toFixed(2))} min`);
      const rows = Object.keys(columns[0])
        .map((title) => [title, ...columns.map((one) => formatInteger(one[title]))]);
      await report(null, titles, rows);
    }
  } finally {
    load.stop();
  }
  const { totals } = load;
  await eventually("the end of every job", async () => {
    const { completed } = await client.jobs(GROUP).counts();
    return completed + await client.offset(DEAD_LETTERS, 0, "latest") >= totals.enqueued;
  });
  console.log(`All ${formatInteger(totals.enqueued)} jobs have finished or died.`);
  if (totals.refused > 0) throw new Error(`Cannot enqueue all jobs: ${totals.refused} have failed`);
}

if (import.meta.main) {
  const { minutes } = parseArgs(Deno.args, {
    string: ["minutes"],
    default: { minutes: "10" },
  });
  if (!(Number(minutes) > 0)) {
    console.error("Cannot measure: --minutes takes a number above 0");
    Deno.exit(2);
  }
  await withHarness((harness) => measure(harness, Number(minutes)));
}
