/**
 * Plays the course's scenarios against one submission, in a process without rights. `trilog grade`
 * bundles this file and starts it (`lib/tools/grade/player_process.ts`).
 *
 * A submission runs in the same process. It is loaded last, when the ways to answer are taken and the
 * built-in objects are frozen; an answer counts by a secret that only this file has read.
 */

import { basename } from "node:path";
import { pathToFileURL } from "node:url";
import { format } from "node:util";
import { failureOf } from "../../lib/tools/failure/failure.ts";
import type { Excerpt, Recording } from "../../lib/tools/failure/recording.ts";
import { Rejections } from "../../lib/tools/sim/rejections.ts";
import type { PlayedScenario, PlayRequest } from "../../lib/tools/grade/results.ts";
import { assignments } from "./assignments.ts";
import { excerptsOf, handlerIn } from "./excerpts.ts";
import { type Implementation, ours } from "./implementation.ts";
import { lockDown } from "./lockdown.ts";
import type { Recorder } from "./recorder.ts";
import { play, record, type Scenario } from "./world.ts";

const write = Deno.stdout.writeSync.bind(Deno.stdout);
const encode = TextEncoder.prototype.encode.bind(new TextEncoder());
const stringify = JSON.stringify;

const { token, raft, keyValue, scenarios }: PlayRequest = JSON.parse(
  await new Response(Deno.stdin.readable).text(),
);

function say(word: PlayedScenario | { readonly begin: string }): void {
  const bytes = encode(`\n${token} ${stringify(word)}\n`);
  for (let at = 0; at < bytes.length;) at += write(bytes.subarray(at));
}

/** Takes what the submission prints, in the run that is shown. */
let recorder: Recorder | null = null;
for (const level of ["log", "info", "debug", "warn", "error"] as const) {
  console[level] = (...words: unknown[]) => recorder?.printed(format(...words));
}
lockDown();

/** Nothing of ours stands in for what a file is to have. */
async function exported<Name extends keyof Implementation>(file: string | null, name: Name) {
  if (file === null) return ours[name];
  const found = (await import(pathToFileURL(file).href))[name];
  if (typeof found === "function") return found as Implementation[Name];
  throw new Error(`${basename(file)} does not export ${name}`);
}

/** Why a run failed, and what was thrown; null: it passed. */
async function faultIn(scenario: Scenario, seed: number, submission: Implementation) {
  const rejections = new Rejections();
  const played = play(scenario, seed, false, submission);
  const failed = await played.then(() => null, (thrown: Error) => thrown);
  const rejected = await rejections.end();
  if (failed === null && rejected === undefined) return null;
  const unheard = rejected === undefined ? [] : [`a promise was rejected: ${textOf(rejected)}`];
  const message = [...unheard, ...failed === null ? [] : [textOf(failed.cause)]].join("; then ");
  return { message, cause: rejected ?? failed?.cause };
}

async function playSeeds(
  scenario: Scenario,
  seeds: number,
  submission: Implementation,
): Promise<PlayedScenario> {
  const { name } = scenario;
  const failed: number[] = [];
  let first: Awaited<ReturnType<typeof faultIn>> = null;
  for (let seed = 1; seed <= seeds; seed += 1) {
    say({ begin: name });
    const fault = await faultIn(scenario, seed, submission);
    if (fault !== null) failed.push(seed);
    first ??= fault;
  }
  if (first === null) return { name, seeds, failed, message: null, where: null, recording: null };
  say({ begin: name });
  const { message, cause } = first;
  const seen = await record(scenario, failed[0], submission, (one) => recorder = one).catch(() =>
    null
  );
  const run = seen && { ...seen, failure: message };
  const thrownAt = excerptsOf(cause instanceof Error ? cause.stack ?? "" : "");
  const brokenAt = run === null ? [] : linesOfBrokenRule(run);
  const excerpts = brokenAt.length > 0 ? brokenAt : thrownAt;
  const where = excerpts.length === 0 ? null : `${excerpts[0].file}:${excerpts[0].line}`;
  recorder = null;
  return { name, seeds, failed, message, where, recording: run && { ...run, where, excerpts } };
}

function linesOfBrokenRule(run: Recording): Excerpt[] {
  const { event = null } = failureOf(run).step;
  if (event === null || raft === null) return [];
  const about = "answer" in event ? /vote/i : "isLeader" in event ? /lead|term/i : /./;
  const lines = excerptsOf(recorder?.stackAt(event) ?? "", about);
  return lines.length === 0 && "answer" in event ? handlerIn(raft) : lines;
}

function textOf(thrown: unknown): string {
  return thrown instanceof Error ? thrown.message : String(thrown);
}

const submission = {
  make: await exported(raft, "make"),
  KvServer: await exported(keyValue, "KvServer"),
};
const known = Object.values(assignments).flat();
for (const { name, seeds } of scenarios) {
  say(await playSeeds(known.find((scenario) => scenario.name === name)!, seeds, submission));
}
Deno.exit(0);
