/**
 * This module runs scenarios against one submission in a sandboxed child process, called the
 * player. The process may read only the submission's files, and is killed if it takes too long. The
 * grader accepts an output line of the process only if the line begins with a secret token that the
 * submission cannot know. This is one of the few files that may use `Deno`.
 */

import { join } from "@std/path";
import { TrilogError } from "../../base/errors.ts";
import { systemClock } from "../../base/time/system_clock.ts";
import { randomIdentity } from "../../base/system_random.ts";
import { readTail } from "../../terminal/lines.ts";
import { roundedDuration } from "../../base/text/units.ts";
import {
  type PlayerReport,
  type PlayRequest,
  type ScenarioResult,
  type SubmissionException,
  unfinishedScenario,
} from "./results.ts";
import { awaitedLater } from "../../base/async/deferred.ts";

export interface PlayerOptions {
  /** The directory that contains `player.js` and the copy of the submission. */
  readonly directory: string;
  /** The time limit for one run of a scenario. */
  readonly limitMs: number;
  /**
   * The time limit for all runs of the submission. `untilMs` is the resulting deadline on the
   * monotonic clock.
   */
  readonly totalMs: number;
  readonly untilMs: number;
  /** Is called as soon as a scenario exceeds a time limit. */
  readonly onTimeout: (scenario: string, message: string) => void;
}

type Files = Pick<PlayRequest, "raft" | "keyValue">;
type Scenarios = PlayRequest["scenarios"];

const MAX_HEAP_MIB = 1_024;
/** The maximum length of the error message that is reported for a process that exits on its own. */
const MAX_ERROR_CHARACTERS = 300;
const MAX_STDERR_CHARACTERS = 16_000;
/** The maximum length of an output line. It exceeds the size of any recorded run. */
const MAX_LINE_CHARACTERS = 64 * 1024 * 1024;

/** Runs the scenarios and returns their results in the same order. */
export async function playScenarios(
  options: PlayerOptions,
  files: Files,
  requested: Scenarios,
): Promise<ScenarioResult[]> {
  const allResults: ScenarioResult[] = [];
  while (allResults.length < requested.length) {
    const remaining = requested.slice(allResults.length);
    if (systemClock.monotonicMs() >= options.untilMs) {
      return [
        ...allResults,
        ...remaining.map((item) => unfinishedScenario(item, totalTimeoutMessage(options))),
      ];
    }
    const { results, startedScenario, reason, uncaught } = await runPlayer(
      options,
      files,
      remaining,
    );
    allResults.push(...results);
    if (allResults.length === requested.length) break;
    // If the process failed before it started any scenario, the remaining scenarios would fail in
    // the same way.
    const unfinished = startedScenario === null
      ? requested.slice(allResults.length)
      : [requested[allResults.length]];
    allResults.push(...unfinished.map((item) => unfinishedScenario(item, reason, uncaught)));
  }
  return allResults;
}

function totalTimeoutMessage({ totalMs }: PlayerOptions): string {
  return `the submission exceeded its time limit of ${roundedDuration(totalMs)} (--total)`;
}

/** Runs one player process until it has finished all scenarios or exits. */
async function runPlayer(options: PlayerOptions, files: Files, scenarios: Scenarios) {
  const { directory, limitMs, untilMs } = options;
  const token = randomIdentity();
  const submission = join(directory, "submission");
  const process = startDeno({
    args: [
      ...["run", "--quiet", "--no-prompt", "--no-config", "--no-lock", "--no-remote", "--no-npm"],
      ...["--no-check", `--v8-flags=--max-old-space-size=${MAX_HEAP_MIB}`],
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
  let timeoutMessage: string | null = null;
  const startWatchdog = () => {
    const remainingMs = Math.max(0, untilMs - systemClock.monotonicMs());
    return systemClock.after(Math.min(limitMs, remainingMs), () => {
      const noProgressMessage = `no progress within ${
        limitMs / 1_000
      } s: check for an infinite loop`;
      timeoutMessage = remainingMs < limitMs ? totalTimeoutMessage(options) : noProgressMessage;
      kill(process);
    });
  };
  let timer = startWatchdog();
  const errors = awaitedLater(readTail(process.stderr, MAX_STDERR_CHARACTERS));
  const writer = process.stdin.getWriter();
  const request: PlayRequest = { token, ...files, scenarios };
  await writer.write(new TextEncoder().encode(JSON.stringify(request))).catch(() => {});
  await writer.close().catch(() => {});
  const results: ScenarioResult[] = [];
  let startedScenario: string | null = null;
  let uncaught: SubmissionException | null = null;
  for await (const report of readReports(process.stdout, `${token} `)) {
    timer.cancel();
    timer = startWatchdog();
    uncaught = "uncaught" in report ? report.uncaught : null;
    if ("uncaught" in report) continue;
    if ("begin" in report) startedScenario = report.begin;
    else if (report.name === scenarios[results.length]?.name) results.push(report);
  }
  timer.cancel();
  kill(process);
  const [{ code }, errorText] = await Promise.all([process.status, errors]);
  const interrupted = scenarios.at(results.length);
  if (timeoutMessage !== null && interrupted !== undefined) {
    options.onTimeout(interrupted.name, timeoutMessage);
  }
  const exitMessage = errorSummary(errorText) ||
    `the submission ended the process with status ${code}`;
  return { results, startedScenario, reason: timeoutMessage ?? exitMessage, uncaught };
}

function startDeno(options: Deno.CommandOptions): Deno.ChildProcess {
  try {
    return new Deno.Command(Deno.build.standalone ? "deno" : Deno.execPath(), options).spawn();
  } catch (thrown) {
    if (!(thrown instanceof Deno.errors.NotFound)) throw thrown;
    const reason = "this build of trilog needs the program deno, which is not on the PATH";
    throw new TrilogError("unavailable", `Cannot run scenarios: ${reason}`);
  }
}

function kill(process: Deno.ChildProcess): void {
  try {
    process.kill("SIGKILL");
  } catch {
    // The process has already exited.
  }
}

/**
 * Extracts the error message and its location in the submission from the standard error of a failed
 * process.
 */
function errorSummary(errors: string): string {
  const lines = errors.split("\n").map((line) => line.replace(/^error: /, "").trim());
  const line = lines.find((item) => /error|out of memory/i.test(item)) ?? lines[0];
  // Remove the temporary directory from paths, because that directory means nothing to the student.
  const errorText = line.replace(/^Uncaught (\(in promise\) )?/, "")
    .replace(/^TypeError: (?=SyntaxError: )/, "")
    .replace(/[^\s"]*\/submission\//g, "")
    .replace(/, run again with the --allow-\w+ flag/, ", which a submission does not have");
  const location = /\/submission\/([^\s():]+:\d+)/.exec(errors)?.[1];
  const includesLocation = location === undefined || errorText.includes(location);
  return errorText.slice(0, MAX_ERROR_CHARACTERS) + (includesLocation ? "" : ` (${location})`);
}

/** Yields the parsed JSON of each output line that begins with the secret token. */
async function* readReports(
  stream: ReadableStream<Uint8Array>,
  token: string,
): AsyncGenerator<PlayerReport, void, void> {
  const parts: string[] = [];
  let characters = 0;
  for await (const part of stream.pipeThrough(new TextDecoderStream())) {
    const lines = part.split("\n");
    parts.push(lines.shift()!);
    characters += part.length;
    if (characters > MAX_LINE_CHARACTERS) return;
    if (lines.length === 0) continue;
    characters = 0;
    const complete = [parts.splice(0).join(""), ...lines.slice(0, -1)];
    parts.push(lines.at(-1)!);
    for (const line of complete) {
      if (line.startsWith(token)) yield JSON.parse(line.slice(token.length));
    }
  }
}
