/** This module runs one scenario with several seeds, and explains the first failure. */

import { ignoreBecause } from "../../base/async/ignored_failures.ts";
import { type Failure, failureOf } from "../../verify/failure/failure.ts";
import type { Excerpt, Recording } from "../../verify/failure/recording.ts";
import { Rejections } from "../../verify/sim/rejections.ts";
import type { PlayRequest, ScenarioResult, SubmissionException } from "../grade/results.ts";
import type { Finding } from "../languages/guest.ts";
import { languageOf } from "../languages/language.ts";
import { BrokenRule, COURSE_RULES } from "./course_rules.ts";
import { exceptionOf } from "./exceptions.ts";
import { excerptsOf, handlerIn } from "./excerpts.ts";
import { failureMessage } from "./failure_message.ts";
import { withFindings } from "./findings.ts";
import type { Implementation } from "./implementation.ts";
import { NoProgressError } from "./no_progress.ts";
import type { Recorder } from "./recorder.ts";
import { InvalidResponse } from "./responses.ts";
import { errorOf, play, record, type Scenario, type World } from "./world.ts";

/** The process in which the scenarios run. */
export interface RunHost {
  /** The submission's entry modules, whose lines are quoted. */
  readonly files: Pick<PlayRequest, "raft" | "keyValue">;
  /** Is called before the servers of each run start, also when a failed run is recorded. */
  onBegin(scenario: Scenario, world: World): void;
  /** Returns the first uncaught exception of the current run. */
  uncaught(): SubmissionException | null;
  /** Returns the distinct findings of the current run. */
  findings?(): readonly Finding[];
}

interface RunFailure {
  readonly message: string;
  readonly cause: unknown;
  readonly exception: SubmissionException | null;
}

export async function playSeeds(
  scenario: Scenario,
  { firstSeed, seeds }: { readonly firstSeed: number; readonly seeds: number },
  submission: Implementation,
  host: RunHost,
): Promise<ScenarioResult> {
  const failed: number[] = [];
  let firstFailure: RunFailure | null = null;
  let exception: SubmissionException | null = null;
  for (let seed = firstSeed; seed < firstSeed + seeds; seed += 1) {
    const failure = await runSeed(scenario, seed, submission, host);
    if (failure !== null) failed.push(seed);
    firstFailure ??= failure;
    exception ??= failure?.exception ?? null;
  }
  const seed = failed.at(0) ?? null;
  const result = { name: scenario.name, seeds, failed, seed, notGraded: false, exception };
  if (firstFailure === null) return { ...result, message: null, where: null, recording: null };
  return { ...result, ...await explain(scenario, failed[0], firstFailure, submission, host) };
}

/** Returns null if the run passed. */
async function runSeed(
  scenario: Scenario,
  seed: number,
  submission: Implementation,
  host: RunHost,
): Promise<RunFailure | null> {
  const rejections = new Rejections();
  const handlerErrors: unknown[] = [];
  const run = play(scenario, seed, false, submission, (world) => {
    world.onHandlerError = (thrown) => {
      if (handlerErrors.length === 0) handlerErrors.push(thrown);
    };
    host.onBegin(scenario, world);
  });
  const failed = await run.then(() => null, (thrown: Error) => thrown);
  const rejected = await rejections.end();
  if (failed === null && rejected === undefined) return null;
  const invalid = handlerErrors.find((thrown) => thrown instanceof InvalidResponse);
  if (invalid !== undefined) {
    return { message: invalid.message, cause: invalid, exception: exceptionOf(invalid, seed) };
  }
  const rejectionMessages = rejected === undefined
    ? []
    : [`a promise was rejected: ${textOf(rejected)}`];
  const message = [...rejectionMessages, ...failed === null ? [] : [textOf(failed.cause)]].join(
    "; then ",
  );
  const caught = [...failed === null ? [] : [failed.cause], ...handlerErrors]
    .flatMap((thrown) => exceptionOf(thrown, seed) ?? []);
  const exception = host.uncaught() ?? caught.at(0) ?? null;
  return { message, cause: rejected ?? failed?.cause, exception };
}

/** Repeats a failed run with a recorder, to find its cause and the submission's lines. */
async function explain(
  scenario: Scenario,
  seed: number,
  { message, cause }: RunFailure,
  submission: Implementation,
  host: RunHost,
): Promise<Pick<ScenarioResult, "message" | "where" | "recording">> {
  let recorder: Recorder | null = null;
  const recorded = await record(scenario, seed, submission, (world) => {
    recorder = world.recorder;
    host.onBegin(scenario, world);
  }).catch(ignoreBecause("a submission that breaks the recorder only loses its replay", null));
  const isTimeout = cause instanceof NoProgressError;
  const rule = cause instanceof BrokenRule ? COURSE_RULES[cause.rule] : undefined;
  const run = recorded && { ...recorded, failure: message, isTimeout, rule };
  const failure = run && failureOf(run);
  const ruleLines = failure === null ? [] : linesOfBrokenRule(failure, recorder, host);
  const excerpts = ruleLines.length > 0 ? ruleLines : linesOfError(cause, host);
  const where = excerpts.length === 0 ? null : `${excerpts[0].file}:${excerpts[0].line}`;
  const recording: Recording | null = run && { ...run, where, excerpts };
  const language = languageOf(host.files.raft ?? "");
  const explained = failureMessage(scenario, message, cause, failure, language);
  return { message: withFindings(explained, cause, host.findings?.() ?? []), where, recording };
}

function linesOfError(thrown: unknown, { files }: RunHost): Excerpt[] {
  if (thrown instanceof InvalidResponse) {
    const file = files[thrown.responder];
    return file === null ? [] : handlerIn(file);
  }
  return excerptsOf(thrown instanceof Error ? thrown.stack ?? "" : "");
}

function linesOfBrokenRule(
  { step }: Failure,
  recorder: Recorder | null,
  { files: { raft } }: RunHost,
): Excerpt[] {
  const { event = null } = step;
  if (event === null || raft === null) return [];
  const relevant = "answer" in event ? /vote/i : "isLeader" in event ? /lead|term/i : /./;
  const lines = excerptsOf(recorder?.stackAt(event) ?? "", relevant);
  return lines.length === 0 && "answer" in event ? handlerIn(raft, event.request) : lines;
}

function textOf(thrown: unknown): string {
  return typeof thrown === "object" ? errorOf(thrown).message : String(thrown);
}
