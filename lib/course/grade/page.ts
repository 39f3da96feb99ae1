/**
 * This module renders the grades as an HTML table with a row per submission and a column per
 * scenario. A red cell links to the run that failed.
 */

import { SHARED_FILES } from "../../monitor/web/files.ts";
import { counted } from "../../base/text/units.ts";
import { escaped } from "../../verify/failure/view.ts";
import {
  exceptionText,
  type GradedSubmission,
  ignoredNote,
  notGradedReason,
  passedCount,
  type ScenarioGrade,
} from "./results.ts";

export function gradesPage(graded: readonly GradedSubmission[]): string {
  const marks = graded[0]?.marks ?? [];
  const assignments = [...new Set(marks.map(({ assignment }) => assignment))];
  const groups = assignments.map((name) => {
    const { length } = marks.filter(({ assignment }) => assignment === name);
    return `<th colspan="${length}" scope="colgroup">${escaped(name)}</th>`;
  });
  const headers = marks.map(({ name }) =>
    `<th scope="col" class="turned"><span>${escaped(name)}</span></th>`
  );
  const policy = "default-src 'none'; style-src 'unsafe-inline'; img-src data:";
  return `<!doctype html>
<html lang="en"><head><meta charset="utf-8">
<meta http-equiv="Content-Security-Policy" content="${policy}">
<meta name="viewport" content="width=device-width, initial-scale=1">
<title>Grades</title><link rel="icon" href="data:,">
<style>${SHARED_FILES["/web/style.css"]}${STYLE}</style></head><body><main>
<h1>${counted(graded.length, "submission")}, ${counted(marks.length, "scenario")}</h1>
<p class="small soft">${seedsText(graded)}Click an underlined cross to replay the failed run.
The number of passed scenarios is no measure of how complete a solution is.</p>
<div class="scroll" tabindex="0"><table class="grades">
<thead><tr><th rowspan="2" scope="col">Submission</th><th rowspan="2" scope="col">Passed</th>
${groups.join("")}<th rowspan="2" scope="col">First failure</th></tr><tr>${
    headers.join("")
  }</tr></thead>
<tbody>${graded.map(rowOf).join("\n")}</tbody></table></div>
</main></body></html>
`;
}

function seedsText([first]: readonly GradedSubmission[]): string {
  const count = first?.marks.at(0)?.seeds;
  if (count === undefined) return "";
  const last = first.firstSeed + count - 1;
  const seeds = count === 1 ? `seed ${last}` : `seeds ${first.firstSeed} to ${last}`;
  return `Each scenario was run with the ${seeds}. `;
}

function rowOf(submission: GradedSubmission): string {
  const reason = notGradedReason(submission);
  const count = reason !== null
    ? "not graded"
    : `${passedCount(submission)} of ${submission.marks.length}`;
  const cells = submission.marks.map(cellOf).join("");
  const first = reason ?? submission.marks.find(({ passed }) => !passed)?.message ?? "";
  const notes = [first, ignoredNote(submission) ?? ""].filter((text) => text !== "");
  return `<tr><th scope="row">${
    escaped(submission.name)
  }</th><td class="number">${count}</td>${cells}` +
    `<td class="reason small">${notes.map(escaped).join("<br>")}</td></tr>`;
}

function cellOf(mark: ScenarioGrade): string {
  const { name, passed, message, where, exception, page, failed, seeds } = mark;
  if (passed) return `<td class="passed" title="${escaped(name)}: passed">✓</td>`;
  if (mark.notGraded) return `<td title="${escaped(`${name}: not graded: ${message}`)}"></td>`;
  const reason = [
    `${name}: ${message ?? "the scenario did not finish"}`,
    where === null ? "" : `at ${where}`,
    failed.length === 0 ? "" : `${failed.length} of ${seeds} seeds failed`,
    exception === null ? "" : exceptionText(exception),
  ].filter((part) => part !== "").join("\n");
  const link = page?.split("/").map(encodeURIComponent).join("/") ?? "";
  const cross = page === null
    ? "✗"
    : `<a href="${escaped(link)}" aria-label="${escaped(reason)}">✗</a>`;
  return `<td class="failed" title="${escaped(reason)}">${cross}</td>`;
}

const STYLE = `
main { max-width: none; padding: 1rem; }
h1 { margin-top: 0; }
.grades { border-collapse: collapse; }
.grades th, .grades td { padding: 0.2rem 0.45rem; border: 1px solid color-mix(in srgb, currentcolor 25%, transparent); }
.grades thead th { vertical-align: bottom; }
.turned span { writing-mode: vertical-rl; transform: rotate(180deg); white-space: nowrap; font-weight: normal; }
.grades td { text-align: center; }
.grades tbody th { text-align: left; white-space: nowrap; }
.grades .reason { text-align: left; min-width: 20rem; }
.grades .number { white-space: nowrap; }
.passed { color: #1a7f37; }
.failed { background: #cf222e; color: #fff; }
.failed a { display: block; color: #fff; }
@media (prefers-color-scheme: dark) { .passed { color: #57d07a; } .failed { background: #b62324; } }
`;
