/** This module defines the results of grading, and formats them as CSV and for Gradescope. */

import { listed } from "../../base/text/listed.ts";
import type { Recording } from "../../verify/failure/recording.ts";
import type { Language } from "../languages/language.ts";
import { LEADING_COLUMNS } from "./leading_columns.ts";
import { OWN_FOLDER, repeatCommand } from "./repeat_command.ts";

/**
 * The input of the player, which is the child process that runs the scenarios. A path is null if
 * the submission has no such file.
 */
export interface PlayRequest {
  readonly token: string;
  /** The path of the submission's copy. */
  readonly folder: string;
  readonly raft: string | null;
  readonly keyValue: string | null;
  readonly scenarios: readonly { readonly name: string; readonly seeds: number }[];
  /** The seed of each scenario's first run. The others count up from it. */
  readonly firstSeed: number;
  /** Whether the player reports what the submission prints. */
  readonly showsOutput: boolean;
}

/** An exception that a submission threw, or with which it rejected a promise. */
export interface SubmissionException {
  /** The kind of error, such as `TypeError`. */
  readonly name: string;
  readonly message: string;
  /** The submission's lines in the stack trace, innermost first, such as `raft.ts:88`. */
  readonly stack: readonly string[];
  /** The seed of the run. It is null if the exception occurred while the files were loaded. */
  readonly seed: number | null;
  /** The further errors of a failed build. */
  readonly others?: readonly Pick<SubmissionException, "message" | "stack">[];
}

/**
 * A line of the player's output. It announces a run, passes on what the submission prints, reports
 * an exception that may end the process, or gives the result of a scenario. `processorMs` is the
 * processor time that the process has used so far.
 */
export type PlayerReport =
  | { readonly simulatorPid: number }
  | { readonly begin: string; readonly seed: number; readonly processorMs: number }
  | { readonly printed: string; readonly atMs: number }
  | { readonly uncaught: SubmissionException }
  /** The reason why the current run may exceed its time limit. */
  | { readonly slowness: string }
  | ScenarioResult;

export interface ScenarioResult {
  readonly name: string;
  readonly seeds: number;
  /** The seeds that failed. */
  readonly failed: readonly number[];
  /** The first seed that failed or did not finish. It is null if there is none. */
  readonly seed: number | null;
  /**
   * Whether the grader could not decide the scenario, because the submission could not be found or
   * read, or the machine was overloaded. `message` gives the reason.
   */
  readonly notGraded: boolean;
  /** The error message, the source location and the recording of the first failed seed. */
  readonly message: string | null;
  readonly where: string | null;
  readonly recording: Recording | null;
  /**
   * The first exception in a failed run. `message` may describe only its consequence, such as a
   * missing leader.
   */
  readonly exception: SubmissionException | null;
}

/** Returns the result for a scenario that did not finish. `message` gives the reason. */
export function unfinishedScenario(
  { name, seeds }: PlayRequest["scenarios"][number],
  message: string,
  exception: SubmissionException | null = null,
): ScenarioResult {
  // Only an exception during loading is certain to be the reason why the scenario did not finish.
  const where = exception?.seed === null ? exception.stack.at(0) ?? null : null;
  // Every report shows `where` after the message, which therefore must not repeat it.
  const reason = where === null ? message : message.replace(` (${where})`, "");
  const noRun = { failed: [], seed: null, notGraded: false, recording: null };
  return { name, seeds, ...noRun, message: reason, where, exception };
}

export function ungradedScenario(
  scenario: PlayRequest["scenarios"][number],
  reason: string,
): ScenarioResult {
  return { ...unfinishedScenario(scenario, reason), notGraded: true };
}

/** Returns an exception in the usual form of a stack trace. */
export function exceptionText(exception: SubmissionException): string {
  return [exception, ...exception.others ?? []].flatMap(({ message, stack }) => [
    `${exception.name}: ${message}`,
    ...stack.map((location) => `  at ${location}`),
  ]).join("\n");
}

/** The grade of one submission for one scenario. */
export interface ScenarioGrade extends Omit<ScenarioResult, "recording"> {
  readonly assignment: string;
  /**
   * Whether every seed passed. The grader computes this, and does not trust the player to report
   * it.
   */
  readonly passed: boolean;
  /** The relative path of the page that replays the failed run, or null if there is none. */
  readonly page: string | null;
  /** The submission's lines whose calls led to `where`, innermost first. */
  readonly calledFrom: readonly string[];
}

export interface GradedSubmission {
  readonly name: string;
  /** The language of the submission's Raft, if it has one. */
  readonly language?: Language;
  /** The seed of each scenario's first run. The others count up from it. */
  readonly firstSeed: number;
  /** The files that may be a solution too, but were not graded, if there are any. */
  readonly ignored?: readonly string[];
  readonly marks: readonly ScenarioGrade[];
}

export function ignoredNote({ ignored }: GradedSubmission): string | null {
  return ignored === undefined
    ? null
    : `ignored, because another file takes precedence: ${listed(ignored)}`;
}

export function passedCount({ marks }: GradedSubmission): number {
  return marks.filter(({ passed }) => passed).length;
}

/** Returns the reason why a submission lacks some or all of its grades, or null if it has all. */
export function notGradedReason({ marks }: GradedSubmission): string | null {
  return marks.find(({ notGraded }) => notGraded)?.message ?? null;
}

/**
 * Returns a CSV table with one row per submission. A row has 1 or 0 for each scenario (passed or
 * failed), and the sum of those numbers. A scenario that was not graded leaves its cell and the sum
 * empty. Scripts look for the sum both at the position of `passed` and in the last column, so
 * `points` repeats it. A name such as `total` would read as the number of scenarios.
 */
export function csvOf(graded: readonly GradedSubmission[]): string {
  const names = graded[0]?.marks.map(({ name }) => name) ?? [];
  const leading = names.filter((name) => LEADING_COLUMNS.has(name));
  const trailing = names.filter((name) => !LEADING_COLUMNS.has(name));
  const rows = graded.map((submission) => {
    const cellOf = (scenario: string) => {
      const { passed, notGraded } = submission.marks[names.indexOf(scenario)];
      return notGraded ? "" : Number(passed);
    };
    const reason = notGradedReason(submission);
    const sum = reason === null ? passedCount(submission) : "";
    return [
      submission.name,
      ...leading.map(cellOf),
      sum,
      ...trailing.map(cellOf),
      reason ?? "",
      sum,
    ];
  });
  const header = ["submission", ...leading, "passed", ...trailing, "not graded", "points"];
  return csvText([header, ...rows]);
}

/**
 * Formats rows as spreadsheets expect them, with CR LF line endings and a UTF-8 byte order mark.
 */
export function csvText(rows: readonly (readonly (string | number)[])[]): string {
  return "\uFEFF" + rows.map((row) => `${row.map(csvCell).join(",")}\r\n`).join("");
}

/** A spreadsheet would interpret a cell that begins with one of these characters as a formula. */
const FORMULA = /^[=+\-@\t\r]/;

function csvCell(value: string | number): string {
  const text = typeof value === "string" && FORMULA.test(value) ? `'${value}` : String(value);
  return /[",\r\n]/.test(text) ? `"${text.replaceAll('"', '""')}"` : text;
}

/** Returns the contents of the `results.json` file that Gradescope's autograder reads. */
export function gradescopeOf(graded: GradedSubmission, limitMs?: number): object {
  const { marks, language, firstSeed } = graded;
  const output = ignoredNote(graded);
  return {
    ...output !== null && { output },
    // Gradescope does not show this key to students.
    extra_data: { first_seed: firstSeed, seeds: marks.at(0)?.seeds },
    tests: marks.map((mark) => ({
      name: `${mark.assignment}: ${mark.name}`,
      ...mark.notGraded ? {} : { score: mark.passed ? 1 : 0 },
      max_score: 1,
      status: mark.passed ? "passed" : "failed",
      output: gradescopeOutput(mark, language, limitMs),
    })),
  };
}

function gradescopeOutput(mark: ScenarioGrade, language?: Language, limitMs?: number): string {
  const { name, seeds, failed, seed, message, where, exception } = mark;
  if (mark.passed) return `${seeds} seeds passed`;
  if (mark.notGraded) return `not graded: ${message}`;
  return [
    message,
    where && `at ${where}`,
    failed.length > 0 && `failed seeds: ${failed.join(", ")}`,
    exception && exceptionText(exception),
    seed !== null &&
    `repeat it with: ${repeatCommand({ ...OWN_FOLDER, limitMs }, name, seed, language)}`,
  ].filter(Boolean).join("\n");
}

/** Deno suggests flags of its own, which `trilog grade` does not have. */
export const FLAG_ADVICE = / or run with --[\w-]+/;
