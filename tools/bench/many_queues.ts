/**
 * This benchmark (`deno task bench queues [FOLDER]`) grows one server with 1 GiB to 100 and then to
 * 1,000 queues with histories. At both sizes it measures a creation, a scrape, a backup and a restart.
 * It needs Linux.
 *
 *     FOLDER       another checkout with a compiled binary, which is measured next, before the control
 *     --queues N   the larger number of queues (default 1,000)
 */

import { assertEquals } from "@std/assert";
import { parseArgs } from "@std/cli/parse-args";
import { mapConcurrently } from "../../lib/cli/backup/concurrency.ts";
import type { Client, Queue } from "../../lib/client/mod.ts";
import {
  eventually,
  freeAddress,
  type Harness,
  nowMs,
  type RunningProcess,
  sleep,
  withHarness,
} from "../harness/harness.ts";
import { type Build, comparedBuilds } from "./checkouts.ts";
import { formatInteger, median, refuse, report } from "./figures.ts";
import { enforcedLimit } from "./memory_limit.ts";
import { memoryMiB, spentMicros } from "./processor_time.ts";

const FEW_QUEUES = 100;
const MANY_QUEUES = 1_000;
/** The last queues of each size are created one after another, and only they are measured. */
const MEASURED_CREATIONS = 40;
const CONCURRENT_QUEUES = 32;
const SCRAPES = 3;
/** The time for the new partitions to become idle, and for the histories to be written. */
const SETTLE_MS = 2_000;
const PATIENCE_MS = 300_000;
const LIMIT = enforcedLimit(2 ** 30);

const TITLES = {
  creationMs: "a new queue and its first job, median ms",
  creationProcessorMs: "the server's CPU time for that, mean ms",
  scrapeMs: "the slowest of three scrapes, ms",
  scrapedQueues: "the fewest queues in one of them",
  backupMs: "a backup with data, ms",
  restartMs: "a restart, until all queues answer, ms",
  memoryMiB: "resident memory before the restart, MiB",
};
type Figures = Record<keyof typeof TITLES, number>;

class GrowingServer {
  private readonly address = freeAddress();
  private readonly data: string;
  private readonly names: string[] = [];
  private process!: RunningProcess;
  private client!: Client;

  constructor(private readonly harness: Harness, private readonly build: Build) {
    this.data = harness.temporaryPath("data");
    harness.defer(() => this.client?.close());
  }

  async start(): Promise<void> {
    const words = [this.build.program, "server", "--listen", this.address, "--data", this.data];
    this.process = this.harness.startCommand(...LIMIT?.prefix ?? [], ...words, "--memory=1GiB");
    await this.process.line("stderr", /registered/, { timeoutMs: PATIENCE_MS });
    this.client = await this.build.library.connect({ bootstrap: [this.address] });
  }

  async measureAt(count: number): Promise<Figures> {
    const creation = await this.growTo(count);
    await sleep(SETTLE_MS);
    return {
      ...creation,
      ...await this.scrape(),
      backupMs: await elapsedMs(() => this.backUp()),
      memoryMiB: memoryMiB(this.process.pid),
      restartMs: await elapsedMs(() => this.restart()),
    };
  }

  private async growTo(
    count: number,
  ): Promise<Pick<Figures, "creationMs" | "creationProcessorMs">> {
    const { names, client, process: { pid } } = this;
    const queues = Array.from(
      { length: count - names.length },
      (_, at) => client.queue<string, string>(`queue-${names.length + at}`, { history: true }),
    );
    names.push(...queues.map(({ name }) => name));
    const measured = queues.splice(-MEASURED_CREATIONS);
    await mapConcurrently(queues, CONCURRENT_QUEUES, async (queue) => {
      await queue.add("job");
      await runJob(queue);
    });
    await sleep(SETTLE_MS);
    const beforeMicros = spentMicros([pid]);
    const times: number[] = [];
    for (const queue of measured) times.push(await elapsedMs(() => queue.add("job")));
    const creationProcessorMs = (spentMicros([pid]) - beforeMicros) / 1_000 / times.length;
    await mapConcurrently(measured, CONCURRENT_QUEUES, runJob);
    return { creationMs: median(times), creationProcessorMs };
  }

  private async scrape(): Promise<Pick<Figures, "scrapeMs" | "scrapedQueues">> {
    let [scrapeMs, scrapedQueues] = [0, Infinity];
    for (let round = 0; round < SCRAPES; round += 1) {
      const startMs = nowMs();
      const text = await (await fetch(`http://${this.address}/metrics`)).text();
      scrapeMs = Math.max(scrapeMs, nowMs() - startMs);
      // The first comes from the coordinators, and the second from the partitions' leaders.
      for (const series of [/^trilog_jobs_completed_total\{/gm, /^trilog_work_open_jobs\{/gm]) {
        scrapedQueues = Math.min(scrapedQueues, text.match(series)?.length ?? 0);
      }
    }
    return { scrapeMs, scrapedQueues };
  }

  private async backUp(): Promise<void> {
    const { harness, address } = this;
    const file = harness.temporaryPath("backup");
    const backup = harness.startCommand(
      this.build.program,
      "cluster",
      "backup",
      file,
      "--with-data",
      "--bootstrap",
      address,
    );
    assertEquals(await backup.status(PATIENCE_MS), 0, backup.text("stderr"));
  }

  private async restart(): Promise<void> {
    await this.client.close();
    await this.process.terminate(PATIENCE_MS);
    await this.start();
    const { client } = this;
    await mapConcurrently(this.names, CONCURRENT_QUEUES, (name) => {
      const answers = () =>
        Promise.all([
          client.jobs(name).counts(),
          client.offset(name, 0, "latest"),
          client.offset(`${name}.history`, 0, "latest"),
        ]).then(() => true, (thrown) => {
          if (!thrown.retryable) throw thrown;
          return false;
        });
      return eventually(`an answer from ${name}`, answers, PATIENCE_MS);
    });
  }
}

async function runJob(queue: Queue<string, string>): Promise<void> {
  const { promise: hasRun, resolve } = Promise.withResolvers<void>();
  const worker = queue.process((job) => {
    resolve();
    return job.data;
  });
  await Promise.race([hasRun, worker.finished]);
  await worker.stop();
}

async function elapsedMs(run: () => Promise<unknown>): Promise<number> {
  const startMs = nowMs();
  await run();
  return nowMs() - startMs;
}

async function measure(build: Build, count: number): Promise<void> {
  const [few, many] = await withHarness(async (harness) => {
    const server = new GrowingServer(harness, build);
    await server.start();
    return [await server.measureAt(FEW_QUEUES), await server.measureAt(count)];
  }, build.program);
  const ratio = (name: keyof Figures) => many[name] / few[name];
  console.log(`\n${build.title}, limited by ${LIMIT?.description ?? "--memory alone"}:`);
  await report(
    null,
    ["", `${FEW_QUEUES} queues`, `${formatInteger(count)} queues`, "ratio"],
    (Object.keys(TITLES) as (keyof Figures)[]).map((
      name,
    ) => [
      TITLES[name],
      formatInteger(few[name]),
      formatInteger(many[name]),
      ratio(name).toFixed(1),
    ]),
  );
  const targets = {
    "a creation costs at most twice as much":
      Math.max(ratio("creationMs"), ratio("creationProcessorMs")) <= 2,
    "a scrape is complete within 2 s": Math.max(few.scrapeMs, many.scrapeMs) <= 2_000 &&
      few.scrapedQueues === FEW_QUEUES && many.scrapedQueues === count,
    "a backup takes at most 12 times as long": ratio("backupMs") <= 12,
    "a restart takes at most 12 times as long": ratio("restartMs") <= 12,
  };
  for (const [target, isMet] of Object.entries(targets)) {
    console.log(`Target: ${target}: ${isMet ? "met" : "not met"}.`);
  }
}

if (import.meta.main) {
  const flags = parseArgs(Deno.args, { string: ["_", "queues"] });
  const count = Number(flags.queues ?? MANY_QUEUES);
  const least = FEW_QUEUES + MEASURED_CREATIONS;
  if (!Number.isInteger(count) || count < least) refuse(`--queues must be ${least} or more`);
  for (const build of await comparedBuilds(flags._.map(String))) await measure(build, count);
}
