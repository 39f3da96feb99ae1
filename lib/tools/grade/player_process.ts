/**
 * Plays scenarios against one submission in a process of its own. It may read its own files, and
 * nothing else; one that takes too long is ended. What it says counts by a secret that it cannot know.
 * One of the few files that may touch `Deno`.
 */

import { join } from "node:path";
import { TrilogError } from "../../base/errors.ts";
import { systemClock } from "../../base/system_clock.ts";
import { randomIdentity } from "../../base/system_random.ts";
import { lastText } from "../cli/lines.ts";
import { roundedDuration } from "../cli/units.ts";
import { type PlayedScenario, type PlayRequest, unplayed } from "./results.ts";

export interface PlayerOptions {
  /** Holds `player.js` and the copy of the submission. */
  readonly directory: string;
  /** For one run of a scenario. */
  readonly limitMs: number;
  /** For all runs of the submission, and when that is over, by the monotonic clock. */
  readonly totalMs: number;
  readonly untilMs: number;
}

type Files = Pick<PlayRequest, "raft" | "keyValue">;
type Wanted = PlayRequest["scenarios"];

const MOST_MEBIBYTES = 1_024;
/** Of what a process that ends by itself has said. */
const SHOWN_CHARACTERS = 300;
const KEPT_CHARACTERS = 16_000;
/** More than any run that a player hands over. */
const MOST_CHARACTERS = 64 * 1024 * 1024;

/** The outcome of every scenario, in their order. */
export async function playScenarios(
  options: PlayerOptions,
  files: Files,
  wanted: Wanted,
): Promise<PlayedScenario[]> {
  const played: PlayedScenario[] = [];
  while (played.length < wanted.length) {
    const left = wanted.slice(played.length);
    if (systemClock.monotonicMs() >= options.untilMs) {
      return [...played, ...left.map((one) => unplayed(one, overTime(options)))];
    }
    const { heard, begun, reason } = await runPlayer(options, files, left);
    played.push(...heard);
    if (played.length === wanted.length) break;
    // Where it did not even begin, none of the others will.
    const lost = begun === null ? wanted.slice(played.length) : [wanted[played.length]];
    played.push(...lost.map((one) => unplayed(one, reason)));
  }
  return played;
}

function overTime({ totalMs }: PlayerOptions): string {
  return `the ${roundedDuration(totalMs)} for this submission were over (--total)`;
}

/** One process, until it has played all or ends. */
async function runPlayer(options: PlayerOptions, files: Files, scenarios: Wanted) {
  const { directory, limitMs, untilMs } = options;
  const token = randomIdentity();
  const submission = join(directory, "submission");
  const process = startDeno({
    args: [
      ...["run", "--quiet", "--no-prompt", "--no-config", "--no-lock", "--no-remote", "--no-npm"],
      ...["--no-check", `--v8-flags=--max-old-space-size=${MOST_MEBIBYTES}`],
      `--allow-read=${submission}`,
      join(directory, "player.js"),
    ],
    clearEnv: true,
    env: { DENO_DIR: join(directory, "cache"), DENO_NO_UPDATE_CHECK: "1", NO_COLOR: "1" },
    cwd: directory,
    stdin: "piped",
    stdout: "piped",
    stderr: "piped",
  });
  let late: string | null = null;
  const watch = () => {
    const leftMs = Math.max(0, untilMs - systemClock.monotonicMs());
    return systemClock.after(Math.min(limitMs, leftMs), () => {
      const silent = `no answer within ${limitMs / 1_000} s: does a loop never end?`;
      late = leftMs < limitMs ? overTime(options) : silent;
      kill(process);
    });
  };
  let timer = watch();
  const errors = lastText(process.stderr, KEPT_CHARACTERS);
  const writer = process.stdin.getWriter();
  const request: PlayRequest = { token, ...files, scenarios };
  await writer.write(new TextEncoder().encode(JSON.stringify(request))).catch(() => {});
  await writer.close().catch(() => {});
  const heard: PlayedScenario[] = [];
  let begun: string | null = null;
  for await (const word of wordsOf(process.stdout, `${token} `)) {
    timer.cancel();
    timer = watch();
    if ("begin" in word) begun = word.begin;
    else if (word.name === scenarios[heard.length]?.name) heard.push(word);
  }
  timer.cancel();
  kill(process);
  const [{ code }, said] = await Promise.all([process.status, errors]);
  const ended = lastWords(said) || `the submission ended the process with status ${code}`;
  return { heard, begun, reason: late ?? ended };
}

function startDeno(options: Deno.CommandOptions): Deno.ChildProcess {
  try {
    return new Deno.Command(Deno.build.standalone ? "deno" : Deno.execPath(), options).spawn();
  } catch (thrown) {
    if (!(thrown instanceof Deno.errors.NotFound)) throw thrown;
    const state = "this build of trilog needs the program deno for it, which is not on the path";
    throw new TrilogError("unavailable", `Cannot play scenarios: ${state}`);
  }
}

function kill(process: Deno.ChildProcess): void {
  try {
    process.kill("SIGKILL");
  } catch {
    // It has ended already.
  }
}

/** The line in which a process that fails says why, and its place in the submission. */
function lastWords(errors: string): string {
  const lines = errors.split("\n").map((line) => line.replace(/^error: /, "").trim());
  const line = lines.find((one) => /error|out of memory/i.test(one)) ?? lines[0];
  // The folder that it was copied to means nothing to its author.
  const said = line.replace(/^Uncaught (\(in promise\) )?/, "")
    .replace(/[^\s"]*\/submission\//g, "")
    .replace(/, run again with the --allow-\w+ flag/, ", which a submission does not have");
  const place = /\/submission\/([^\s():]+:\d+)/.exec(errors)?.[1];
  const isNamed = place === undefined || said.includes(place);
  return said.slice(0, SHOWN_CHARACTERS) + (isNamed ? "" : ` (${place})`);
}

/** The lines that begin with the secret, as JSON. */
async function* wordsOf(
  stream: ReadableStream<Uint8Array>,
  token: string,
): AsyncGenerator<PlayedScenario | { readonly begin: string }, void, void> {
  const parts: string[] = [];
  let characters = 0;
  for await (const part of stream.pipeThrough(new TextDecoderStream())) {
    const lines = part.split("\n");
    parts.push(lines.shift()!);
    characters += part.length;
    if (characters > MOST_CHARACTERS) return;
    if (lines.length === 0) continue;
    characters = 0;
    const complete = [parts.splice(0).join(""), ...lines.slice(0, -1)];
    parts.push(lines.at(-1)!);
    for (const line of complete) {
      if (line.startsWith(token)) yield JSON.parse(line.slice(token.length));
    }
  }
}
