/** `trilog work`: runs a command for each message of a topic, shared with other workers. */

import { TrilogError } from "../../lib/base/errors.ts";
import { systemClock } from "../../lib/base/system_clock.ts";
import { queueFlags } from "../../lib/tools/cli/common_flags.ts";
import { defineCommand } from "../../lib/tools/cli/command.ts";
import type { FlagValues } from "../../lib/tools/cli/flags.ts";
import { printError } from "../../lib/tools/cli/terminal.ts";
import { counted, parseDuration } from "../../lib/tools/cli/units.ts";
import type { Client } from "../../lib/queue/client/client.ts";
import type { WorkOptions } from "../../lib/queue/client/work_options.ts";
import { withClient } from "../../lib/tools/operations/queue_client.ts";
import { type Fate, handle, type Handling } from "./handling.ts";

const flags = {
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
type WorkFlags = FlagValues<typeof flags>;

export const command = defineCommand({
  name: "work",
  summary: "run a command for each message of a topic, shared with other workers",
  details: "Each message is a job of its own: any number of workers share the jobs of a group,\n" +
    "whatever the number of partitions. The command gets the message on standard input, and\n" +
    "TRILOG_KEY, TRILOG_OFFSET, TRILOG_ATTEMPT and TRILOG_HEADER_... in its environment.\n" +
    "Exit status 0: the job is done. 75: it is tried again, and that does not count. Any other:\n" +
    "it is tried again after a pause, and after the last retry given up. A worker that is\n" +
    "killed loses its jobs to others after the lease. --retries, --backoff, --dead-letters,\n" +
    "--ordered and --lease are settings of the group: they hold for all its workers.\n" +
    "Ctrl-C lets running commands finish, and gives the other jobs back.",
  examples: [
    "trilog work jobs --group mail --parallel 4 -- ./send.sh",
    "trilog work jobs --group mail --retries 5 --backoff 1s..10m --dead-letters dead -- ./send.sh",
    "trilog work orders --group index --batch 100 --idle 10s -- ./index.py",
  ],
  positionals: { topic: { help: "the topic", completion: "topic" } },
  words: "the command to run, with its arguments",
  interruption: "graceful",
  flags,
  run: ({ flags, args: { topic }, words, json, terminal, signal }) => {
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
      const counts = await workAll(client, topic, options, flags, handling, signal);
      if (json) await terminal.print(JSON.stringify(counts));
      else printError(terminal, summaryOf(counts));
      return signal.aborted ? 130 : 0;
    }, { signal });
  },
});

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
  const named = Object.fromEntries(
    Object.entries(given).filter(([, value]) => value !== undefined),
  );
  const prefetch = Math.min(Math.max(parallel * batch * 2, 16), max ?? Infinity);
  return { group, name: "trilog-work", prefetch, ...named };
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
  client: Client,
  topic: string,
  options: WorkOptions,
  { parallel, batch, max = Infinity, idle }: WorkFlags,
  handling: Handling,
  signal: AbortSignal,
): Promise<Counts> {
  const counts: Counts = { done: 0, failed: 0, "put back": 0, "given up": 0 };
  const worker = client.work(topic, options);
  signal.addEventListener("abort", () => void worker.stop(), { once: true });
  let begun = 0;
  let underWay = 0;
  let failure: unknown = null;
  let lastMs = systemClock.monotonicMs();
  const isIdle = () => {
    const nowMs = systemClock.monotonicMs();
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
  const watch = idle === undefined ? null : setInterval(() => isIdle() && void worker.stop(), 100);
  try {
    await Promise.all(Array.from({ length: parallel }, () =>
      work().catch((thrown) => {
        failure ??= thrown;
        // The others finish what they have begun.
        return worker.stop();
      })));
  } finally {
    if (watch !== null) clearInterval(watch);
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
