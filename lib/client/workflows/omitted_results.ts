/**
 * A record has room for only so many results of children. The parent reads the others by address, and
 * stores them in steps of its own, whose values go to the disk.
 */

import { utf8Length } from "../../base/encoding/bytes.ts";
import { toTrilogError } from "../../base/errors.ts";
import { stepKeyOf } from "../../protocol/jobs/idempotency_key.ts";
import { MAX_RESULT_BYTES } from "../../protocol/jobs/job_results.ts";
import { MAX_LARGE_VALUE_BYTES } from "../../protocol/jobs/large_values.ts";
import { RESULTS_STEP_PREFIX } from "../../protocol/jobs/library_entries.ts";
import { parsedJson } from "../jobs/job_json.ts";
import { RaceWatch } from "./race_watch.ts";
import type { RunState } from "./run_state.ts";
import type { StepCalls } from "./step_calls.ts";
import { fatal, patiently } from "./step_requests.ts";
import type { StoredOutcome } from "./waits.ts";

/** A step's value has one for each of the next omitted outcomes, in the order of the children. */
type Part = Pick<StoredOutcome, "result" | "error">;

const PARALLEL_READS = 16;
/** Below this size, a step has room for another round of reads. */
const FULL_BYTES = MAX_LARGE_VALUE_BYTES - 2 * PARALLEL_READS * MAX_RESULT_BYTES;
const MAX_PLAIN_NAME_BYTES = 100;
const ERROR_LENGTH = 200;

function stepNameOf(wait: string, number: number): string {
  const name = utf8Length(wait) > MAX_PLAIN_NAME_BYTES ? stepKeyOf("", wait) : wait;
  return `${RESULTS_STEP_PREFIX}${name} ${number}`;
}

/** `isPassed` means that the job has gone on from the wait, so that its replay must see nothing new. */
export async function withOmittedResults(
  state: RunState,
  steps: StepCalls,
  wait: string,
  stored: readonly StoredOutcome[],
  isPassed: boolean,
): Promise<readonly StoredOutcome[]> {
  if (isPassed && !state.names.has(stepNameOf(wait, 1))) return stored;
  const omitted = stored.filter(({ omitted }) => omitted);
  const parts: Part[] = [];
  for (let number = 1; parts.length < omitted.length; number += 1) {
    const read = () => readParts(state, omitted.slice(parts.length));
    const step = steps.step(stepNameOf(wait, number), read, undefined, new RaceWatch());
    parts.push(...await step as Part[]);
  }
  return stored.map((one) => one.omitted ? { ...one, ...parts.shift(), omitted: false } : one);
}

async function readParts(state: RunState, omitted: readonly StoredOutcome[]): Promise<Part[]> {
  const parts: Part[] = [];
  for (let bytes = 0; parts.length < omitted.length && bytes < FULL_BYTES;) {
    const round = omitted.slice(parts.length, parts.length + PARALLEL_READS);
    for (const { value, error } of await Promise.all(round.map((one) => read(state, one)))) {
      bytes += utf8Length(value ?? error ?? "");
      parts.push(value === null ? { error } : { result: parsedJson(value, state.host.values) });
    }
  }
  return parts;
}

async function read({ host, setup }: RunState, { address, state }: StoredOutcome) {
  let reason = "its queue no longer has it. Raise that queue's keepResultsMs, or return less";
  try {
    const found = await patiently(host, () => setup.readChild!(address!));
    if (state !== "done") return { value: null, error: errorOf(found.error) };
    if (found.state === "done" && found.value !== null) return { value: found.value, error: null };
  } catch (thrown) {
    if (host.job.endReason !== null) throw thrown;
    if (state !== "done") return { value: null, error: errorOf(null) };
    reason = toTrilogError(thrown).message;
  }
  throw fatal(host, `Cannot read the result of child ${address}: ${reason}`);
}

/** The state alone tells a parent that its child has failed. */
function errorOf(message: string | null): string {
  return message?.slice(0, ERROR_LENGTH).toWellFormed() ?? "The error is no longer stored";
}
