/** This module runs a job and its children to their end without a server. */

import { isError, TrilogError } from "../../base/errors.ts";
import { visible } from "../../base/text/visible.ts";
import { systemClock } from "../../base/time/system_clock.ts";
import { requireEffectiveOptions } from "../jobs/defeated_options.ts";
import { encodeJob } from "../jobs/enqueue.ts";
import { jsonOf, parsedJson, validated } from "../jobs/job_json.ts";
import {
  type BaseQueue,
  PermanentError,
  type QueueHandler,
  type StepFailure,
} from "../../client/mod.ts";
import { integerOption, requireKnownOptions } from "../options.ts";
import { requireKnownFields } from "../known_fields.ts";
import { failureOf } from "../workflows/failed_steps.ts";
import { codeOf } from "../workflows/failure_codes.ts";
import { clippedStepError, problemOfStepName } from "../../protocol/jobs/job_steps.ts";
import { LocalJob, type Surroundings } from "./local_job.ts";
import { withMemoryStore } from "./memory_store.ts";
import type { JobRun, RunJobOptions } from "./run_types.ts";
import type { LocalQueue } from "./local_queue.ts";

const OPTION_NAMES = [
  "id",
  "key",
  "headers",
  "steps",
  "failures",
  "cursors",
  "signals",
  "children",
  "version",
  "maxRestarts",
];
const DEFAULT_MAX_RESTARTS = 100;

/**
 * Runs a job of a queue or a subscription in this process, and resolves with what it has done. The
 * client is not used. No time passes: retries and sleeps end at once, and so does a timeout if none of the
 * wait's signals is given. As on a server, the handler starts again after each wait. The `kv` and
 * the locks of all clients use a store in memory (see {@link withMemoryStore}).
 *
 * A failing handler does not make the call reject. Only a mistake in the test does, such as an
 * invalid input or a child without a handler. So does a job that would be held,
 * because its handler takes another path in a replay. Its finished record is replayed once to find that.
 */
export async function runJob<Input, Output, Data, Result>(
  queue: BaseQueue<Input, Output, Data, Result>,
  handler: QueueHandler<NoInfer<Data>, NoInfer<Output>>,
  data: NoInfer<Input>,
  options: RunJobOptions = {},
): Promise<Required<JobRun<Result>>> {
  if (queue?.declared === undefined || typeof handler !== "function") {
    throw invalid("its queue or its handler is missing. Call runJob(queue, handler, input)");
  }
  requireKnownOptions(options, OPTION_NAMES);
  const { steps = {}, failures = {}, cursors = {}, signals = [], children = {}, ...others } =
    options;
  const { version, maxRestarts = DEFAULT_MAX_RESTARTS, ...addOptions } = others;
  if (!Array.isArray(signals) || signals.some((one) => problemOfStepName(one?.name) !== null)) {
    throw invalid('its signals are not a list such as [{ name: "approved", value: 1 }]');
  }
  for (const signal of signals) {
    requireKnownFields("option signals", signal, { name: true, value: true, id: true });
  }
  const { name, declared, setup: { topic } } = queue;
  const text = jsonOf(data, "the job", undefined, declared);
  if (declared.input !== undefined) {
    await validated(declared.input, parsedJson(text, declared), "run a job with this input");
  }
  const surroundings: Surroundings = {
    checkSent: ({ messages }) => queue.checkSent(messages),
    maxRestarts: integerOption("maxRestarts", maxRestarts, 1),
    signals: withoutRepetitions(signals).map(({ name, value }) => ({
      name,
      value: jsonOf(value, "the signal", undefined, declared),
    })),
    handlers: new Map(Object.entries({ [name]: handler, ...children })) as Surroundings["handlers"],
  };
  requireEffectiveOptions(name, declared, addOptions);
  const { message } = encodeJob(text ?? "", addOptions, systemClock.wallMs());
  const job = new LocalJob(surroundings, { name, topic, declared, handler } as LocalQueue, message);
  if (version !== undefined) {
    if (integerOption("version", version, 0) > declared.version) {
      throw invalid("the option version is higher than the version of its queue");
    }
    job.lifetime.version = version;
  }
  job.record.preset("step", steps);
  const hasVersion = (version ?? declared.version) > 0;
  for (const [step, given] of Object.entries(failures)) {
    if (Object.hasOwn(steps, step)) {
      throw invalid(`step ${visible(step)} has a value and a failure`);
    }
    job.record.presetFailure(step, givenFailureOf(step, given, hasVersion));
  }
  job.record.preset("cursor", cursors);
  job.givenSteps = new Set(Object.keys({ ...steps, ...failures }));
  const run = await withMemoryStore(() => job.run());
  if (run.state !== "done" || declared.output === undefined || declared.keepResultsMs === 0) {
    return run as Required<JobRun<Result>>;
  }
  const result = await validated(declared.output, run.result, "use the result of the job");
  return { ...run, result };
}

function withoutRepetitions(signals: NonNullable<RunJobOptions["signals"]>) {
  return signals.filter(({ name, id }, at) =>
    id === undefined || signals.findIndex((one) => one.name === name && one.id === id) === at
  );
}

function givenFailureOf(
  step: string,
  given: Partial<StepFailure>,
  hasVersion: boolean,
): StepFailure {
  const isUnclear = hasVersion && !(given instanceof PermanentError);
  const { name = "Error", message = "", mayHaveSucceeded = isUnclear } = given ?? {};
  const isValid = typeof given === "object" && given !== null && typeof name === "string" &&
    typeof message === "string" && typeof mayHaveSucceeded === "boolean";
  if (isValid && isError(given)) return failureOf({ thrown: given, mayHaveSucceeded });
  if (isValid) {
    return { ...clippedStepError({ name, message, mayHaveSucceeded }), code: codeOf(given) };
  }
  const form = '{ message: "declined", mayHaveSucceeded: true }';
  throw invalid(`the failure of step ${visible(step)} is neither an Error nor like ${form}`);
}

function invalid(reason: string): TrilogError {
  return new TrilogError("invalid_argument", `Cannot run the job: ${reason}`);
}
