/** PURE. This module formats findings as text for a terminal. */

import { roundedDuration } from "../../base/text/units.ts";
import { wrapped } from "../../terminal/width.ts";
import type { Severity } from "./definition.ts";
import type { FindingOf } from "./finding.ts";

/** The label of each severity. `cluster status` uses the same words for the state of a cluster. */
const SEVERITY_LABELS: Readonly<Record<Severity, string>> = {
  warning: "WARNING",
  fine: "HEALTHY",
  busy: "BUSY",
  suspect: "SUSPECT",
  trouble: "TROUBLE",
};

/**
 * Formats each finding as its statement, the observation with its age, and the remedy. `width` is
 * in columns.
 */
export function findingLines(findings: readonly FindingOf<string>[], width: number): string[] {
  return findings.flatMap(({ level, text, fact, ageMs, advice, command }, index) => [
    ...(index === 0 ? [] : [""]),
    ...wrapped(`${SEVERITY_LABELS[level]}: ${text}.`, width),
    ...wrapped(`  because ${fact} (${seenText(ageMs)}).`, width),
    ...(advice === null ? [] : adviceLines(`  ${advice}${command === null ? "." : ":"}`, width)),
    ...(command === null ? [] : [`    ${command}`]),
  ]);
}

/** A quoted command could not be pasted with a line break in it, so the terminal wraps such advice. */
function adviceLines(advice: string, width: number): string[] {
  const lines = wrapped(advice, width);
  return lines.some((line) => line.split("`").length % 2 === 0) ? [advice] : lines;
}

function seenText(ageMs: number): string {
  return ageMs < 1_000 ? "seen just now" : `seen ${roundedDuration(ageMs)} ago`;
}
