/**
 * This program runs the course's scenarios against one submission, in a process without
 * permissions. `trilog grade` bundles and starts it (`lib/course/grade/player_process.ts`).
 *
 * The submission runs in the same process. It is loaded last, after the output functions have been
 * captured and the built-in objects frozen. The grader accepts only output lines that carry a
 * secret token. This module reads the token from stdin before it loads the submission, so the
 * submission cannot forge results.
 */

import { fail } from "@std/assert";
import { basename } from "@std/path";
import { pathToFileURL } from "node:url";
import { format } from "node:util";
import { failureOf } from "../../verify/failure/failure.ts";
import type { Excerpt, Recording } from "../../verify/failure/recording.ts";
import { Rejections } from "../../verify/sim/rejections.ts";
import type {
  PlayerReport,
  PlayRequest,
  ScenarioResult,
  SubmissionException,
} from "../grade/results.ts";
import { assignments } from "./assignments.ts";
import { exceptionOf } from "./exceptions.ts";
import { excerptsOf, handlerIn } from "./excerpts.ts";
import { type Implementation, referenceImplementation } from "./implementation.ts";
import { lockDown } from "./lockdown.ts";
import type { Recorder } from "./recorder.ts";
import { InvalidResponse } from "./responses.ts";
import { errorOf, play, record, type Scenario } from "./world.ts";
import { NoProgressError } from "./no_progress.ts";

const write = Deno.stdout.writeSync.bind(Deno.stdout);
const encode = TextEncoder.prototype.encode.bind(new TextEncoder());
const stringify = JSON.stringify;

const { token, raft, keyValue, scenarios }: PlayRequest = JSON.parse(
  await new Response(Deno.stdin.readable).text(),
);

function report(message: PlayerReport): void {
  const bytes = encode(`\n${token} ${stringify(message)}\n`);
  for (let at = 0; at < bytes.length;) at += write(bytes.subarray(at));
}

/** Receives the submission's console output during the run that is recorded. */
let recorder: Recorder | null = null;
for (const level of ["log", "info", "debug", "warn", "error"] as const) {
  console[level] = (...args: unknown[]) => recorder?.printed(format(...args));
}
lockDown();

/** The seed of the current run, which is null before the first one, and its uncaught exception. */
let current: { readonly seed: number | null; uncaught: SubmissionException | null } = {
  seed: null,
  uncaught: null,
};

function beginRun({ name }: Scenario, seed: number): void {
  current = { seed, uncaught: null };
  report({ begin: name });
}

/** Reports the first uncaught exception of a run at once, because it may end the process. */
function reportUncaught(thrown: unknown): void {
  if (current.uncaught !== null) return;
  current.uncaught = exceptionOf(thrown, current.seed);
  if (current.uncaught !== null) report({ uncaught: current.uncaught });
}

globalThis.addEventListener("error", ({ error }) => reportUncaught(error));
globalThis.addEventListener("unhandledrejection", ({ reason }) => reportUncaught(reason));

/**
 * Imports `name` from a submitted file. A missing export is an error, and is never replaced by the
 * reference implementation.
 */
async function exported<Name extends keyof Implementation>(file: string | null, name: Name) {
  if (file === null) return referenceImplementation[name];
  const { [name]: found } = await import(pathToFileURL(file).href).catch((thrown) => {
    reportUncaught(thrown);
    throw thrown;
  });
  if (typeof found === "function") return found as Implementation[Name];
  return fail(`${basename(file)} does not export ${name}`);
}

/**
 * Runs one seed. Returns the error message, the thrown value and the submission's exception, or
 * null if the run passed.
 */
async function runSeed(scenario: Scenario, seed: number, submission: Implementation) {
  beginRun(scenario, seed);
  const rejections = new Rejections();
  const handlerErrors: unknown[] = [];
  const run = play(scenario, seed, false, submission, (thrown) => {
    if (handlerErrors.length === 0) handlerErrors.push(thrown);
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
  const exception = current.uncaught ?? caught.at(0) ?? null;
  return { message, cause: rejected ?? failed?.cause, exception };
}

async function playSeeds(
  scenario: Scenario,
  seeds: number,
  submission: Implementation,
): Promise<ScenarioResult> {
  const { name } = scenario;
  const failed: number[] = [];
  let firstFailure: Awaited<ReturnType<typeof runSeed>> = null;
  let exception: SubmissionException | null = null;
  for (let seed = 1; seed <= seeds; seed += 1) {
    const failure = await runSeed(scenario, seed, submission);
    if (failure !== null) failed.push(seed);
    firstFailure ??= failure;
    exception ??= failure?.exception ?? null;
  }
  if (firstFailure === null) {
    return { name, seeds, failed, message: null, where: null, recording: null, exception };
  }
  beginRun(scenario, failed[0]);
  const { message, cause } = firstFailure;
  const recorded = await record(
    scenario,
    failed[0],
    submission,
    (activeRecorder) => recorder = activeRecorder,
  ).catch(() => null);
  const isTimeout = cause instanceof NoProgressError;
  const run = recorded && { ...recorded, failure: message, isTimeout };
  const violationExcerpts = run === null ? [] : linesOfBrokenRule(run);
  const excerpts = violationExcerpts.length > 0 ? violationExcerpts : linesOfError(cause);
  const where = excerpts.length === 0 ? null : `${excerpts[0].file}:${excerpts[0].line}`;
  recorder = null;
  const recording = run && { ...run, where, excerpts };
  return { name, seeds, failed, message, where, recording, exception };
}

function linesOfError(thrown: unknown): Excerpt[] {
  if (thrown instanceof InvalidResponse) {
    const file = { raft, keyValue }[thrown.responder];
    return file === null ? [] : handlerIn(file);
  }
  return excerptsOf(thrown instanceof Error ? thrown.stack ?? "" : "");
}

function linesOfBrokenRule(run: Recording): Excerpt[] {
  const { event = null } = failureOf(run).step;
  if (event === null || raft === null) return [];
  const relevant = "answer" in event ? /vote/i : "isLeader" in event ? /lead|term/i : /./;
  const lines = excerptsOf(recorder?.stackAt(event) ?? "", relevant);
  return lines.length === 0 && "answer" in event ? handlerIn(raft) : lines;
}

function textOf(thrown: unknown): string {
  return typeof thrown === "object" ? errorOf(thrown).message : String(thrown);
}

const submission = {
  make: await exported(raft, "make"),
  KvServer: await exported(keyValue, "KvServer"),
};
const allScenarios = Object.values(assignments).flat();
for (const { name, seeds } of scenarios) {
  report(
    await playSeeds(allScenarios.find((scenario) => scenario.name === name)!, seeds, submission),
  );
}
Deno.exit(0);
