/**
 * This module runs scenarios against one submission in a sandboxed child process, called the
 * player. The process may read only the submission's files, and is killed if it takes too long. The
 * grader accepts an output line of the process only if the line begins with a secret token that the
 * submission cannot know. This is one of the few files that may use `Deno`.
 */

import { join } from "@std/path";
import type { Clock } from "../../base/time/clock.ts";
import { systemClock } from "../../base/time/system_clock.ts";
import { randomIdentity } from "../../base/system_random.ts";
import { readTail } from "../../terminal/lines.ts";
import { roundedDuration } from "../../base/text/units.ts";
import { languageOf } from "../languages/language.ts";
import { pythonCommand } from "../languages/python/deno_interpreter.ts";
import { SUPPORT_FOLDER } from "./preparation.ts";
import {
  FLAG_ADVICE,
  type PlayerReport,
  type PlayRequest,
  type ScenarioResult,
  type SubmissionException,
  unfinishedScenario,
  ungradedScenario,
} from "./results.ts";
import { resolvesWithin } from "../../base/async/retry.ts";
import { awaitedLater } from "../../base/async/awaited_later.ts";
import {
  type ProcessUsage,
  residentMiBOf,
  usageOf,
} from "../../base/platform/deno_processor_time.ts";
import { type Expiry, STARVATION_FACTOR, Watchdog } from "./watchdog.ts";

/** The means by which the time of a player is measured. */
export interface Meter {
  readonly clock: Clock;
  readonly usageOf: typeof usageOf;
}

export const SYSTEM_METER: Meter = { clock: systemClock, usageOf };

export interface PlayerOptions {
  readonly meter: Meter;
  /** The path of the Deno that runs the player. */
  readonly deno: string;
  /** The path of the interpreter, if the submission's Raft is written in Python. */
  readonly python?: string | null;
  /** The directory that contains `player.js` and the copy of the submission. */
  readonly directory: string;
  readonly firstSeed: number;
  /** The processor time for one run of a scenario. */
  readonly limitMs: number;
  /** The processor time for all runs of the submission. */
  readonly totalMs: number;
  /** The processor time that the submission's players have used. Each player adds its own. */
  readonly spent: { processorMs: number };
  /** Is called as soon as a scenario is stopped. */
  readonly onTimeout: (scenario: string, message: string) => void;
  /** Receives the lines that announce each run and show what it prints, if they are wanted. */
  readonly onOutput: ((line: string) => void) | null;
}

type Files = Pick<PlayRequest, "raft" | "keyValue">;
type Scenarios = PlayRequest["scenarios"];

const MAX_HEAP_MIB = 1_024;
/** The limit of the heap does not cover typed arrays, so a TypeScript player has one as a whole. */
const MAX_RESIDENT_MIB = 2 * MAX_HEAP_MIB;
const MEMORY_CHECK_MS = 250;
const OUT_OF_MEMORY = `out of memory: the submission used more than ${MAX_RESIDENT_MIB} MiB`;
/** The memory of each Go server, in pages of 64 KiB. The limit of the heap does not cover it. */
const MAX_WASM_PAGES = 4_096;
/** The maximum length of the error message that is reported for a process that exits on its own. */
const MAX_ERROR_CHARACTERS = 300;
const MAX_STDERR_CHARACTERS = 16_000;
/** The maximum length of an output line. It exceeds the size of any recorded run. */
const MAX_LINE_CHARACTERS = 64 * 1024 * 1024;

/** What a player has reported until it exited. */
interface Progress {
  readonly results: ScenarioResult[];
  /** The latest run that the player has begun. */
  run: { readonly begin: string; readonly seed: number } | null;
  uncaught: SubmissionException | null;
  /** The reason why the latest run is slow, if the player knows one. */
  slowness: string | null;
  expiry: Expiry | null;
}

/** Runs the scenarios and returns their results in the same order. */
export async function playScenarios(
  options: PlayerOptions,
  files: Files,
  requested: Scenarios,
): Promise<ScenarioResult[]> {
  const allResults: ScenarioResult[] = [];
  let retried: string | null = null;
  while (allResults.length < requested.length) {
    const remaining = requested.slice(allResults.length);
    if (options.spent.processorMs >= options.totalMs) {
      const message = expiryMessage("total", options);
      return [...allResults, ...remaining.map((item) => unfinishedScenario(item, message))];
    }
    const { results, run, uncaught, expiry, reason } = await runPlayer(options, files, remaining);
    allResults.push(...results);
    const interrupted = requested.at(allResults.length);
    if (interrupted === undefined) break;
    if (expiry !== null) options.onTimeout(interrupted.name, reason);
    if (expiry === "starved" && retried !== interrupted.name) {
      retried = interrupted.name;
      continue;
    }
    // If the process failed before it started any scenario, the remaining scenarios would fail in
    // the same way.
    const unfinished = run === null ? requested.slice(allResults.length) : [interrupted];
    const seed = run?.begin === interrupted.name ? run.seed : null;
    allResults.push(
      ...unfinished.map((item) =>
        expiry === "starved"
          ? ungradedScenario(item, reason)
          : { ...unfinishedScenario(item, reason, uncaught), seed }
      ),
    );
  }
  return allResults;
}

function expiryMessage(
  expiry: Expiry,
  { limitMs, totalMs }: PlayerOptions,
  slowness: string | null = null,
): string {
  const seconds = limitMs / 1_000;
  switch (expiry) {
    case "limit":
      return `no progress within ${seconds} s: ${slowness ?? "check for an infinite loop"}`;
    case "total":
      return `the submission exceeded its time limit of ${roundedDuration(totalMs)} (--total)`;
    case "starved":
      return `the machine gave a run less than ${seconds} s of processor time in ` +
        `${STARVATION_FACTOR * seconds} s; grade the submission again when it is less busy`;
  }
}

/** Runs one player process until it has finished all scenarios or exits. */
async function runPlayer(
  options: PlayerOptions,
  files: Files,
  scenarios: Scenarios,
): Promise<Progress & { readonly reason: string }> {
  const { meter, limitMs, totalMs, spent, firstSeed, onOutput } = options;
  const token = randomIdentity();
  const process = startPlayer(options, files);
  const progress: Progress = {
    results: [],
    run: null,
    uncaught: null,
    slowness: null,
    expiry: null,
  };
  let simulatorPid: number | null = null;
  const watchdog = new Watchdog({
    clock: meter.clock,
    limitMs,
    totalMs: totalMs - spent.processorMs,
    usage: () => playerUsage(meter, process.pid, simulatorPid),
    onExpiry: (expiry) => {
      progress.expiry ??= expiry;
      kill(process);
    },
  });
  watchdog.restart(0);
  const exceededMemory = languageOf(files.raft ?? "") === "typescript" &&
    awaitedLater(limitMemory(process));
  const errors = awaitedLater(readTail(process.stderr, MAX_STDERR_CHARACTERS));
  const folder = join(options.directory, "submission");
  const showsOutput = onOutput !== null;
  await send(process, { token, folder, ...files, scenarios, firstSeed, showsOutput });
  for await (const report of readReports(process.stdout, `${token} `)) {
    if ("printed" in report) {
      const time = `${(report.atMs / 1_000).toFixed(3).padStart(9)} s`;
      for (const line of report.printed.split("\n")) onOutput?.(`${time}  ${line}`);
    } else if ("uncaught" in report) progress.uncaught = report.uncaught;
    else if ("simulatorPid" in report) simulatorPid = report.simulatorPid;
    else if ("slowness" in report) progress.slowness = report.slowness;
    else if ("begin" in report) {
      const isReplay = report.begin === progress.run?.begin && report.seed <= progress.run.seed;
      if (!isReplay) onOutput?.(`"${report.begin}" with seed ${report.seed}:`);
      [progress.run, progress.uncaught, progress.slowness] = [report, null, null];
      watchdog.restart(report.processorMs);
    } else if (report.name === scenarios[progress.results.length]?.name) {
      progress.results.push(report);
    }
  }
  watchdog.stop();
  spent.processorMs += watchdog.usedMs;
  kill(process);
  const [{ code }, errorText] = await Promise.all([process.status, errors]);
  const reason = await exceededMemory
    ? OUT_OF_MEMORY
    : progress.expiry === null
    ? errorSummary(errorText) || `the submission ended the process with status ${code}`
    : expiryMessage(progress.expiry, options, progress.slowness);
  return { ...progress, reason };
}

/** Kills a player that takes too much memory. Resolves with whether it did, once the player has ended. */
async function limitMemory(process: Deno.ChildProcess): Promise<boolean> {
  while (!await resolvesWithin(systemClock, MEMORY_CHECK_MS, process.status)) {
    if (await residentMiBOf(process.pid) <= MAX_RESIDENT_MIB) continue;
    kill(process);
    return true;
  }
  return false;
}

/** Python sleeps while its simulator waits for a processor, so it is blocked only if both are. */
export async function playerUsage(
  meter: Meter,
  pid: number,
  simulatorPid: number | null,
): Promise<ProcessUsage | null> {
  const usage = await meter.usageOf(pid);
  if (!usage?.isBlocked || simulatorPid === null) return usage;
  return { ...usage, isBlocked: (await meter.usageOf(simulatorPid))?.isBlocked ?? true };
}

function startPlayer(
  { deno, python, directory }: PlayerOptions,
  { raft }: Files,
): Deno.ChildProcess {
  const folder = join(directory, "submission");
  const language = languageOf(raft ?? "");
  const wasmLimit = language === "go" ? `,--wasm-max-mem-pages=${MAX_WASM_PAGES}` : "";
  const player = {
    words: [
      ...[deno, "run", "--quiet", "--no-prompt", "--no-config", "--no-lock", "--no-remote"],
      ...["--no-npm", "--no-check", `--v8-flags=--max-old-space-size=${MAX_HEAP_MIB}${wasmLimit}`],
      `--allow-read=${folder}`,
      join(directory, "player.js"),
    ],
    env: {
      DENO_DIR: join(directory, "cache"),
      DENO_NO_UPDATE_CHECK: "1",
      NO_COLOR: "1",
      // The shim is a hard link to the running deno.exe, which Windows refuses to remove.
      DENO_DISABLE_NODE_SHIM: "1",
    },
  };
  const support = join(directory, SUPPORT_FOLDER);
  const { words: [program, ...args], env } = language === "python"
    ? pythonCommand(python!, { support, folder, entry: raft! }, player)
    : player;
  return new Deno.Command(program, {
    args,
    // An installation of Python may depend on variables, and has no sandbox that they could weaken.
    clearEnv: language !== "python",
    env,
    cwd: directory,
    stdin: "piped",
    stdout: "piped",
    stderr: "piped",
  }).spawn();
}

async function send(process: Deno.ChildProcess, request: PlayRequest): Promise<void> {
  const writer = process.stdin.getWriter();
  try {
    await writer.write(new TextEncoder().encode(JSON.stringify(request)));
    await writer.close();
  } catch {
    // The process has already exited, and its status and standard error give the reason.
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
    .replace(/[^\s"]*[/\\]submission[/\\]/g, "")
    .replace(FLAG_ADVICE, "")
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
