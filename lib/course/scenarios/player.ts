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
import { cpuUsage } from "node:process";
import { pathToFileURL } from "node:url";
import { format } from "node:util";
import { Prng } from "../../base/prng.ts";
import type { PlayerReport, PlayRequest, SubmissionException } from "../grade/results.ts";
import { loadGuests } from "../languages/deno_guests.ts";
import type { Finding } from "../languages/guest.ts";
import { languageOf } from "../languages/language.ts";
import { assignments } from "./assignments.ts";
import { exceptionOf } from "./exceptions.ts";
import { type Implementation, referenceImplementation } from "./implementation.ts";
import { lockDown } from "./lockdown.ts";
import { watchRealTimers } from "./real_timers.ts";
import { playSeeds, type RunHost } from "./runs.ts";
import { readLine, writeLine } from "./standard_streams.ts";
import type { World } from "./world.ts";

/** These limits apply to the output of one run that is passed on to the terminal. */
const MAX_SHOWN_LINES = 100_000;
const MAX_SHOWN_CHARACTERS = 10_000;

const stringify = JSON.stringify;

const { token, folder, raft, keyValue, scenarios, firstSeed, showsOutput }: PlayRequest = JSON
  .parse(
    readLine(),
  );

function report(message: PlayerReport): void {
  writeLine(`\n${token} ${stringify(message)}`);
}

interface Run {
  /** The world is null while the files are loaded. */
  readonly world: World | null;
  /** Replaces the system's randomness, so that a run repeats even if a submission uses that. */
  readonly random: Prng;
  uncaught: SubmissionException | null;
  readonly findings: Finding[];
  printedLines: number;
}

let current: Run = {
  world: null,
  random: new Prng(0),
  uncaught: null,
  findings: [],
  printedLines: 0,
};

function print(...args: unknown[]): void {
  const recorder = current.world?.recorder ?? null;
  // A recorded run repeats one whose output has already been shown.
  if (recorder !== null) return recorder.printed(format(...args));
  if (!showsOutput || current.printedLines > MAX_SHOWN_LINES) return;
  current.printedLines += 1;
  const printed = current.printedLines > MAX_SHOWN_LINES
    ? `(the output of this run is cut off after ${MAX_SHOWN_LINES} lines)`
    : format(...args).slice(0, MAX_SHOWN_CHARACTERS);
  report({ printed, atMs: current.world?.nowMs ?? 0 });
}

for (const level of ["log", "info", "debug", "warn", "error"] as const) console[level] = print;
Object.assign(Math, { random: () => current.random.next() });
watchRealTimers(pathToFileURL(folder).href);
lockDown();

const host: RunHost = {
  files: { raft, keyValue },
  onBegin({ name }, world) {
    // The world's own generator starts from the seed itself, and must not be correlated with this.
    const random = new Prng(world.seed + 2 ** 48);
    current = { world, random, uncaught: null, findings: [], printedLines: 0 };
    const { user, system } = cpuUsage();
    const processorMs = guests?.processorMs() ?? (user + system) / 1_000;
    report({ begin: name, seed: world.seed, processorMs });
  },
  uncaught: () => current.uncaught,
  findings: () => current.findings,
};

function onFinding(finding: Finding): void {
  // The grader ends a run that exceeds its time limit, so it must know the reason beforehand.
  if (finding.kind === "slowness") report({ slowness: finding.text });
  else if (!current.findings.some(({ text }) => text === finding.text)) {
    current.findings.push(finding);
  }
}

/** Reports the first uncaught exception of a run at once, because it may end the process. */
function reportUncaught(thrown: unknown): void {
  if (current.uncaught !== null) return;
  current.uncaught = exceptionOf(thrown, current.world?.seed ?? null);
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

/** Returns null if the submission's Raft is a module that can be imported. */
function guestsOf(file: string | null) {
  const language = languageOf(file ?? "");
  if (language === "typescript") return null;
  try {
    return loadGuests(language, {
      folder,
      entry: file!,
      print,
      onFinding,
      onSuspicion: (error) => current.world?.onHandlerError(error),
      exchange(line) {
        writeLine(line);
        return readLine();
      },
    });
  } catch (thrown) {
    reportUncaught(thrown);
    throw thrown;
  }
}

const guests = guestsOf(raft);
const submission = {
  make: guests?.make ?? await exported(raft, "make"),
  KvServer: await exported(keyValue, "KvServer"),
};
const allScenarios = Object.values(assignments).flat();
for (const { name, seeds } of scenarios) {
  const scenario = allScenarios.find((one) => one.name === name)!;
  report(await playSeeds(scenario, { firstSeed, seeds }, submission, host));
}
Deno.exit(0);
