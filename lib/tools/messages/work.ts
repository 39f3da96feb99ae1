/** Takes jobs of a work group, and has a command run for them until it is to stop. */

import { TrilogError } from "../../base/errors.ts";
import { every } from "../../base/periodic.ts";
import { systemClock } from "../../base/system_clock.ts";
import { RunningTime } from "../../base/running_time.ts";
import type { WorkOptions } from "../../queue/client/work_options.ts";
import type { Worker } from "../../queue/client/worker.ts";
import type { Invocation, Words } from "../cli/command.ts";
import { queueFlags } from "../cli/common_flags.ts";
import type { FlagValues } from "../cli/flags.ts";
import { printError } from "../cli/terminal.ts";
import { counted, parseDuration } from "../cli/units.ts";
import { reportTrouble, withClient } from "../operations/queue_client.ts";
import { type Fate, handle, type Handling } from "./deno_job_handling.ts";

const IDLE_LOOK_MS = 100;

export const workFlags = {
  group: { type: "name", required: true, help: "workers of a group share its jobs" },
  parallel: { type: "integer", min: 1, max: 1_024, default: "1", help: "commands at a time" },
  batch: {
    type: "integer",
    min: 1,
    max: 10_000,
    default: "1",
    help: "hand up to N jobs to a command, a line each; they share its exit status",
  },
  retries: { type: "integer", min: 0, help: "tries after the first; a new group has 12" },
  backoff: {
    type: "string",
    placeholder: "TIME..TIME",
    help: "pause before the first retry, and the longest; a new group has 1s..10m",
  },
  deadLetters: {
    type: "name",
    help: "existing topic that gets copies of jobs that are given up",
    completion: "topic",
  },
  rejectStatus: { type: "integer", min: 1, max: 255, help: "exit status that gives a job up" },
  ordered: { type: "boolean", help: "jobs of a key one after the other, in order" },
  lease: { type: "duration", help: "silence after which others get a worker's jobs; 30s" },
  max: { type: "integer", min: 1, help: "stop after this many jobs" },
  idle: { type: "duration", help: "stop when there was no job for so long" },
  ...queueFlags,
} as const;

type WorkFlags = FlagValues<typeof workFlags>;

export function workOnTopic(
  { flags, args: { topic }, words, json, terminal, signal }: Invocation<WorkFlags, Words<"topic">>,
): Promise<number> {
  if (words.length === 0) {
    throw new TrilogError("usage", "Cannot work: the command is missing; put it after --");
  }
  const options = workOptions(flags);
  return withClient(flags, async (client) => {
    // Fails at once where there is none, or no right to use it.
    await client.topic(topic);
    const handling = {
      command: words,
      rejectStatus: flags.rejectStatus ?? null,
      lines: flags.batch > 1,
      remark: (text: string) => printError(terminal, text),
    };
    const notices = reportTrouble(client, terminal);
    const counts = await workAll(client.work(topic, options), flags, handling, signal)
      .finally(() => notices.cancel());
    if (json) await terminal.print(JSON.stringify(counts));
    else printError(terminal, summaryOf(counts));
    return signal.aborted ? 130 : 0;
  }, { signal });
}

function workOptions(flags: WorkFlags): WorkOptions {
  const { group, retries, backoff, deadLetters, lease, ordered, parallel, batch, max } = flags;
  const [first, longest] = backoff === undefined ? [] : backoffOf(backoff);
  const given = {
    retries,
    backoffMs: first,
    longestBackoffMs: longest,
    deadLetters,
    leaseMs: lease,
    ordered: ordered || undefined,
  };
  const named = Object.entries(given).filter(([, value]) => value !== undefined);
  const prefetch = Math.min(Math.max(parallel * batch * 2, 16), max ?? Infinity);
  return { group, name: "trilog-work", prefetch, ...Object.fromEntries(named) };
}

function backoffOf(text: string): [first: number, longest: number] {
  const [first, longest = first, ...more] = text.split("..").map(parseDuration);
  if (first == null || longest == null || more.length > 0 || longest < first) {
    const expected = "expected a shortest and a longest pause, such as 1s..10m";
    throw new TrilogError("usage", `Cannot use --backoff ${JSON.stringify(text)}: ${expected}`);
  }
  return [first, longest];
}

type Counts = Record<Fate, number>;

async function workAll(
  worker: Worker,
  { parallel, batch, max = Infinity, idle }: WorkFlags,
  handling: Handling,
  signal: AbortSignal,
): Promise<Counts> {
  const counts: Counts = { done: 0, failed: 0, "put back": 0, "given up": 0 };
  signal.addEventListener("abort", () => void worker.stop(), { once: true });
  let begun = 0;
  let underWay = 0;
  let failure: unknown = null;
  // Jobs may have arrived while this process was paused.
  const running = new RunningTime(systemClock);
  let lastMs = running.nowMs();
  const isIdle = () => {
    const nowMs = running.nowMs();
    if (!worker.isConnected || underWay > 0) lastMs = nowMs;
    return nowMs - lastMs >= (idle ?? Infinity);
  };
  const work = async () => {
    while (begun < max && failure === null) {
      // They count before they are here: else each of the parallel commands would wait for the last one.
      const most = Math.min(batch, max - begun);
      begun += most;
      const jobs = await worker.nextBatch(most);
      begun -= most - jobs.length;
      if (jobs.length === 0) return;
      underWay += 1;
      const fate = await handle(jobs, handling).finally(() => underWay -= 1);
      counts[fate] += jobs.length;
    }
  };
  const watch = idle === undefined
    ? null
    : every(systemClock, IDLE_LOOK_MS, () => isIdle() && void worker.stop());
  try {
    await Promise.all(Array.from({ length: parallel }, () =>
      work().catch((thrown) => {
        failure ??= thrown;
        // The others finish what they have begun.
        return worker.stop();
      })));
  } finally {
    watch?.cancel();
    await worker.stop();
  }
  if (failure !== null) throw failure;
  return counts;
}

function summaryOf(counts: Counts): string {
  const parts = Object.entries(counts).filter(([fate, count]) => fate === "done" || count > 0);
  const [[, done], ...others] = parts;
  return [`${counted(done, "job")} done`, ...others.map(([fate, count]) => `${count} ${fate}`)]
    .join(", ");
}
