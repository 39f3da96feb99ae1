/** This module formats the grades of one submission for a terminal. */

import { counted } from "../../base/text/units.ts";
import { printable } from "../../base/text/visible.ts";
import { OWN_FOLDER, repeatCommand, type RepeatPlace } from "./repeat_command.ts";
import {
  exceptionText,
  type GradedSubmission,
  ignoredNote,
  notGradedReason,
  passedCount,
} from "./results.ts";

const MAX_EXCEPTIONS = 3;
const MAX_FAILURE_CHARACTERS = 1_000;

/**
 * Returns a line with the score and the first failure, followed by the submission's exceptions and
 * the command that repeats that failure. A student chooses these texts and a teacher reads them, so
 * control characters are escaped, and only the first line starts at the margin.
 */
export function summaryOf(graded: GradedSubmission, place: RepeatPlace = OWN_FOLDER): string[] {
  const note = ignoredNote(graded);
  return [...scoreLines(graded, place), ...note === null ? [] : [printable(`  ${note}`)]];
}

function scoreLines(graded: GradedSubmission, place: RepeatPlace): string[] {
  const { name, marks } = graded;
  const ungraded = marks.filter(({ notGraded }) => notGraded).length;
  const reason = notGradedReason(graded);
  if (ungraded === marks.length) return [printable(`${name}: not graded: ${reason}`)];
  const score = `${name}: ${passedCount(graded)} of ${marks.length} scenarios passed` +
    (ungraded === 0 ? "" : `; ${ungraded} not graded: ${reason}`);
  const first = marks.find(({ passed, notGraded }) => !passed && !notGraded);
  if (first === undefined) return [printable(score)];
  const failure = `${first.name}: ${first.message}`.slice(0, MAX_FAILURE_CHARACTERS);
  // The stack trace of an exception already shows the callers.
  const callers = first.exception?.stack[0] === first.where ? [] : first.calledFrom;
  const location = first.where === null
    ? ""
    : ` (${[first.where, ...callers].join(", called from ")})`;
  const repeat = first.seed === null
    ? []
    : [`  repeat it with: ${repeatCommand(place, first.name, first.seed, graded.language)}`];
  return [`${score}; ${failure}${location}`, ...exceptionLines(graded), ...repeat]
    .map((line) => printable(line));
}

/** Lists each exception once, because one mistake usually fails many scenarios. */
function exceptionLines({ marks }: GradedSubmission): string[] {
  const linesByCause = new Map<string, string[]>();
  for (const { name, exception } of marks) {
    if (exception === null) continue;
    const cause = `${exception.name} ${exception.stack[0] ?? exception.message}`;
    if (linesByCause.has(cause)) continue;
    const occasion = exception.seed === null
      ? "while the files were loaded"
      : `in "${name}" with seed ${exception.seed}`;
    const trace = exceptionText(exception).split("\n").map((line) => `    ${line}`.trimEnd());
    linesByCause.set(cause, [`  exception ${occasion}:`, ...trace]);
  }
  const lines = [...linesByCause.values()].slice(0, MAX_EXCEPTIONS).flat();
  const omitted = linesByCause.size - MAX_EXCEPTIONS;
  if (omitted <= 0) return lines;
  return [...lines, `  and ${counted(omitted, "other exception")}, which --json shows`];
}
