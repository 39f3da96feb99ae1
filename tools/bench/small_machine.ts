/**
 * This benchmark (`deno task bench small-machine`) runs one server in 256 MiB. It holds a million
 * waiting jobs in 100 queues with histories, while workers complete jobs with results and a producer
 * replaces them. After four fifths of the time the server is killed and restarted, and the load
 * continues. The benchmark fails if the server exceeds the limit, exits, refuses a job, stops
 * completing jobs, or leaves finished jobs out of a history. It needs Linux.
 *
 * A cgroup enforces the limit if one can be created, and the server must then detect it. Otherwise
 * the server gets `--memory`. Its anonymous memory, for which a kernel kills it, is always sampled.
 *
 *     --minutes N    the duration of the load (default 60)
 *     --rate N       the jobs a second of all queues together (default 40)
 *     --bursts       sends bursts of large requests instead, which takes about a minute
 */

import { parseArgs } from "@std/cli/parse-args";
import { join } from "@std/path";
import { toTrilogError } from "../../lib/base/errors.ts";
import { Client, type Queue } from "../../lib/client/mod.ts";
import { summaryOf } from "../../lib/protocol/jobs/job_history.ts";
import {
  eventually,
  freeAddress,
  type Harness,
  nowMs,
  type RunningProcess,
  sleep,
  withHarness,
} from "../harness/harness.ts";
import { enterWorkspace } from "../harness/workspace.ts";
import { prepareBursts } from "./bursts.ts";
import { formatInteger, report } from "./figures.ts";
import { enforcedLimit } from "./memory_limit.ts";
import { spentMicros } from "./processor_time.ts";

type TextQueue = Queue<string, string>;

const LIMIT_MIB = 256;
const QUEUES = 100;
const WAITING_JOBS = 1_000_000;
const JOBS_PER_CALL = 2_500;
const PAYLOAD = "j".repeat(98);
const RESULT = "r".repeat(2_000);
const SAMPLE_EVERY_MS = 50;
/** The producer visits one queue after each such pause. */
const REFILL_EVERY_MS = 100;
const PROGRESS_EVERY_MS = 60_000;
/** The share of the duration that follows the restart. */
const SHARE_AFTER_RESTART = 0.2;
/** The time limit of every wait, which allows for a machine that other work keeps busy. */
const PATIENCE_MS = 300_000;

class SmallServer {
  readonly address = freeAddress();
  readonly limit = enforcedLimit(LIMIT_MIB * 2 ** 20);
  /** The peaks of the anonymous memory, which their readers reset. */
  readonly peakMiB = { phase: 0, minute: 0 };
  private readonly data: string;
  private process: RunningProcess | null = null;
  private endedMicros = 0;

  constructor(private readonly harness: Harness) {
    this.data = join(harness.temporaryDirectory(), "data");
    const sampler = setInterval(() => this.sample(), SAMPLE_EVERY_MS);
    harness.defer(() => clearInterval(sampler));
  }

  async start(): Promise<void> {
    const { harness, limit } = this;
    const words = [harness.binary, "server", "--listen", this.address, "--data", this.data];
    this.process = limit
      ? harness.startCommand(...limit.prefix, ...words)
      : harness.startCommand(...words, `--memory=${LIMIT_MIB}MiB`);
    await this.process.line("stderr", /registered/, { timeoutMs: PATIENCE_MS });
    const budget = new RegExp(`memory=${LIMIT_MIB}MiB source=${limit ? "cgroup" : "flag"}`);
    await this.process.line("stderr", budget, { timeoutMs: 0 });
  }

  async kill(): Promise<void> {
    this.endedMicros = this.processorMicros();
    await this.process!.kill();
  }

  requireRunning(): void {
    if (this.process!.exited) throw new Error("Cannot continue: the server exited or was killed");
  }

  processorMicros(): number {
    return this.endedMicros + (this.process!.exited ? 0 : spentMicros([this.process!.pid]));
  }

  private sample(): void {
    try {
      const status = Deno.readTextFileSync(`/proc/${this.process!.pid}/status`);
      const mebibytes = Number(/^RssAnon:\s+(\d+) kB$/m.exec(status)![1]) / 1024;
      this.peakMiB.phase = Math.max(this.peakMiB.phase, mebibytes);
      this.peakMiB.minute = Math.max(this.peakMiB.minute, mebibytes);
    } catch {
      // The server is not running.
    }
  }
}

/** Completes jobs at a steady rate, and adds as many, so that the backlog keeps its size. */
class SteadyLoad {
  completed = 0;
  /** The error codes of the additions that have failed. */
  readonly failures: string[] = [];
  private readonly owed = new Array<number>(QUEUES).fill(0);

  constructor(
    private readonly server: SmallServer,
    private readonly queues: readonly TextQueue[],
  ) {}

  async fill(): Promise<void> {
    this.owed.fill(WAITING_JOBS / QUEUES);
    const endMs = nowMs() + 3 * PATIENCE_MS;
    for (let turn = 0; this.owed.some((count) => count > 0); turn += 1) {
      if (nowMs() > endMs) throw new Error(`Cannot add the jobs: ${this.failures.at(-1)}`);
      await this.refill(turn % QUEUES);
    }
  }

  /** The durations of the jobs vary, so that the queues do not finish theirs at the same moments. */
  startWorkers(jobsPerSecond: number) {
    return this.queues.map((queue, at) =>
      queue.process(async () => {
        await sleep((0.5 + Math.random()) * QUEUES / jobsPerSecond * 1_000);
        this.completed += 1;
        this.owed[at] += 1;
        return RESULT;
      }, { concurrency: 1 })
    );
  }

  async run(forMs: number): Promise<void> {
    let progress = { completed: this.completed, atMs: nowMs() };
    for (let turn = 0, endMs = nowMs() + forMs; nowMs() < endMs; turn += 1) {
      await this.refill(turn % QUEUES);
      await sleep(REFILL_EVERY_MS);
      const { completed } = this;
      if (completed > progress.completed) progress = { completed, atMs: nowMs() };
      else if (nowMs() - progress.atMs > PATIENCE_MS) {
        throw new Error("Cannot continue: the server has stopped delivering jobs");
      }
    }
  }

  private async refill(at: number): Promise<void> {
    this.server.requireRunning();
    const length = Math.min(JOBS_PER_CALL, this.owed[at]);
    if (length === 0) return;
    try {
      await this.queues[at].addMany(Array.from({ length }, () => ({ data: PAYLOAD })));
      this.owed[at] -= length;
    } catch (thrown) {
      const { code, message } = toTrilogError(thrown);
      this.failures.push(code);
      console.error(message);
    }
  }
}

/** Prints a line each minute. It sends no request, so a slow server cannot delay it. */
function printProgress(harness: Harness, server: SmallServer, load: SteadyLoad): void {
  const measure = () => ({
    atMs: nowMs(),
    completed: load.completed,
    micros: [server.processorMicros(), spentMicros([Deno.pid])],
  });
  const first = measure();
  let last = first;
  const timer = setInterval(() => {
    const now = measure();
    const [serverPercent, clientPercent] = now.micros
      .map((micros, at) => Math.round((micros - last.micros[at]) / (now.atMs - last.atMs) / 10));
    console.error(
      `minute ${Math.round((now.atMs - first.atMs) / 60_000)}: ` +
        `peak ${Math.round(server.peakMiB.minute)} MiB, ` +
        `${formatInteger(now.completed - last.completed)} jobs, ` +
        `${load.failures.length} failed additions so far, ` +
        `server ${serverPercent} % and clients ${clientPercent} % of a core`,
    );
    server.peakMiB.minute = 0;
    last = now;
  }, PROGRESS_EVERY_MS);
  harness.defer(() => clearInterval(timer));
}

/** Reads the histories. An entry may have been appended twice, so only distinct jobs count. */
async function historiesOf(client: Client, queues: readonly TextQueue[]) {
  const sums = { jobs: 0, copies: 0, gaps: 0 };
  for (const { name } of queues) {
    const endOffset = await client.offset(`${name}.history`, 0, "latest");
    const reader = client.reader(`${name}.history`, 0, { from: 0 });
    const offsets = new Set<number>();
    for (let count = 0; count < endOffset;) {
      const { records } = await reader.next();
      count += records.length;
      for (const summary of records.map(summaryOf)) {
        if (summary === null) sums.gaps += 1;
        else if (offsets.has(summary.offset)) sums.copies += 1;
        else offsets.add(summary.offset);
      }
    }
    sums.jobs += offsets.size;
  }
  return sums;
}

/** Returns the sums over all queues. */
function totals(client: Client, queues: readonly TextQueue[]) {
  return eventually("the counts", async () => {
    const sums = { ready: 0, completed: 0, results: 0, entries: 0 };
    for (const queue of queues) {
      const { ready, completed } = await queue.counts();
      sums.ready += ready;
      sums.completed += completed;
      sums.results += (await queue.statistics()).results;
      if (completed > 0) sums.entries += await client.offset(`${queue.name}.history`, 0, "latest");
    }
    return sums;
  }, PATIENCE_MS);
}

async function restart(server: SmallServer, load: SteadyLoad): Promise<void> {
  await server.kill();
  const killedAtMs = nowMs();
  await server.start();
  // Jobs that workers held at the kill still end, so only a count that they cannot reach is new.
  const resumedCount = load.completed + 2 * QUEUES;
  await eventually("jobs after the restart", () => load.completed > resumedCount, PATIENCE_MS);
  const seconds = Math.round((nowMs() - killedAtMs) / 1_000);
  console.error(`${2 * QUEUES} more jobs were completed within ${seconds} s of the kill.`);
}

async function measure(harness: Harness, minutes: number, rate: number): Promise<void> {
  const server = new SmallServer(harness);
  await server.start();
  const enforcement = server.limit
    ? `The limit of ${LIMIT_MIB} MiB is enforced by ${server.limit.description}.`
    : `The limit of ${LIMIT_MIB} MiB is not enforced, because no cgroup could be created.`;
  console.log(enforcement);
  const client = await Client.connect({ bootstrap: [server.address] }, PATIENCE_MS);
  harness.defer(() => client.close());
  const queues = Array.from(
    { length: QUEUES },
    (_, at) => client.queue<string, string>(`q${at}`, { history: true }),
  );
  const load = new SteadyLoad(server, queues);
  printProgress(harness, server, load);
  const rows: string[][] = [];
  const problems: string[] = [];
  const endPhase = async (name: string) => {
    const { ready, completed, results, entries } = await totals(client, queues);
    server.requireRunning();
    const peakMiB = server.peakMiB.phase;
    server.peakMiB.phase = 0;
    rows.push([name, ...[peakMiB, ready, completed, results, entries].map(formatInteger)]);
    console.error(rows.at(-1)!.join("; "));
    if (peakMiB >= LIMIT_MIB) problems.push(`${name}: it took ${Math.round(peakMiB)} MiB`);
    if (ready < 0.99 * WAITING_JOBS) problems.push(`${name}: only ${ready} jobs were waiting`);
  };
  await load.fill();
  await endPhase("adding the jobs");
  const workers = load.startWorkers(rate);
  await load.run(minutes * 60_000 * (1 - SHARE_AFTER_RESTART));
  await endPhase("the load");
  await restart(server, load);
  await load.run(minutes * 60_000 * SHARE_AFTER_RESTART);
  await Promise.all(workers.map((worker) => worker.stop()));
  await eventually("an entry for each finished job", async () => {
    const { completed, results, entries } = await totals(client, queues);
    return results > 0 && entries >= completed;
  }, PATIENCE_MS).catch(({ message }) => problems.push(message));
  await endPhase("a restart after kill -9, and the load");
  const { completed } = await totals(client, queues);
  const { jobs, copies, gaps } = await historiesOf(client, queues);
  console.log(`The histories hold ${jobs} jobs, ${copies} copies of entries and ${gaps} gaps.`);
  if (jobs < completed) problems.push(`the histories lack ${completed - jobs} jobs`);
  const titles = [
    "peak MiB",
    "waiting jobs",
    "completed",
    "stored results",
    "messages in histories",
  ];
  await report(null, ["", ...titles], rows);
  if (load.failures.includes("disk_full")) problems.push("it refused jobs");
  if (problems.length > 0) throw new Error(`Cannot run on a small machine: ${problems.join("; ")}`);
}

async function measureBursts(harness: Harness): Promise<void> {
  const server = new SmallServer(harness);
  await server.start();
  const rows: string[][] = [];
  for (const [name, send] of Object.entries(await prepareBursts(harness, server.address))) {
    const startedMs = nowMs();
    server.peakMiB.phase = 0;
    await Promise.all(send()).finally(() => server.requireRunning());
    const peakMiB = server.peakMiB.phase;
    if (peakMiB >= LIMIT_MIB) throw new Error(`Cannot handle ${name}: it took ${peakMiB} MiB`);
    rows.push([name, ...[peakMiB, (nowMs() - startedMs) / 1_000].map(formatInteger)]);
  }
  await report(null, ["", "peak MiB", "seconds"], rows);
}

if (import.meta.main) {
  const flags = parseArgs(Deno.args, {
    string: ["minutes", "rate"],
    boolean: ["bursts"],
    default: { minutes: "60", rate: "40" },
  });
  const [minutes, rate] = [Number(flags.minutes), Number(flags.rate)];
  if (!(minutes > 0 && rate > 0)) {
    console.error("Cannot measure: --minutes and --rate take numbers above 0");
    Deno.exit(2);
  }
  // After a signal, the workspace kills the server, which lets its cgroup be removed.
  enterWorkspace();
  const run = flags.bursts ? measureBursts : (harness: Harness) => measure(harness, minutes, rate);
  await withHarness(run).catch((thrown) => {
    console.error(thrown);
    // An uncaught error would skip the event `unload`, which removes the cgroup.
    Deno.exit(1);
  });
}
