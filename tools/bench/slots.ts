/**
 * `deno task bench slots` runs a worker whose 22 queues share four slots. Each part takes under a
 * minute for one language.
 *
 *     --only PART,...    `turns` (the limit, and a lone job's wait) and `cpu` (beside no slots)
 *     --python           measures Python's worker instead of TypeScript's
 *     --rounds N         the number of measurements of CPU time, whose median is used (default 3)
 */

import { parseArgs } from "@std/cli/parse-args";
import { join } from "@std/path";
import type { AddedJob, Queue } from "../../lib/client/mod.ts";
import { type Harness, withHarness } from "../harness/harness.ts";
import { formatInteger, measureInterleaved, median, report } from "./figures.ts";
import { spentMicros } from "./processor_time.ts";
import { withChildren } from "./python/usage.ts";
import { type Setting, startSetting } from "./python/worker.ts";

const QUEUES = 22;
const SLOTS = 4;
const MAX_RATIO = 1.1;
const WAIT = { timeoutMs: 60_000 };

/** What a job returns. */
interface Start {
  readonly atMs: number;
  readonly running: number;
}

interface Subject {
  readonly pid: number;
  readonly queues: readonly Queue<number, Start>[];
}

function add(queue: Queue<number, Start>, count: number, data: number): Promise<AddedJob<Start>[]> {
  return queue.addMany(Array.from({ length: count }, () => ({ data })));
}

/** Gives each queue jobs of `runMs`, and resolves when the last job of each has ended. */
async function runAll({ queues }: Subject, count: number, runMs: number) {
  const added = await Promise.all(queues.map((queue) => add(queue, count, runMs)));
  await Promise.all(added.map((jobs) => jobs.at(-1)!.result(WAIT)));
  return added.flat();
}

async function startSubject(
  harness: Harness,
  setting: Setting,
  isPython: boolean,
  slots: string[],
) {
  const names = Array.from({ length: QUEUES }, (_, at) => `slots_${slots.length}_${at}`);
  Deno.env.set("QUEUES", names.join());
  const program = ["run", "-A", "--no-check", join(import.meta.dirname!, "slots_worker.ts")];
  const { pid } = isPython
    ? setting.startWorker("slot_jobs", ...slots.map((size) => `--slots=${size}`))
    : harness.startCommand(Deno.execPath(), ...program, setting.address, names.join(), ...slots);
  const subject = { pid, queues: names.map((name) => setting.client.queue<number, Start>(name)) };
  await runAll(subject, 50, 0);
  return subject;
}

async function measureTurns(subject: Subject): Promise<void> {
  const startsOf = (jobs: AddedJob<Start>[]) => Promise.all(jobs.map((job) => job.result(WAIT)));
  const starts = await startsOf(await runAll(subject, 20, 10));
  const most = Math.max(...starts.map(({ running }) => running));
  const rows: (string | number)[][] = [["jobs at once, at most", most]];
  for (const [count, runMs] of [[200, 50], [24, 1_000]]) {
    const backlog = await add(subject.queues[0], count, runMs);
    await backlog[SLOTS].result(WAIT);
    const lone = await subject.queues[1].add(0);
    const addedMs = Date.now();
    const { atMs } = await lone.result(WAIT);
    const ahead = (await startsOf(backlog)).filter((one) => one.atMs > addedMs && one.atMs < atMs);
    const wait = `${formatInteger(Math.max(0, atMs - addedMs))} ms, behind ${ahead.length} starts`;
    rows.push([`a lone job's wait behind ${count} jobs of ${formatInteger(runMs)} ms`, wait]);
  }
  await report(null, [`${QUEUES} queues with ${SLOTS} slots`, ""], rows);
  console.log(`Target: never above ${SLOTS} jobs at once, and a wait of one turn.`);
  if (most > SLOTS) Deno.exitCode = 1;
}

/**
 * A job costs less at a higher rate, because its requests are shared with others. Without slots,
 * 22 jobs run at once instead of four, so the last load makes them longer to reach the same rate.
 */
async function measureCpu(subjects: Subject[], isPython: boolean, rounds: number): Promise<void> {
  const rows = [];
  const loads = [
    ["empty jobs", isPython ? 500 : 1_500, [0, 0]],
    ["jobs of 5 ms, at each worker's own rate", 60, [5, 5]],
    ["jobs of 5 ms, and longer ones at the same rate", 60, [5, 5 * QUEUES / SLOTS]],
  ] as const;
  for (const [title, count, runMs] of loads) {
    const micros = await measureInterleaved(rounds, subjects, async (subject) => {
      const pids = withChildren(subject.pid);
      const before = spentMicros(pids);
      await runAll(subject, count, runMs[subjects.indexOf(subject)]);
      return (spentMicros(pids) - before) / count / QUEUES;
    });
    const [shared, plain] = micros.map(median);
    rows.push([
      title,
      ...[shared, plain].map(formatInteger),
      (shared / plain).toFixed(2),
    ]);
  }
  await report(null, ["the worker's CPU time per job, µs", "with slots", "without", "ratio"], rows);
  console.log(`Target: a ratio of at most ${MAX_RATIO}.`);
}

if (import.meta.main) {
  const flags = parseArgs(Deno.args, {
    string: ["only", "rounds"],
    boolean: ["python"],
    default: { only: "turns,cpu", rounds: "3" },
  });
  const [only, python, rounds] = [String(flags.only), flags.python === true, flags.rounds];
  await withHarness(async (harness) => {
    const setting = await startSetting(harness);
    const shared = await startSubject(harness, setting, python, [`${SLOTS}`]);
    if (only.includes("turns")) await measureTurns(shared);
    if (!only.includes("cpu")) return;
    const plain = await startSubject(harness, setting, python, []);
    await measureCpu([shared, plain], python, Number(rounds));
  });
}
