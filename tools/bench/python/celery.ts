/** This module compares one Python worker with one of Celery on Redis, on trivial jobs. */

import { assertEquals } from "@std/assert";
import { join } from "@std/path";
import { Client } from "../../../lib/queue/client/mod.ts";
import { startServer } from "../../../tests/clients/bridges/project.ts";
import { environmentWith, PACKAGE, pythonWithTools } from "../../../tests/clients/python/tools.ts";
import { eventually, freePort, type Harness } from "../../../tests/e2e/harness.ts";
import { findProgram, outputOf } from "../../../tests/support/programs.ts";
import { formatInteger, measureInterleaved, median, report } from "../figures.ts";
import { versionOf, waitForPorts } from "../peers/peer.ts";

const CELERY_VERSION = "5.7.0";
const ROUNDS = 3;
const TIMEOUT_MS = 300_000;
const HERE = import.meta.dirname!;

/** Adds the jobs, starts a worker, and returns its rate once `check` has passed. */
async function measure(
  harness: Harness,
  python: string[],
  worker: string[],
  check: () => Promise<unknown> = () => Promise.resolve(),
): Promise<number> {
  await outputOf(["env", ...python, "-B", join(HERE, "jobs.py")]);
  const process = harness.startCommand("env", ...python, "-B", "-m", ...worker);
  const { text } = await process.line("stdout", /^rate /, { timeoutMs: TIMEOUT_MS });
  await check();
  assertEquals(await process.terminate(), 0, process.text("stderr"));
  return Number(text.split(" ")[1]);
}

async function trilogRound(harness: Harness, trilogJobs: number): Promise<() => Promise<number>> {
  const address = await startServer(harness);
  const client = await Client.connect({ bootstrap: [address] });
  harness.defer(() => client.close());
  const paths = `PYTHONPATH=${HERE}:${join(PACKAGE, "src")}`;
  const variables = [paths, `COUNT=${trilogJobs}`, `TRILOG_BOOTSTRAP=${address}`];
  const python = [...variables, await pythonWithTools()];
  let total = 0;
  const isComplete = async () => (await client.queue("echo").counts()).completed === total;
  return () => {
    total += trilogJobs;
    const check = () => eventually("all results", isComplete);
    return measure(harness, python, ["trilog", "worker", "jobs:queue"], check);
  };
}

export async function compareWithCelery(harness: Harness, jobs: number | null): Promise<void> {
  const celeryJobs = jobs ?? 1_000;
  const redis = findProgram("redis-server");
  if (redis === null) throw new Error("Cannot run the benchmark: install redis-server first");
  const celery = await environmentWith("trilog-celery", `celery[redis]==${CELERY_VERSION}`);
  const port = freePort();
  const place = ["--bind", "127.0.0.1", "--port", `${port}`, "--dir", harness.temporaryDirectory()];
  harness.startCommand(redis, ...place);
  await waitForPorts([port]);
  const celeryRound = (pool: string, ...variables: string[]) => () =>
    measure(harness, [
      ...[`PYTHONPATH=${HERE}`, `COUNT=${celeryJobs}`, `REDIS_URL=redis://127.0.0.1:${port}`],
      ...[...variables, celery],
    ], [
      ...["celery", "-A", "jobs:app", "worker", "--pool", pool, "--concurrency", "1"],
      ...["--prefetch-multiplier", "100", "--without-mingle", "--without-gossip"],
    ]);
  const subjects = {
    // A prefetched job counts as finished too early, so these rounds must dwarf the prefetch.
    "trilog, with results": await trilogRound(harness, 20 * celeryJobs),
    "Celery, prefork pool, with results": celeryRound("prefork"),
    "Celery, solo pool, with results": celeryRound("solo"),
    "Celery, solo pool, without results": celeryRound("solo", "NO_RESULTS=1"),
  };
  const rates = await measureInterleaved(ROUNDS, Object.values(subjects), (round) => round());
  await report(
    jobs === null ? "python" : null,
    [
      `Celery ${CELERY_VERSION}, Redis ${versionOf(redis, "--version")}`,
      ...["jobs per second", "slowest and fastest round", "trilog's rate divided by this"],
    ],
    Object.keys(subjects).map((name, at) => [
      name,
      formatInteger(median(rates[at])),
      [Math.min(...rates[at]), Math.max(...rates[at])].map(formatInteger).join(" to "),
      (median(rates[0]) / median(rates[at])).toFixed(1),
    ]),
  );
  console.log("The target is five times Celery's rate.");
}
