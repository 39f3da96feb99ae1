/**
 * This benchmark (`deno task bench replicas`) runs the same loads alternately on three servers with
 * three replicas and on five servers with five. It writes a table in tools/bench/README.md.
 *
 *     --rounds N    the number of measurements, of which the median is used (default 5)
 *     --scale X     multiply the sizes of the loads by X and write no file, to try the benchmark
 */

import { parseArgs } from "@std/cli/parse-args";
import { coordinatorPartitionOf } from "../../lib/client/connection/coordinators.ts";
import { Client, type Queue } from "../../lib/client/mod.ts";
import { COORDINATOR_TOPIC } from "../../lib/protocol/mod.ts";
import { type Harness, nowMs, sleep, withHarness } from "../harness/harness.ts";
import { Servers } from "../harness/servers.ts";
import { comparedCells, measureInterleaved, median, report } from "./figures.ts";
import { spentMicros } from "./processor_time.ts";

const flags = parseArgs(Deno.args, {
  string: ["rounds", "scale"],
  default: { rounds: "5", scale: "1" },
});
const scaled = (size: number) => Math.ceil(size * Number(flags.scale));

const QUEUE = "jobs";
const JOBS = scaled(10_000);
const SINGLE_JOBS = scaled(100);
const CALLERS = 1_000;
const PAUSE_MS = 5;
/** The rounds in which V8 compiles the code of a load. */
const WARM_UPS = 2;
/** The time for a restarted server to reconnect and catch up. */
const REJOIN_MS = 1_200;

class Subject {
  private kills = 0;

  private constructor(
    private readonly servers: Servers,
    private readonly pids: number[],
    private readonly client: Client,
    private readonly queue: Queue<number, number>,
  ) {}

  static async start(harness: Harness, replicas: number): Promise<Subject> {
    const servers = new Servers(harness, replicas);
    const bootstrap = servers.addresses.join(",");
    const pids = servers.addresses.map((_, at) => servers.start(at + 1, "--join", bootstrap).pid);
    await servers.waitForSize(replicas, 3);
    await harness.runOk(["cluster", "replicas", `${replicas}`, "--bootstrap", bootstrap]);
    const client = await Client.connect({ bootstrap: servers.addresses });
    harness.defer(() => client.close());
    const queue = client.queue<number, number>(QUEUE);
    await queue.process((job) => job.data, { concurrency: CALLERS }).ready;
    await servers.waitForSize(replicas, replicas);
    await servers.cluster.leadersSettled();
    return new Subject(servers, pids, client, queue);
  }

  /** Returns the jobs per second, and the servers' microseconds for each. */
  async manyJobs(): Promise<number[]> {
    let left = JOBS;
    const [startMs, startMicros] = [nowMs(), spentMicros(this.pids)];
    await Promise.all(Array.from({ length: CALLERS }, async () => {
      while (left-- > 0) await this.runJob();
    }));
    return [JOBS / (nowMs() - startMs) * 1_000, (spentMicros(this.pids) - startMicros) / JOBS];
  }

  /** Returns the median milliseconds of a job, and the servers' milliseconds for each. */
  async singleJobs(): Promise<number[]> {
    const startMicros = spentMicros(this.pids);
    const times: number[] = [];
    for (; times.length < SINGLE_JOBS; await sleep(PAUSE_MS)) times.push(await this.runJob());
    return [median(times), (spentMicros(this.pids) - startMicros) / SINGLE_JOBS / 1_000];
  }

  /** Kills the leader of the queue's partition or, every other time, its coordinator. */
  async failover(): Promise<number[]> {
    const { servers, client, pids } = this;
    // The job tells the client of leaders that have moved.
    await this.runJob();
    const { address } = this.kills++ % 2 === 0
      ? await client.route(QUEUE, 0)
      : await client.route(COORDINATOR_TOPIC, coordinatorPartitionOf(QUEUE));
    const at = servers.addresses.indexOf(address);
    Deno.kill(pids[at], "SIGKILL");
    const elapsedMs = await this.runJob();
    pids[at] = (await servers.started(at + 1, "--join", servers.addresses.join(","))).pid;
    await sleep(REJOIN_MS);
    return [elapsedMs];
  }

  private async runJob(): Promise<number> {
    const startMs = nowMs();
    await (await this.queue.add(0)).result();
    return nowMs() - startMs;
  }
}

const LOADS = [
  {
    measure: "manyJobs",
    warmUps: WARM_UPS,
    rows: ["jobs a second", "the servers' CPU time for each, µs"],
  },
  {
    measure: "singleJobs",
    warmUps: 1,
    rows: ["one job at a time: ms until its result", "the servers' CPU time for each, ms"],
  },
  { measure: "failover", warmUps: 0, rows: ["a leader is killed: ms until a job has its result"] },
] as const;

await withHarness(async (harness) => {
  const subjects = [await Subject.start(harness, 5), await Subject.start(harness, 3)];
  const table: string[][] = [];
  for (const { measure, warmUps, rows } of LOADS) {
    const results = await measureInterleaved(
      warmUps + Number(flags.rounds),
      subjects,
      (one) => one[measure](),
    );
    rows.forEach((title, at) => {
      table.push([
        title,
        ...comparedCells(results.map((rounds) => rounds.slice(warmUps).map((round) => round[at]))),
      ]);
    });
  }
  await report(flags.scale === "1" ? "replicas" : null, [
    "",
    "five replicas",
    "three replicas",
    "ratio",
  ], table);
});
