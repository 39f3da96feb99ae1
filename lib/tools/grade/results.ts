/** What came of the submissions of a course, and the forms in which it is handed on. */

import type { Recording } from "../failure/recording.ts";

/** What a player is asked to do; paths are null where there is no such file. */
export interface PlayRequest {
  readonly token: string;
  readonly raft: string | null;
  readonly keyValue: string | null;
  readonly scenarios: readonly { readonly name: string; readonly seeds: number }[];
}

export interface PlayedScenario {
  readonly name: string;
  readonly seeds: number;
  /** The seeds that failed. */
  readonly failed: readonly number[];
  /** Of the first of them: what was wrong, the submission's line, and the run. */
  readonly message: string | null;
  readonly where: string | null;
  readonly recording: Recording | null;
}

/** A scenario that did not come to its end, and why. */
export function unplayed(
  { name, seeds }: PlayRequest["scenarios"][number],
  message: string,
): PlayedScenario {
  return { name, seeds, failed: [], message, where: null, recording: null };
}

/** A scenario of one submission, as its marks name it. */
export interface Mark extends Omit<PlayedScenario, "recording"> {
  readonly assignment: string;
  /** Whether the grader itself has counted all seeds as passed. */
  readonly passed: boolean;
  /** Page that shows the run, beside the others; null: there is none. */
  readonly page: string | null;
}

export interface Graded {
  readonly name: string;
  readonly marks: readonly Mark[];
}

export function passedOf({ marks }: Graded): number {
  return marks.filter(({ passed }) => passed).length;
}

/** One row a submission: 1 or 0 for each scenario, and the sum. */
export function csvOf(graded: readonly Graded[]): string {
  const names = graded[0]?.marks.map(({ name }) => name) ?? [];
  const rows = graded.map((one) => {
    const marks = names.map((name) =>
      Number(one.marks.some((mark) => mark.name === name && mark.passed))
    );
    return [one.name, ...marks, passedOf(one)];
  });
  return csvText([["submission", ...names, "passed"], ...rows]);
}

/** As spreadsheets read it: with CR LF, and the mark that says UTF-8. */
export function csvText(rows: readonly (readonly (string | number)[])[]): string {
  return "\uFEFF" + rows.map((row) => `${row.map(csvCell).join(",")}\r\n`).join("");
}

/** A spreadsheet would take a name that begins so for a formula. */
const FORMULA = /^[=+\-@\t\r]/;

function csvCell(value: string | number): string {
  const text = typeof value === "string" && FORMULA.test(value) ? `'${value}` : String(value);
  return /[",\r\n]/.test(text) ? `"${text.replaceAll('"', '""')}"` : text;
}

/** What Gradescope's autograder reads as `results.json`. */
export function gradescopeOf({ marks }: Graded): object {
  return {
    tests: marks.map(({ assignment, name, seeds, failed, message, where, passed }) => ({
      name: `${assignment}: ${name}`,
      score: passed ? 1 : 0,
      max_score: 1,
      status: passed ? "passed" : "failed",
      output: passed
        ? `${seeds} seeds passed`
        : [message, where && `at ${where}`, failed.length > 0 && `seeds ${failed.join(", ")}`]
          .filter(Boolean).join("\n"),
    })),
  };
}
