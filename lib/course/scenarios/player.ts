/**
 * This program runs the course's scenarios against one submission, in a process without
 * permissions. `trilog grade` bundles and starts it (`lib/course/grade/player_process.ts`).
 *
 * The submission runs in the same process. It is loaded last, after the output functions have been
 * captured and the built-in objects frozen. The grader accepts only output lines that carry a
 * secret token. This module reads the token from stdin before it loads the submission, so the
 * submission cannot forge results.
 */

import { basename } from "@std/path";
import { pathToFileURL } from "node:url";
import { format } from "node:util";
import { failureOf } from "../../verify/failure/failure.ts";
import type { Excerpt, Recording } from "../../verify/failure/recording.ts";
import { Rejections } from "../../verify/sim/rejections.ts";
import type { PlayRequest, ScenarioResult } from "../grade/results.ts";
import { assignments } from "./assignments.ts";
import { excerptsOf, handlerIn } from "./excerpts.ts";
import { type Implementation, referenceImplementation } from "./implementation.ts";
import { lockDown } from "./lockdown.ts";
import type { Recorder } from "./recorder.ts";
import { play, record, type Scenario } from "./world.ts";

const write = Deno.stdout.writeSync.bind(Deno.stdout);
const encode = TextEncoder.prototype.encode.bind(new TextEncoder());
const stringify = JSON.stringify;

const { token, raft, keyValue, scenarios }: PlayRequest = JSON.parse(
  await new Response(Deno.stdin.readable).text(),
);

function report(message: ScenarioResult | { readonly begin: string }): void {
  const bytes = encode(`\n${token} ${stringify(message)}\n`);
  for (let at = 0; at < bytes.length;) at += write(bytes.subarray(at));
}

/** Receives the submission's console output during the run that is recorded. */
let recorder: Recorder | null = null;
for (const level of ["log", "info", "debug", "warn", "error"] as const) {
  console[level] = (...args: unknown[]) => recorder?.printed(format(...args));
}
lockDown();

/**
 * Imports `name` from a submitted file. A missing export is an error, and is never replaced by the
 * reference implementation.
 */
async function exported<Name extends keyof Implementation>(file: string | null, name: Name) {
  if (file === null) return referenceImplementation[name];
  const found = (await import(pathToFileURL(file).href))[name];
  if (typeof found === "function") return found as Implementation[Name];
  throw new Error(`${basename(file)} does not export ${name}`);
}

/** Runs one seed. Returns the error message and the thrown value, or null if the run passed. */
async function runSeed(scenario: Scenario, seed: number, submission: Implementation) {
  const rejections = new Rejections();
  const run = play(scenario, seed, false, submission);
  const failed = await run.then(() => null, (thrown: Error) => thrown);
  const rejected = await rejections.end();
  if (failed === null && rejected === undefined) return null;
  const rejectionMessages = rejected === undefined
    ? []
    : [`a promise was rejected: ${textOf(rejected)}`];
  const message = [...rejectionMessages, ...failed === null ? [] : [textOf(failed.cause)]].join(
    "; then ",
  );
  return { message, cause: rejected ?? failed?.cause };
}

async function playSeeds(
  scenario: Scenario,
  seeds: number,
  submission: Implementation,
): Promise<ScenarioResult> {
  const { name } = scenario;
  const failed: number[] = [];
  let firstFailure: Awaited<ReturnType<typeof runSeed>> = null;
  for (let seed = 1; seed <= seeds; seed += 1) {
    report({ begin: name });
    const failure = await runSeed(scenario, seed, submission);
    if (failure !== null) failed.push(seed);
    firstFailure ??= failure;
  }
  if (firstFailure === null) {
    return { name, seeds, failed, message: null, where: null, recording: null };
  }
  report({ begin: name });
  const { message, cause } = firstFailure;
  const recorded = await record(
    scenario,
    failed[0],
    submission,
    (activeRecorder) => recorder = activeRecorder,
  ).catch(() => null);
  const run = recorded && { ...recorded, failure: message };
  const stackExcerpts = excerptsOf(cause instanceof Error ? cause.stack ?? "" : "");
  const violationExcerpts = run === null ? [] : linesOfBrokenRule(run);
  const excerpts = violationExcerpts.length > 0 ? violationExcerpts : stackExcerpts;
  const where = excerpts.length === 0 ? null : `${excerpts[0].file}:${excerpts[0].line}`;
  recorder = null;
  return { name, seeds, failed, message, where, recording: run && { ...run, where, excerpts } };
}

function linesOfBrokenRule(run: Recording): Excerpt[] {
  const { event = null } = failureOf(run).step;
  if (event === null || raft === null) return [];
  const relevant = "answer" in event ? /vote/i : "isLeader" in event ? /lead|term/i : /./;
  const lines = excerptsOf(recorder?.stackAt(event) ?? "", relevant);
  return lines.length === 0 && "answer" in event ? handlerIn(raft) : lines;
}

function textOf(thrown: unknown): string {
  return thrown instanceof Error ? thrown.message : String(thrown);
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
