/**
 * This benchmark (`deno task bench small-machine`) runs one server in 256 MiB. It holds a million
 * waiting jobs in 100 queues, while workers complete jobs with results and a producer replaces them.
 * Every queue has a history.
 * The server is then killed and restarted, and the load continues. The benchmark fails if the server
 * exceeds the limit, exits, or stops completing jobs. It needs Linux.
 *
 * A cgroup enforces the limit if `systemd-run --user` can create one. Otherwise the server gets
 * `--memory`, and its anonymous memory, for which a kernel would kill it, is sampled.
 *
 *     --minutes N    the duration of the load (default 60)
 */

import { parseArgs } from "@std/cli/parse-args";
import { join } from "@std/path";
import { Client, type Queue } from "../../lib/queue/client/mod.ts";
import {
  binary,
  eventually,
  freeAddress,
  type Harness,
  nowMs,
  type RunningProcess,
  sleep,
  withHarness,
} from "../../tests/e2e/harness.ts";
import { formatInteger, report } from "./figures.ts";

const LIMIT_MIB = 256;
const QUEUES = 100;
const WAITING_JOBS = 1_000_000;
const JOBS_PER_CALL = 2_500;
const PAYLOAD = "j".repeat(98);
const RESULT = "r".repeat(2_000);
/** Each queue's worker completes at most two jobs at a time, each of which takes this long. */
const JOB_MS = 500;
const SAMPLE_EVERY_MS = 20;
const REFILL_EVERY_MS = 1_000;
/** The share of the duration that follows the restart. */
const SHARE_AFTER_RESTART = 0.2;
/** A restarted server first replays its logs. */
const RESUME_MS = 180_000;
const SCOPE = ["systemd-run", "--user", "--scope", "--quiet"]
  .concat(`--property=MemoryMax=${LIMIT_MIB}M`, "--property=MemorySwapMax=0");

/** Returns whether a scope gets a cgroup with the limit, which needs a delegated memory controller. */
function canEnforceLimit(): boolean {
  const readLimit = 'cat "/sys/fs/cgroup$(sed -n "s/^0:://p" /proc/self/cgroup)/memory.max"';
  try {
    const args = [...SCOPE.slice(1), "sh", "-c", readLimit];
    const { stdout } = new Deno.Command(SCOPE[0], { args }).outputSync();
    return Number(new TextDecoder().decode(stdout)) === LIMIT_MIB * 2 ** 20;
  } catch {
    return false;
  }
}

class SmallServer {
  readonly address = freeAddress();
  readonly isEnforced = canEnforceLimit();
  private readonly data: string;
  private process: RunningProcess | null = null;
  private peakMiB = 0;

  constructor(private readonly harness: Harness) {
    this.data = join(harness.temporaryDirectory(), "data");
    const sampler = setInterval(() => this.sample(), SAMPLE_EVERY_MS);
    harness.defer(() => clearInterval(sampler));
  }

  async start(): Promise<void> {
    const words = [await binary(), "server", "--listen", this.address, "--data", this.data];
    this.process = this.isEnforced
      ? this.harness.startCommand(...SCOPE, ...words)
      : this.harness.startCommand(...words, `--memory=${LIMIT_MIB}MiB`);
    await this.process.line("stderr", /registered/);
  }

  async kill(): Promise<void> {
    await this.process!.kill();
  }

  /** Returns the peak of the anonymous memory since the last call. Throws if the server has exited. */
  takePeakMiB(): number {
    if (!this.sample()) throw new Error("Cannot continue: the server has exited or was killed");
    const { peakMiB } = this;
    this.peakMiB = 0;
    return peakMiB;
  }

  private sample(): boolean {
    try {
      const status = Deno.readTextFileSync(`/proc/${this.process!.pid}/status`);
      const kibibytes = Number(/^RssAnon:\s+(\d+) kB$/m.exec(status)![1]);
      this.peakMiB = Math.max(this.peakMiB, kibibytes / 1024);
      return true;
    } catch {
      return false;
    }
  }
}

/** Completes jobs, and adds as many, so that the backlog keeps its size. */
class SteadyLoad {
  completed = 0;
  private readonly owed: number[];

  constructor(private readonly queues: readonly Queue<string, string>[]) {
    this.owed = queues.map(() => 0);
  }

  startWorkers() {
    return this.queues.map((queue, at) =>
      queue.process(async () => {
        await sleep(JOB_MS);
        this.completed += 1;
        this.owed[at] += 1;
        return RESULT;
      }, { concurrency: 2 })
    );
  }

  /** Returns the number of jobs that were completed meanwhile. */
  async run(forMs: number): Promise<number> {
    const before = this.completed;
    for (const endMs = nowMs() + forMs; nowMs() < endMs; await sleep(REFILL_EVERY_MS)) {
      await Promise.all(this.queues.map((queue, at) => {
        const count = this.owed[at];
        this.owed[at] = 0;
        return Promise.all(Array.from({ length: count }, () => queue.add(PAYLOAD)));
      }));
    }
    return this.completed - before;
  }
}

async function fill(queues: readonly Queue<string, string>[]): Promise<number> {
  const jobs = Array.from({ length: JOBS_PER_CALL }, () => ({ data: PAYLOAD }));
  for (let added = 0; added < WAITING_JOBS; added += JOBS_PER_CALL) {
    await queues[added / JOBS_PER_CALL % QUEUES].addMany(jobs);
  }
  return 0;
}

async function measure(harness: Harness, minutes: number): Promise<void> {
  const server = new SmallServer(harness);
  await server.start();
  const client = await Client.connect({ bootstrap: [server.address] });
  harness.defer(() => client.close());
  const queues = Array.from(
    { length: QUEUES },
    (_, at) => client.queue<string, string>(`q${at}`, { history: true }),
  );
  const total = async (countOf: (queue: Queue<string, string>) => Promise<number>) =>
    (await Promise.all(queues.map(countOf))).reduce((sum, count) => sum + count, 0);
  const rows: string[][] = [];
  const problems: string[] = [];
  const phase = async (name: string, run: () => Promise<number>, needsJobs = true) => {
    const completed = await run();
    const [ready, results] = await eventually("the counts", () =>
      Promise.all([
        total(async (queue) => (await queue.counts()).ready),
        total(async (queue) => (await queue.statistics()).results),
      ]));
    const peakMiB = server.takePeakMiB();
    rows.push([name, ...[peakMiB, ready, completed, results].map(formatInteger)]);
    console.error(rows.at(-1)!.join("; "));
    if (peakMiB >= LIMIT_MIB) problems.push(`${name}: it took ${Math.round(peakMiB)} MiB`);
    if (needsJobs && completed === 0) problems.push(`${name}: no job was completed`);
  };
  await phase("adding the jobs", () => fill(queues), false);
  const load = new SteadyLoad(queues);
  const workers = load.startWorkers();
  const durationMs = minutes * 60_000;
  await phase("the load", () => load.run(durationMs * (1 - SHARE_AFTER_RESTART)));
  await phase("a restart after kill -9, and the load", async () => {
    await server.kill();
    const killedAtMs = nowMs();
    await server.start();
    // Handlers that were running at the kill still end, so only a count that they cannot reach is new.
    const resumedCount = load.completed + 2 * QUEUES;
    await eventually("jobs after the restart", () => load.completed > resumedCount, RESUME_MS);
    console.error(`Jobs ran again ${Math.round((nowMs() - killedAtMs) / 1_000)} s after the kill.`);
    return await load.run(durationMs * SHARE_AFTER_RESTART);
  });
  await Promise.all(workers.map((worker) => worker.stop()));
  await report(null, ["", "peak MiB", "waiting jobs", "completed", "stored results"], rows);
  console.log(`The limit of ${LIMIT_MIB} MiB was ${server.isEnforced ? "" : "not "}enforced.`);
  if (problems.length > 0) throw new Error(`Cannot run on a small machine: ${problems.join("; ")}`);
}

if (import.meta.main) {
  const { minutes } = parseArgs(Deno.args, { string: ["minutes"], default: { minutes: "60" } });
  if (!(Number(minutes) > 0)) {
    console.error("Cannot measure: --minutes takes a number above 0");
    Deno.exit(2);
  }
  await withHarness((harness) => measure(harness, Number(minutes)));
}
