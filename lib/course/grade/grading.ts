/**
 * This module implements `trilog grade`. It grades the submissions in a folder and writes an
 * overview page, a CSV table, a Gradescope result for each submission, and a page for each failed
 * run. This is one of the few files that may use `Deno`.
 */

import { join } from "@std/path";
import { TrilogError } from "../../base/errors.ts";
import { suggestion } from "../../base/text/suggest.ts";
import { systemClock } from "../../base/time/system_clock.ts";
import { randomIdentity } from "../../base/system_random.ts";
import { printable, printableJson } from "../../base/text/visible.ts";
import { attempt } from "../../terminal/system_errors.ts";
import { type Failure, failureOf } from "../../verify/failure/failure.ts";
import { pageParts } from "../lab/deno_page.ts";
import { pageHtml, type PageParts } from "../lab/page_html.ts";
import { type Course, course } from "./deno_course.ts";
import { gradesPage } from "./page.ts";
import { playScenarios } from "./player_process.ts";
import {
  csvOf,
  csvText,
  type GradedSubmission,
  gradescopeOf,
  passedCount,
  type ScenarioGrade,
  type ScenarioResult,
  unfinishedScenario,
} from "./results.ts";
import {
  copySubmission,
  KV_FILE,
  RAFT_FILE,
  type Submission,
  submissionsIn,
} from "./submissions.ts";
import { summaryOf } from "./summary.ts";
import type { Invocation, RequiredArgs } from "../../terminal/command.ts";
import { exitStatus } from "../../terminal/program.ts";
import { printLines } from "../../terminal/terminal.ts";

/** The flags of `trilog grade`. */
export interface GradeOptions {
  /**
   * The assignments to grade. If undefined, an assignment is graded if at least one submission
   * contains the file that the assignment requires.
   */
  readonly assignment: readonly string[] | undefined;
  readonly seeds: number;
  /**
   * The time limits in milliseconds: `limit` for one run of a scenario, and `total` for all runs of
   * a submission.
   */
  readonly limit: number;
  readonly total: number;
  /** The folder for the results. */
  readonly out: string;
  /**
   * Whether the results use numbers instead of names. The file `names.csv` then maps the numbers to
   * the names.
   */
  readonly pseudonyms: boolean;
  readonly handOut?: boolean;
}

const fileOf = (assignment: string) => assignment === "key-value" ? KV_FILE : RAFT_FILE;

export async function grade(
  folder: string,
  options: GradeOptions,
  report: (graded: GradedSubmission) => Promise<void>,
  warn: (line: string) => void = () => {},
): Promise<GradedSubmission[]> {
  const submissions = submissionsIn(folder);
  const material = await course();
  const selected = selectScenarios(options.assignment ?? [], submissions, material);
  const parts = await pageParts();
  for (const name of ["gradescope", "runs"]) makeFolder(join(options.out, name));
  const names = options.pseudonyms ? pseudonymsFor(submissions.length) : [];
  const graded: GradedSubmission[] = [];
  for (const [at, submission] of submissions.entries()) {
    const name = names[at] ?? submission.name;
    const entry = await gradeOne({ ...submission, name }, selected, material, parts, options, warn);
    graded.push(entry);
    write(options.out, `gradescope/${name}.json`, JSON.stringify(gradescopeOf(entry), null, 2));
    await report(entry);
  }
  const sorted = graded.toSorted((left, right) => left.name < right.name ? -1 : 1);
  write(options.out, "grades.csv", csvOf(sorted));
  write(options.out, "index.html", gradesPage(sorted));
  if (options.pseudonyms) {
    const rows = submissions.map(({ name }, at) => [names[at], name]);
    write(options.out, "names.csv", csvText([["pseudonym", "submission"], ...rows]));
  }
  return graded;
}

/**
 * Returns pseudonyms in random order, because alphabetical order would reveal the students'
 * identities.
 */
function pseudonymsFor(count: number): string[] {
  const names = Array.from({ length: count }, (_, at) => `s${String(at + 1).padStart(3, "0")}`);
  const sortKeys = new Map(names.map((name) => [name, randomIdentity()]));
  return names.sort((left, right) => sortKeys.get(left)! < sortKeys.get(right)! ? -1 : 1);
}

function makeFolder(path: string): void {
  attempt("invalid_argument", `create ${path}`, () => Deno.mkdirSync(path, { recursive: true }));
}

function write(folder: string, name: string, text: string): void {
  Deno.writeTextFileSync(join(folder, name), text);
}

/** Returns the scenarios to run, by assignment. Throws `usage` for an unknown assignment. */
function selectScenarios(
  names: readonly string[],
  submissions: readonly Submission[],
  { assignments }: Course,
): ReadonlyMap<string, readonly string[]> {
  const unknown = names.find((name) => assignments[name] === undefined);
  if (unknown !== undefined) {
    const list = Object.keys(assignments);
    const expected = `expected ${list.join(", ")}${suggestion(unknown, list)}`;
    throw new TrilogError("usage", `Cannot grade the assignment ${unknown}: ${expected}`);
  }
  const isSubmitted = (file: string) =>
    submissions.some(({ path }) =>
      path.endsWith(".ts") ? file === RAFT_FILE : isFile(join(path, file))
    );
  const submitted = Object.keys(assignments).filter((name) => isSubmitted(fileOf(name)));
  return new Map((names.length > 0 ? names : submitted).map((name) => [name, assignments[name]]));
}

function isFile(path: string): boolean {
  try {
    return Deno.statSync(path).isFile;
  } catch {
    return false;
  }
}

async function gradeOne(
  submission: Submission,
  selected: ReadonlyMap<string, readonly string[]>,
  { playerSource }: Course,
  parts: PageParts,
  { seeds, limit: limitMs, total: totalMs, out }: GradeOptions,
  warn: (line: string) => void,
): Promise<GradedSubmission> {
  const directory = Deno.makeTempDirSync({ prefix: "trilog-grade-" });
  try {
    write(directory, "player.js", playerSource);
    const submissionCopy = join(directory, "submission");
    const refusal = copySubmission(submission, submissionCopy);
    const file = (name: string) =>
      isFile(join(submissionCopy, name)) ? join(submissionCopy, name) : null;
    const onTimeout = (scenario: string, message: string) =>
      warn(`${submission.name}: stopped "${scenario}": ${message}`);
    const untilMs = systemClock.monotonicMs() + totalMs;
    const limits = { directory, limitMs, totalMs, untilMs, onTimeout };
    const marks: ScenarioGrade[] = [];
    for (const [assignment, names] of selected) {
      const requiredFile = fileOf(assignment);
      // The key-value service is loaded only for its own assignment, so that an error in that
      // service does not fail the Raft scenarios.
      const files = {
        raft: file(RAFT_FILE),
        keyValue: requiredFile === KV_FILE ? file(KV_FILE) : null,
      };
      const scenarios = names.map((name) => ({ name, seeds }));
      const reason = refusal ??
        (file(requiredFile) === null ? `there is no ${requiredFile}` : null);
      const results = reason === null
        ? await playScenarios(limits, files, scenarios)
        : scenarios.map((entry) => unfinishedScenario(entry, reason));
      for (const entry of results) {
        marks.push(await gradeScenario(entry, assignment, submission, parts, out));
      }
    }
    return { name: submission.name, marks };
  } finally {
    Deno.removeSync(directory, { recursive: true });
  }
}

/**
 * Returns the grade for a scenario. If a failed run was recorded, this also writes a page that
 * replays it.
 */
async function gradeScenario(
  { recording, ...result }: ScenarioResult,
  assignment: string,
  submission: Submission,
  parts: PageParts,
  out: string,
): Promise<ScenarioGrade> {
  const passed = result.failed.length === 0 && result.message === null;
  if (recording === null) return { ...result, assignment, passed, page: null, calledFrom: [] };
  const page = `runs/${submission.name}-${result.name.replace(/\W+/g, "-")}.html`;
  write(out, page, await pageHtml({ ...parts, recording }));
  const failure = failureOf(recording);
  const message = failure.rule === null ? result.message : withHint(failure);
  const calledFrom = (recording.excerpts ?? []).slice(1).map(({ file, line }) => `${file}:${line}`);
  return { ...result, message, assignment, passed, page, calledFrom };
}

/** Adds the usual remedy to the description of a run in which no election started. */
function withHint({ sentence, hasNoCandidate }: Failure): string {
  if (!hasNoCandidate) return sentence;
  return `${sentence}; start the election timer with options.clock.after, not with setTimeout`;
}

/** Writes the starter files into a folder. Throws instead of overwriting an existing file. */
export async function handOut(folder: string): Promise<string[]> {
  const { starterFiles: files } = await course();
  const existing = Object.keys(files).find((name) => isFile(join(folder, name)));
  if (existing !== undefined) {
    throw new TrilogError(
      "invalid_argument",
      `Cannot write ${existing}: it already exists in ${folder}`,
    );
  }
  makeFolder(folder);
  for (const [name, text] of Object.entries(files)) write(folder, name, text);
  return Object.keys(files);
}

/** Grades a folder, or writes the starter files into it, and prints the result. */
export async function gradeFolder(
  { flags, args: { folder }, json, terminal }: Invocation<GradeOptions, RequiredArgs<"folder">>,
): Promise<number> {
  if (flags.handOut) {
    const names = await handOut(folder);
    await terminal.print(`wrote ${names.join(", ")} to ${folder}`);
    return exitStatus.done;
  }
  const graded = await grade(folder, flags, async (entry) => {
    await printLines(terminal, json ? [printableJson(entry)] : summaryOf(entry));
  }, (line) => terminal.writeError(`${printable(line)}\n`));
  const { out } = flags;
  if (!json) await terminal.print(`the grades are in ${out}: open ${out}/index.html`);
  const allPassed = graded.every((entry) => passedCount(entry) === entry.marks.length);
  return allPassed ? exitStatus.done : exitStatus.failed;
}
