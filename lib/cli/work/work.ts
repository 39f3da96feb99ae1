/**
 * This module implements `trilog work`, which takes jobs from a work group until it is stopped. It
 * runs a command for them, or posts them to a URL.
 */

import { sleep } from "../../base/time/clock.ts";
import { TrilogError } from "../../base/errors.ts";
import { every } from "../../base/async/periodic.ts";
import { refuseTooManyChildren } from "../../base/platform/pipe_limit.ts";
import { RunningTime } from "../../base/time/running_time.ts";
import type { Client } from "../../client/client.ts";
import type { JobGroupOptions } from "../../client/jobs/job_types.ts";
import { kubernetesGraceMs } from "../../client/workers/grace_period.ts";
import type { Job } from "../../client/workers/job.ts";
import type { WorkOptions } from "../../client/workers/work_options.ts";
import type { Worker } from "../../client/workers/worker.ts";
import type { Invocation, RequiredArgs } from "../../terminal/command.ts";
import { queueFlags } from "../../terminal/common_flags.ts";
import { keepOnlyPermissions } from "../../terminal/deno_permissions.ts";
import type { FlagValues } from "../../terminal/flags.ts";
import { printError, type Terminal } from "../../terminal/terminal.ts";
import { counted } from "../../base/text/units.ts";
import { backoffOf } from "../shared/backoff_flag.ts";
import { reportOutages } from "../shared/queue_client.ts";
import { RESULT_FORMATS } from "./command_result.ts";
import { DenoLauncher } from "./deno_launcher.ts";
import { DenoEndpoint } from "./deno_endpoint.ts";
import { endpointFlags, endpointSettingsOf } from "./endpoint_flags.ts";
import { GracePeriod } from "./grace_period.ts";
import { runJobs } from "./job_command.ts";
import { JobPoster } from "./job_poster.ts";
import type { JobOutcome, JobRunner } from "./job_runner.ts";
import type { CommandLauncher } from "./launcher.ts";
import { StopSignal } from "./stop_signal.ts";
import { prepareGroup } from "./work_group.ts";
import { withQueueClient } from "../shared/queue_refusals.ts";

const IDLE_CHECK_INTERVAL_MS = 100;
const PAUSE_CHECK_INTERVAL_MS = 100;

export const workFlags = {
  group: {
    type: "name",
    required: true,
    help: "work group to join; for a queue, give its name again",
  },
  from: {
    type: "choice",
    choices: ["earliest", "latest"],
    help: "where the group starts in a new topic (default: earliest); needed to add a second " +
      "group to a queue's topic",
  },
  parallel: {
    type: "integer",
    min: 1,
    max: 1_024,
    default: "1",
    help: "number of commands or requests to run concurrently",
  },
  batch: {
    type: "integer",
    min: 1,
    max: 10_000,
    default: "1",
    help: "pass up to N jobs to each command, one per line; its exit status applies to all of " +
      "them",
  },
  retries: {
    type: "integer",
    min: 0,
    help: "number of retries after the first attempt (default for a new group: 12)",
  },
  backoff: {
    type: "string",
    placeholder: "TIME..TIME",
    help: "delay before the first retry, and the maximum delay (default for a new group: 1s..10m)",
  },
  deadLetters: {
    type: "name",
    help: "existing topic to which dead jobs are copied",
    completion: "topic",
  },
  rejectStatus: {
    type: "integer",
    min: 1,
    max: 599,
    help: "exit status or HTTP status that rejects a job, making it dead without retries",
  },
  result: {
    type: "choice",
    choices: RESULT_FORMATS,
    help: "how the output or the response is stored if the group keeps results (default: text, " +
      "or json for a response of that type, and nothing if it cannot be stored)",
  },
  ordered: { type: "boolean", help: "run jobs with the same key one at a time, in order" },
  lease: {
    type: "duration",
    help: "how long a worker may miss heartbeats before its jobs go to others (default for a new " +
      "group: 30s)",
  },
  timeout: {
    type: "duration",
    help:
      "fail an attempt that runs longer than this; 0 for no limit (default for a new queue: 1h)",
  },
  abortWhenCutOff: {
    type: "boolean",
    help: "interrupt a job whose lease runs out while this worker cannot reach the cluster",
  },
  max: { type: "integer", min: 1, help: "stop after this many jobs" },
  idle: { type: "duration", help: "stop after this long without a job" },
  grace: {
    type: "duration",
    help:
      "how long running jobs may continue after Ctrl-C or SIGTERM, before they are interrupted " +
      "and return to the group (default: no limit, or 25s in Kubernetes)",
  },
  ...endpointFlags,
  ...queueFlags,
} as const;

export type WorkFlags = FlagValues<typeof workFlags>;
type WorkInvocation = Omit<Invocation<WorkFlags, RequiredArgs<"topic">>, "rawFlags" | "commands">;

/**
 * The dependencies of a worker, which tests replace. The worker's timers use the client's clock.
 */
export interface WorkEnvironment {
  readonly client: Client;
  readonly launcher: CommandLauncher;
}

/** Runs `trilog work` with a real connection and real processes. */
export function workOnTopic(invocation: WorkInvocation): Promise<number> {
  const { flags, words, terminal, signal } = invocation;
  if (words.length === 0 && flags.url === undefined) {
    const reason = "the command is missing; put it after --, or use --url";
    throw new TrilogError("usage", `Cannot run jobs: ${reason}`);
  }
  // Invalid flags are reported without a connection.
  workOptions(flags);
  const settings = endpointSettingsOf(flags, words);
  // A worker that posts its jobs runs no programs.
  if (settings !== null) keepOnlyPermissions([]);
  else refuseTooManyChildren(`run ${flags.parallel} commands at once`, flags.parallel, 2);
  const queue = flags.group === invocation.args.topic ? flags.group : undefined;
  return withQueueClient(flags, queue, async (client) => {
    await joinGroup(invocation, client);
    if (settings !== null) {
      using endpoint = new DenoEndpoint(settings.url, settings.certificateAuthority);
      const report = (text: string) => printError(terminal, text);
      return await runWorker(
        invocation,
        client,
        new JobPoster(
          client.clock,
          endpoint,
          settings,
          new StopSignal(client.clock, signal),
          report,
        ),
      );
    }
    const launcher = new DenoLauncher(client.clock, warningsTo(terminal));
    try {
      return await runWork(invocation, { client, launcher });
    } finally {
      await launcher.close();
    }
  }, { signal, followsRestores: true });
}

/** Checks the topic, and creates the group if it is a missing queue. */
export async function joinGroup(
  { flags, args: { topic }, terminal, signal }: WorkInvocation,
  client: Client,
): Promise<void> {
  // Fail immediately if the topic does not exist or the client has no permission to use it.
  await client.topic(topic);
  const settings = { ...groupSettingsOf(flags), timeoutMs: flags.timeout };
  const outageReportTimer = reportOutages(client, terminal);
  await prepareGroup(client, { topic, group: flags.group, settings }, signal, warningsTo(terminal))
    .finally(() => outageReportTimer.cancel());
}

function warningsTo(terminal: Terminal): (text: string) => void {
  return (text) => printError(terminal, `warning: ${text}`);
}

/** Runs commands for jobs until the worker is stopped, and returns the exit status. */
export function runWork(
  invocation: WorkInvocation,
  { client, launcher }: WorkEnvironment,
): Promise<number> {
  const { flags, words, terminal, signal } = invocation;
  const handlerOptions = {
    launcher,
    command: words,
    rejectStatus: flags.rejectStatus ?? null,
    lines: flags.batch > 1,
    resultFormat: flags.result ?? null,
    stop: new StopSignal(client.clock, signal),
    reportFailure: (text: string) => printError(terminal, text),
  };
  return runWorker(invocation, client, {
    run: (jobs) => runJobs(jobs, handlerOptions),
    flush: async () => await launcher.flush?.(),
  });
}

/** Passes jobs to `runner` until the worker is stopped, and returns the exit status. */
export async function runWorker(
  { flags, args: { topic }, json, terminal, signal }: WorkInvocation,
  client: Client,
  runner: JobRunner,
): Promise<number> {
  const worker = client.work(topic, workOptions(flags));
  const outageReportTimer = reportOutages(client, terminal);
  const graceMs = flags.grace ?? kubernetesGraceMs((name) => terminal.environment(name));
  using limitedRunner = new GracePeriod(client.clock, runner, signal, graceMs ?? Infinity);
  const counts = await workAll(client, worker, flags, limitedRunner, signal)
    .finally(() => outageReportTimer.cancel());
  await runner.flush?.();
  if (json) await terminal.print(JSON.stringify(counts));
  else printError(terminal, summaryOf(counts));
  return signal.aborted ? 130 : 0;
}

function workOptions(flags: WorkFlags): WorkOptions {
  const { group, abortWhenCutOff } = flags;
  const own = { group, name: "trilog-work", prefetch: 0, abortWhenCutOff };
  return { ...own, ...groupSettingsOf(flags) };
}

function groupSettingsOf(
  flags: WorkFlags,
): Pick<WorkOptions, keyof WorkOptions & keyof JobGroupOptions> {
  const { retries, backoff, deadLetters, lease, ordered } = flags;
  const [first, longest] = backoff === undefined ? [] : backoffOf(backoff);
  const settings = {
    retries,
    backoffMs: first,
    longestBackoffMs: longest,
    deadLetters,
    leaseMs: lease,
    from: flags.from,
    ordered: ordered || undefined,
  };
  return Object.fromEntries(Object.entries(settings).filter(([, value]) => value !== undefined));
}

/** "put back" counts released jobs, and "given up" counts rejected jobs. */
type Counts = Record<JobOutcome, number>;

async function workAll(
  client: Client,
  worker: Worker,
  { parallel, batch, max = Infinity, idle = Infinity }: WorkFlags,
  runner: JobRunner,
  signal: AbortSignal,
): Promise<Counts> {
  const counts: Counts = { done: 0, failed: 0, "put back": 0, "given up": 0 };
  if (signal.aborted) return counts;
  signal.addEventListener("abort", () => void worker.stop(), { once: true });
  let reservedJobCount = 0;
  let inFlight = 0;
  let failure: unknown = null;
  const fail = (thrown: unknown) => {
    failure ??= thrown;
    // The other loops finish the jobs that they have started.
    return worker.stop();
  };
  const isPaused = () => runner.isPaused === true;
  // Time during which this process was paused or the coordinator was unavailable does not count as
  // idle, because jobs may be waiting.
  const runningTime = new RunningTime(client.clock);
  let lastActiveMs = runningTime.nowMs();
  const stopIfIdle = () => {
    const nowMs = runningTime.nowMs();
    if (!worker.isConnected || inFlight > 0 || client.trouble !== null) lastActiveMs = nowMs;
    else if (isPaused()) lastActiveMs = nowMs;
    else if (nowMs - lastActiveMs >= idle) void worker.stop();
  };
  const work = async () => {
    let confirmed: Promise<unknown> = Promise.resolve();
    while (reservedJobCount < max && failure === null) {
      if (isPaused() && !signal.aborted) {
        await sleep(client.clock, PAUSE_CHECK_INTERVAL_MS);
        continue;
      }
      // Jobs are counted towards `--max` before they arrive. Otherwise every parallel loop would
      // wait for the last job, although only one loop can receive it.
      const batchSize = Math.min(batch, max - reservedJobCount);
      reservedJobCount += batchSize;
      const jobs = await nextJobs(worker, batchSize, isPaused);
      if (jobs === null) {
        reservedJobCount -= batchSize;
        continue;
      }
      reservedJobCount -= batchSize - jobs.length;
      if (jobs.length === 0) break;
      inFlight += 1;
      const { outcome, confirmations, rejectedCount = 0 } = await runner.run(jobs);
      counts[outcome] += jobs.length - rejectedCount;
      counts["given up"] += rejectedCount;
      // The next jobs are requested while these outcomes are stored.
      const earlier = confirmed;
      confirmed = Promise.all(confirmations).catch(fail).finally(() => {
        inFlight -= 1;
        lastActiveMs = runningTime.nowMs();
      });
      await earlier;
    }
    await confirmed;
  };
  const idleTimer = idle === Infinity
    ? null
    : every(client.clock, IDLE_CHECK_INTERVAL_MS, stopIfIdle);
  await Promise.all(Array.from({ length: parallel }, () => work().catch(fail)));
  idleTimer?.cancel();
  await worker.stop();
  if (failure !== null) throw failure;
  return counts;
}

/** Returns null if a pause began during the wait. The jobs then return to their group. */
async function nextJobs(
  worker: Worker,
  batchSize: number,
  isPaused: () => boolean,
): Promise<readonly Job[] | null> {
  const jobs = await worker.nextBatch(batchSize);
  if (jobs.length === 0 || !isPaused()) return jobs;
  await Promise.all(jobs.map((job) => job.release()));
  return null;
}

function summaryOf(counts: Counts): string {
  const { done, failed, "put back": released, "given up": rejected } = counts;
  const others = Object.entries({ failed, released, rejected }).filter(([, count]) => count > 0);
  return [`${counted(done, "job")} done`, ...others.map(([name, count]) => `${count} ${name}`)]
    .join(", ");
}
