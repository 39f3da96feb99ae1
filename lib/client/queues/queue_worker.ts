/** This module runs the handler of a queue with decoded input, and checks its output. */

import { ignoreBecause } from "../../base/async/ignored_failures.ts";
import { TrilogError } from "../../base/errors.ts";
import { readChild } from "./child_results.ts";
import { withStableDefaults } from "./input_defaults.ts";
import { InvalidInputGrace } from "./invalid_input.ts";
import type { QueueAccess } from "./queue_access.ts";
import type { Job } from "../workers/job.ts";
import {
  awaitingRepair,
  awaitsRepair,
  PermanentError,
  UnreportedOutcomeError,
} from "../workers/job_errors.ts";
import { labelOf } from "../workers/job_label.ts";
import { jsonOf, parsedJson, validated } from "../jobs/job_json.ts";
import { JobProcessor, requireCallbacks } from "../workers/job_processor.ts";
import type { JobSteps, RunHooks } from "../workflows/job_steps.ts";
import { QueueAdvice } from "../workflows/step_advice.ts";
import { requireKnownOptions } from "../options.ts";
import type { ProgramDefaults } from "./queue_defaults.ts";
import { QueueJob } from "./queue_job.ts";
import type { QueueSetup } from "./queue_setup.ts";
import type { QueueHandler, QueueOptions, QueueProcessOptions } from "./queue_types.ts";
import { prepareSentTopics } from "./sent_topics.ts";
import { printWarning } from "../system_stderr.ts";
import { valueOptionsOf } from "../values/json_values.ts";
import { requireFinishedWork } from "../values/unfinished_work.ts";
import type { ValueOptions } from "../values/value_options.ts";
import { WORKFLOW_VERSION } from "../workers/work_options.ts";

const OPTION_NAMES = [
  "concurrency",
  "slots",
  "prefetch",
  "name",
  "onError",
  "onDead",
  "stopOnSignal",
  "abortWhenCutOff",
];
/** The settings that a worker's first request carries. */
const WORK_SETTINGS = ["retries", "backoffMs", "longestBackoffMs", "leaseMs", "ordered"] as const;

/** All workers of one declared queue print each warning once. */
const adviceByDeclaration = new WeakMap<object, QueueAdvice>();

export interface QueueDefinition<Input, Output, Data, Result> {
  readonly client: QueueAccess;
  readonly name: string;
  readonly options: QueueOptions<Input, Output, Data, Result> & ProgramDefaults;
  readonly setup: QueueSetup;
}

export function startWorker<Input, Output, Data, Result>(
  { client, name, options: queue, setup }: QueueDefinition<Input, Output, Data, Result>,
  handler: QueueHandler<Data, Output>,
  options: QueueProcessOptions<Data>,
): JobProcessor {
  if (typeof handler !== "function") {
    const reason = "the handler is not a function. Call queue.process(handler, options)";
    throw new TrilogError("invalid_argument", `Cannot process jobs: ${reason}`);
  }
  requireKnownOptions(options, OPTION_NAMES);
  requireCallbacks(options);
  const { onError, onDead, ...own } = options;
  const viewOf = (job: Job) =>
    (job.view ?? new QueueJob(job, undefined)) as QueueJob<Data | undefined>;
  const given = {
    ...own,
    stopOnSignal: own.stopOnSignal ?? true,
    ...valueOptionsOf(queue),
    ...Object.fromEntries(WORK_SETTINGS.map((setting) => [setting, queue[setting]])),
    from: setup.source?.from,
    deadLetters: queue.deadLetters === null ? "" : queue.deadLetters,
    onError: onError ? (error: Error, job: Job) => onError(error, viewOf(job)) : printFailure,
    onDead: onDead && (async (error: Error, job: Job) => {
      // A job that has died in another worker has never reached this one's handler.
      job.view ??= new QueueJob(job, await validInputOf(queue, job));
      return await onDead(error, viewOf(job));
    }),
  };
  const defined = Object.entries(given).filter(([, value]) => value !== undefined);
  const warn = client.warn ?? printWarning;
  const grace = new InvalidInputGrace(queue.invalidInputGraceMs, client.clock, warn);
  return new JobProcessor(
    client,
    [setup.topic],
    { ...Object.fromEntries(defined), ...{ [WORKFLOW_VERSION]: queue.version }, group: name },
    runnerOf(queue, handler, grace, client),
    (signal) => setup.prepareWorker(signal, warn),
    (thrown) => setup.ownError(thrown, "run the jobs of"),
    handler,
  );
}

/**
 * Returns the function that gives a job to the handler of a queue, and returns its value. With
 * `client`, the job creates the queues and events to which it sends messages.
 */
export function runnerOf<Input, Output, Data, Result>(
  queue: QueueOptions<Input, Output, Data, Result>,
  handler: QueueHandler<Data, Output>,
  grace?: InvalidInputGrace,
  client?: QueueAccess,
): (job: Job) => Promise<unknown> {
  const advice = adviceByDeclaration.get(queue) ?? new QueueAdvice();
  adviceByDeclaration.set(queue, advice);
  const prepareTopics: RunHooks["prepareTopics"] = client === undefined
    ? null
    : (list, isRetry) => prepareSentTopics(client, list, isRetry);
  const readChildAt = client === undefined ? null : (address: string) => readChild(client, address);
  return async (job: Job) => {
    const steps = job.steps as JobSteps | null;
    steps?.declare(advice, queue.input);
    let data = inputOf(job) as Data;
    try {
      if (queue.input) data = await validated(queue.input, data, "use the input of the job");
    } catch (thrown) {
      const delayMs = isVerdict(thrown) ? grace?.releaseDelayMs(job, thrown) ?? null : null;
      return delayMs === null
        ? asPermanent(thrown)
        : void job.release({ delayMs }).catch(ignoreBecause("the worker handles a failed report"));
    }
    // A validator may have changed its argument, so the comparison needs another copy.
    if (steps !== null && queue.input) {
      data = await withStableDefaults(steps, inputOf(job), data, () => validInputOf(queue, job));
    }
    const view = job.view = new QueueJob(job, data);
    if (steps !== null && client !== undefined) {
      steps.hooks.prepareTopics = prepareTopics;
      steps.hooks.readChild = readChildAt;
    }
    const output = await (steps === null ? handler(view) : steps.run(() => handler(view)));
    if (queue.output !== undefined && job.needsResult && !job.mayHaveStoppedEarly) {
      await checkOutput(queue.output, output, queue).catch(asPermanent);
    }
    return output;
  };
}

function inputOf(job: Job): unknown {
  return job.value?.length ? job.json() : undefined;
}

/** Returns undefined if the input is invalid. */
async function validInputOf({ input }: Pick<QueueOptions, "input">, job: Job): Promise<unknown> {
  const read = async () =>
    input ? await validated(input, inputOf(job), "use the input of the job") : inputOf(job);
  return await read().catch(ignoreBecause("the callback's error is that of the last attempt"));
}

async function checkOutput(
  schema: NonNullable<QueueOptions["output"]>,
  output: unknown,
  options: ValueOptions,
) {
  requireFinishedWork(output, "complete the job");
  // The job decides what becomes of a valid result that JSON would change.
  const lenient = { exactIntegers: options.exactIntegers, strictValues: false };
  const value = parsedJson(jsonOf(output, "the job's result", undefined, lenient), options);
  await validated(schema, value, "store the result of the job");
}

/** A validator that throws may depend on a service, so only its verdict makes a job dead. */
function isVerdict(thrown: unknown): thrown is TrilogError {
  return thrown instanceof TrilogError && thrown.code === "invalid_argument";
}

function asPermanent(thrown: unknown): never {
  throw isVerdict(thrown) ? awaitingRepair(new PermanentError(thrown.message)) : thrown;
}

function printFailure(error: Error, job: Job): void {
  if (error instanceof UnreportedOutcomeError) return printWarning(error.message);
  // The outcome of a job that this worker no longer holds has no effect.
  if (job.signal.aborted && job.signal.reason.code !== "deadline_exceeded") {
    return printWarning(
      `Job ${labelOf(job)} was interrupted in attempt ${job.attempt}: ${error.message}`,
    );
  }
  const isFinal = job.isLastAttempt || error instanceof PermanentError || awaitsRepair(error);
  const consequence = isFinal ? "will not be retried" : "will be retried";
  printWarning(
    `Job ${labelOf(job)} failed in attempt ${job.attempt} and ${consequence}: ${error.message}`,
  );
}
