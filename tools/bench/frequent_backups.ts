/**
 * One server runs 50 workflows a second, while `trilog-backup` stores a backup with restic every
 * minute (`deno task bench frequent-backups`). The part `latency` alternates minutes with and without
 * a backup. The part `loss` deletes the server's directory just before a backup is due, restores the
 * latest one, and counts the lost jobs. It needs restic 0.17 and a Unix shell.
 *
 *     --only PARTS   run only these of: latency, loss
 *     --rounds N     the minutes of each kind in `latency` (default 3)
 *     --jobs N       the finished workflows that the server has before `latency` (default 50,000)
 *     --minutes N    the minutes of work before the loss (default 20)
 */

import { assertEquals } from "@std/assert";
import { parseArgs } from "@std/cli/parse-args";
import { join } from "@std/path";
import { Client } from "../../lib/client/mod.ts";
import {
  freeAddress,
  type Harness,
  nowMs,
  ROOT,
  type RunningProcess,
  sleep,
  withHarness,
} from "../harness/harness.ts";
import { findProgram, outputOf } from "../harness/programs.ts";
import { formatInteger, measureInterleaved, quantileOf, refuse, report } from "./figures.ts";

const flags = parseArgs(Deno.args, {
  string: ["only", "rounds", "jobs", "minutes"],
  default: { only: "latency,loss", rounds: "3", jobs: "50000", minutes: "20" },
});
const JOB_EVERY_MS = 20;
const MINUTE_MS = 60_000;
const JOBS_PER_CALL = 1_000;
const COMMAND_MS = 600_000;
const RESTORE = "restic dump latest trilog.backup | trilog cluster restore - --direct";

/** One server, the repository of its backups, and an application with the manual's defaults. */
class Site {
  readonly folder: string;
  /** The time at which the server acknowledged each job. A job's index is its order number. */
  readonly addedAtMs: number[] = [];
  private server!: RunningProcess;
  private client!: Client;

  private constructor(private readonly harness: Harness, private readonly address: string) {
    this.folder = harness.temporaryDirectory();
  }

  static async start(harness: Harness): Promise<Site> {
    const site = new Site(harness, await freeAddress());
    Deno.symlinkSync(harness.binary, join(site.folder, "trilog"));
    await site.startServer();
    await site.run("restic init && trilog cluster backups --every 5m");
    site.client = await Client.connect({ bootstrap: [site.address] });
    const worker = site.orders.process(async (job) => {
      for (const name of ["reserve", "charge", "ship"]) await job.step(name, () => job.data.order);
      return job.data.order;
    }, { concurrency: 100, onError() {} });
    harness.defer(() => worker.stop().finally(() => site.client.close()));
    return site;
  }

  get orders() {
    return this.client.workflow<{ order: number }, number>("orders", { version: 1 });
  }

  async startServer(...flags: string[]): Promise<void> {
    const data = join(this.folder, "data");
    this.server = this.harness.start("server", "--data", data, "--listen", this.address, ...flags);
    await this.server.line("stderr", /registered/);
  }

  async loseServer(): Promise<void> {
    await this.server.kill();
    Deno.removeSync(join(this.folder, "data"), { recursive: true });
  }

  run(command: string): Promise<string> {
    const env = {
      PATH: [this.folder, join(ROOT, "deploy/backup"), Deno.env.get("PATH")].join(":"),
      TRILOG_BOOTSTRAP: this.address,
      RESTIC_REPOSITORY: "repository",
      RESTIC_PASSWORD: "benchmark",
      RESTIC_CACHE_DIR: "cache",
    };
    const words = ["bash", "-eo", "pipefail", "-c", command];
    return outputOf(words, { cwd: this.folder, env, timeoutMs: COMMAND_MS });
  }

  /** Adds the orders in [from, to), and returns their handles. */
  add(from: number, to: number) {
    const jobOf = (order: number) => ({ data: { order }, id: `order-${order}` });
    return this.orders.addMany(Array.from({ length: to - from }, (_, at) => jobOf(from + at)));
  }

  /** Runs one new workflow, and returns the milliseconds from its `add` to its result. */
  async runWorkflow(): Promise<number> {
    const [order, startMs] = [this.addedAtMs.push(NaN) - 1, nowMs()];
    const job = await this.orders.add({ order }, { id: `order-${order}` });
    this.addedAtMs[order] = nowMs();
    assertEquals(await job.result(), order);
    return nowMs() - startMs;
  }

  /** Starts workflows at a fixed rate for a minute, and returns their latencies. */
  async runMinute(withBackup: boolean): Promise<number[]> {
    const startMs = nowMs();
    const backup = withBackup ? this.run("trilog-backup store-and-rest") : null;
    const runs: Promise<number>[] = [];
    for (let dueMs = startMs; dueMs < startMs + MINUTE_MS; dueMs += JOB_EVERY_MS) {
      if (dueMs > nowMs()) await sleep(dueMs - nowMs());
      runs.push(this.runWorkflow());
    }
    const [latencies] = await Promise.all([Promise.all(runs), backup]);
    return latencies;
  }
}

async function measureLatency(harness: Harness): Promise<void> {
  const site = await Site.start(harness);
  const count = site.addedAtMs.length = Number(flags.jobs);
  for (let from = 0; from < count; from += JOBS_PER_CALL) {
    await (await site.add(from, Math.min(count, from + JOBS_PER_CALL))).at(-1)!.result();
  }
  await site.run("trilog-backup store");
  const minutes = await measureInterleaved(
    Number(flags.rounds),
    [false, true],
    (withBackup) => site.runMinute(withBackup),
  );
  const rows = minutes.map((lists, at) => [
    at === 0 ? "without backups" : "with a backup every minute",
    ...[0.5, 0.99, 0.999, 1].map((part) => quantileOf(lists.flat(), part).toFixed(1)),
  ]);
  const title = "milliseconds from `add` to the result";
  await report(null, [title, "median", "p99", "p99.9", "longest"], rows);
}

/** Adds every order again, as the manual advises, and returns those that the backup lacked. */
async function lostOrders(site: Site, count: number): Promise<number[]> {
  const lost: number[] = [];
  for (let from = 0; from < count; from += JOBS_PER_CALL) {
    const jobs = await site.add(from, Math.min(count, from + JOBS_PER_CALL));
    for (const [at, job] of jobs.entries()) {
      if (job.duplicate) continue;
      lost.push(from + at);
      assertEquals(await job.result(), from + at);
    }
  }
  return lost;
}

async function measureLoss(harness: Harness): Promise<void> {
  const site = await Site.start(harness);
  for (let minute = 0; minute < Number(flags.minutes); minute += 1) await site.runMinute(true);
  const [count, lostAtMs] = [site.addedAtMs.length, nowMs()];
  await site.loseServer();
  const startMs = nowMs();
  await site.startServer("--start-closed");
  await site.run(RESTORE);
  const restoredMs = nowMs() - startMs;
  await site.runWorkflow();
  const resumedMs = nowMs() - startMs;
  const lost = await lostOrders(site, count);
  const lostMs = lostAtMs - site.addedAtMs[lost[0]];
  const snapshots = JSON.parse(await site.run("restic snapshots --json")) as unknown[];
  await site.run("trilog-backup store && trilog-backup forget && trilog-backup check");
  const seconds = (ms: number) => `${(ms / 1_000).toFixed(1)} s`;
  await report(null, [`after ${flags.minutes} minutes of work`, "result"], [
    ["backups stored", formatInteger(snapshots.length)],
    ["jobs acknowledged", formatInteger(count)],
    ["jobs lost", formatInteger(lost.length)],
    ["age of the oldest lost job", seconds(lostMs)],
    ["from the new server's start to the end of the restore", seconds(restoredMs)],
    ["from that start to the result of a new job", seconds(resumedMs)],
  ]);
  assertEquals(lost.length, count - lost[0], "only the latest jobs are lost");
}

if (findProgram("restic", ["restic"], ["version"]) === null) refuse("restic is not installed");
const parts: Record<string, (harness: Harness) => Promise<void>> = {
  latency: measureLatency,
  loss: measureLoss,
};
for (const name of String(flags.only).split(",")) {
  await withHarness(parts[name] ?? refuse(`there is no part ${name}`));
}
