/** This module grades submissions that a test provides as texts. */

import { assertEquals, assertStringIncludes } from "@std/assert";
import { join } from "@std/path";
import { grade, type GradeOptions } from "../../../lib/course/grade/grading.ts";
import type { GradedSubmission } from "../../../lib/course/grade/results.ts";
import { writeFiles } from "../../../lib/course/languages/deno_files.ts";
import { ruleText } from "../../../lib/course/scenarios/course_rules.ts";
import { findProgram } from "../../../tools/harness/programs.ts";
import { temporaryDirectory } from "../../support/surroundings.ts";
import { meterThatWaitsFor, PATIENT_METER } from "../grade/meters.ts";
import { RAFT_MISTAKES } from "../student/mistakes.ts";
import { FILE_NAMES, type Language, MISTAKES, solution } from "./mistakes.ts";

export function findPython(): string | null {
  const probe = ["-c", "import sys; sys.exit(sys.version_info < (3, 15))"];
  return findProgram("Python 3.15 or later", ["python3"], probe);
}

export interface Graded {
  readonly byName: Readonly<Record<string, GradedSubmission>>;
  /** The lines for standard error. */
  readonly warnings: readonly string[];
  readonly csv: string;
  /** The pages of the failed runs, by their paths. */
  readonly pages: Readonly<Record<string, string>>;
}

/** Grades a class, whose files are given by their paths. The default is one seed. */
export async function gradeFiles(
  files: Readonly<Record<string, string>>,
  options: Partial<GradeOptions>,
  /** The player reaches its limit when it has printed this, which needs `showOutput`. */
  lastOutput?: string,
): Promise<Graded> {
  const directory = temporaryDirectory();
  const [folder, out] = [join(directory, "class"), join(directory, "grades")];
  writeFiles(folder, files);
  const defaults = { assignment: undefined, limit: undefined, total: undefined, pseudonyms: false };
  const warnings: string[] = [];
  const graded = await grade(
    folder,
    { ...defaults, seeds: 1, unsandboxed: true, out, ...options },
    () => Promise.resolve(),
    (line) => warnings.push(line),
    lastOutput === undefined
      ? PATIENT_METER
      : meterThatWaitsFor(() => warnings.some((line) => line.endsWith(lastOutput))),
  );
  const read = (path: string) => Deno.readTextFileSync(join(out, path));
  const pages = graded.flatMap(({ marks }) => marks.flatMap(({ page }) => page ?? []));
  return {
    byName: Object.fromEntries(graded.map((entry) => [entry.name, entry])),
    warnings,
    csv: read("grades.csv"),
    pages: Object.fromEntries(pages.map((page) => [page, read(page)])),
  };
}

/** Returns the lost points of a submission as `scenario: message`. */
export function failuresOf({ marks }: GradedSubmission): string[] {
  return marks.filter(({ passed }) => !passed).map(({ name, message }) => `${name}: ${message}`);
}

/**
 * Grades a mistake with the default seeds, and returns its message. Throws unless it loses the same
 * point as in TypeScript, for the same rule.
 */
export async function checkMistake(language: Language, name: string): Promise<string> {
  const { scenario, rule } = RAFT_MISTAKES.find((mistake) => mistake.name === name)!;
  const change = MISTAKES.find((mistake) => mistake.name === name)![language]!;
  const files = { [`ann/${FILE_NAMES[language]}`]: solution(language, change) };
  const { byName } = await gradeFiles(files, { only: [scenario], seeds: 5 });
  const [failure = `${scenario} passed`] = failuresOf(byName.ann);
  assertStringIncludes(failure, ruleText(rule));
  if (name === "vote_not_persisted") {
    const handler = language === "go" ? ") RequestVote(" : "def handle(";
    const line = locationOf(FILE_NAMES[language], solution(language, change), handler);
    assertEquals(byName.ann.marks[0].where, line, failure);
  }
  return failure;
}

/** Returns the location of the first line that contains `text`, such as `raft.go:12`. */
export function locationOf(file: string, source: string, text: string): string {
  return `${file}:${source.split("\n").findIndex((line) => line.includes(text)) + 1}`;
}
