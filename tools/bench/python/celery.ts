/** This module compares Python's `add` and worker with those of Celery on Redis, on trivial jobs. */

import { assertEquals } from "@std/assert";
import { join } from "@std/path";
import { Client } from "../../../lib/client/mod.ts";
import { startServer } from "../../harness/one_server.ts";
import { environmentWith, PACKAGE, pythonWithTools } from "../../harness/python_tools.ts";
import { eventually, freePort, type Harness } from "../../harness/harness.ts";
import { findProgram, outputOf } from "../../harness/programs.ts";
import { formatInteger, measureInterleaved, median, report } from "../figures.ts";
import { versionOf, waitForPorts } from "../peers/peer.ts";
import { NO_HISTORY, sequentialAdds } from "./adds.ts";

const CELERY_VERSION = "5.7.0";
const ADDS = { count: 200, warmUps: 4, rounds: 5 };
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

/** Starts a server, and returns a round of the worker of the package in `folder`. */
export async function workerRound(
  harness: Harness,
  trilogJobs: number,
  folder = PACKAGE,
  ...more: string[]
): Promise<() => Promise<number>> {
  const address = await startServer(harness);
  const client = await Client.connect({ bootstrap: [address] });
  harness.defer(() => client.close());
  const paths = `PYTHONPATH=${HERE}:${join(folder, "src")}`;
  const variables = [paths, `COUNT=${trilogJobs}`, `TRILOG_BOOTSTRAP=${address}`];
  const python = [...variables, ...more, await pythonWithTools()];
  let total = 0;
  const isComplete = async () => (await client.queue("echo").counts()).completed === total;
  return () => {
    total += trilogJobs;
    const check = () => eventually("all results", isComplete);
    return measure(harness, python, ["trilog", "worker", "jobs:queue"], check);
  };
}

function redisProgram(): string {
  const redis = findProgram("redis-server");
  if (redis === null) throw new Error("Cannot run the benchmark: install redis-server first");
  return redis;
}

/** Starts Redis, and returns the variable and the interpreter with which Celery uses it. */
async function startCelery(harness: Harness, ...flags: string[]): Promise<string[]> {
  const redis = redisProgram();
  const celery = await environmentWith("trilog-celery", `celery[redis]==${CELERY_VERSION}`);
  const port = freePort();
  const place = ["--bind", "127.0.0.1", "--port", `${port}`, "--dir", harness.temporaryDirectory()];
  harness.startCommand(redis, ...place, ...flags);
  await waitForPorts([port]);
  return [`REDIS_URL=redis://127.0.0.1:${port}`, celery];
}

export async function compareAdds(harness: Harness, jobs: number | null): Promise<void> {
  const count = jobs ?? ADDS.count;
  const trilog = [
    `PYTHONPATH=${join(PACKAGE, "src")}`,
    `TRILOG_BOOTSTRAP=${await startServer(harness)}`,
    await pythonWithTools(),
  ];
  const delays = async (...flags: string[]) =>
    sequentialAdds(harness, await startCelery(harness, ...flags), "celery", count);
  const subjects = {
    "trilog's `add`": sequentialAdds(harness, trilog, "blocking", count),
    "Celery's `delay`": await delays(),
    "the same, if Redis syncs every write": await delays(
      "--appendonly",
      "yes",
      "--appendfsync",
      "always",
    ),
  };
  const rounds = ADDS.warmUps + ADDS.rounds;
  const figures = await measureInterleaved(rounds, Object.values(subjects), (round) => round());
  const cell = (at: number, column: number) =>
    formatInteger(median(figures[at].slice(ADDS.warmUps).map((round) => round[column])));
  await report(
    jobs === null ? "python-adds" : null,
    ["one call after another", "jobs per second", "us of the caller's CPU time"],
    Object.keys(subjects).map((name, at) => [name, cell(at, 0), cell(at, 1)]),
  );
}

export async function compareWithCelery(
  harness: Harness,
  jobs: number | null,
  rounds: number,
): Promise<void> {
  const celeryJobs = jobs ?? 1_000;
  const celery = await startCelery(harness);
  const celeryRound = (pool: string, ...variables: string[]) => () =>
    measure(harness, [
      ...[`PYTHONPATH=${HERE}`, `COUNT=${celeryJobs}`, ...variables, ...celery],
    ], [
      ...["celery", "-A", "jobs:app", "worker", "--pool", pool, "--concurrency", "1"],
      ...["--prefetch-multiplier", "100", "--without-mingle", "--without-gossip"],
    ]);
  const subjects = {
    // A prefetched job counts as finished too early, so these rounds must dwarf the prefetch.
    "trilog, with results": await workerRound(harness, 20 * celeryJobs),
    "trilog, a queue without a history": await workerRound(
      harness,
      20 * celeryJobs,
      PACKAGE,
      NO_HISTORY,
    ),
    "Celery, prefork pool, with results": celeryRound("prefork"),
    "Celery, solo pool, with results": celeryRound("solo"),
    "Celery, solo pool, without results": celeryRound("solo", "NO_RESULTS=1"),
  };
  const rates = await measureInterleaved(rounds, Object.values(subjects), (round) => round());
  await report(
    jobs === null ? "python" : null,
    [
      `Celery ${CELERY_VERSION}, Redis ${versionOf(redisProgram(), "--version")}`,
      ...[
        `jobs per second, median of ${rounds}`,
        "slowest and fastest round",
        "trilog's rate divided by this",
      ],
    ],
    Object.keys(subjects).map((name, at) => [
      name,
      formatInteger(median(rates[at])),
      [Math.min(...rates[at]), Math.max(...rates[at])].map(formatInteger).join(" to "),
      (median(rates[0]) / median(rates[at])).toFixed(1),
    ]),
  );
}
