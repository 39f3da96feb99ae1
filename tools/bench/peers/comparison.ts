/** This module builds the tables that compare trilog with one other system or load in each row. */

import { markdownTable } from "../../harness/readme_table.ts";
import { median } from "../figures.ts";
import { DEFAULT_ROUNDS, OTHER_BUILDS, type Row } from "./part.ts";
import { formatFigure } from "./rows.ts";

export interface Result {
  readonly row: string;
  readonly round: number;
  readonly system: string;
  readonly version: string;
  readonly value: number;
}

const TITLES = ["load", "beside", "its figure", "trilog", "ratio"];

function valuesOf(results: readonly Result[], { title }: Row, name: string): number[] {
  return results.filter(({ row, system }) => row === title && system === name)
    .map(({ value }) => value);
}

/** Formats the median, and the number of rounds if one has failed or fewer were asked for. */
function figureOf(values: readonly number[], { unit }: Row): string {
  if (values.length === 0) return "-";
  const rounds = values.length < DEFAULT_ROUNDS ? ` (rounds: ${values.length})` : "";
  return formatFigure(median(values), unit) + rounds;
}

/** Returns the target and whether it is met. `ratio` is NaN if a system has no figure. */
function verdictOf({ unit, targets }: Row, system: string, ratio: number): string[] {
  const limit = targets?.[system];
  if (limit === undefined) return ["", ""];
  const [bound, isMet] = unit === "/s" ? ["at least", ratio >= limit] : ["at most", ratio <= limit];
  return [`${bound} ${limit}`, Number.isNaN(ratio) ? "not measured" : isMet ? "met" : "missed"];
}

/**
 * Returns a table with a line for each pair of a row and another system, or null if none of them
 * was measured. It has the columns for targets only if there are any and `showsTargets` is set.
 */
export function comparisonTable(
  results: readonly Result[],
  pairs: readonly (readonly [row: Row, system: string])[],
  { showsTargets = false } = {},
): string | null {
  const hasTargets = showsTargets &&
    pairs.some(([{ targets }, system]) => targets?.[system] !== undefined);
  const lines = pairs.flatMap(([row, other]) => {
    const [theirs, ours] = [other, "trilog"].map((name) => valuesOf(results, row, name));
    if (theirs.length + ours.length === 0) return [];
    const ratio = median(ours) / median(theirs);
    return [[
      ...[row.title, other, figureOf(theirs, row), figureOf(ours, row)],
      Number.isFinite(ratio) ? ratio.toFixed(2) : "-",
      ...hasTargets ? verdictOf(row, other, ratio) : [],
    ]];
  });
  if (lines.length === 0) return null;
  return markdownTable(hasTargets ? [...TITLES, "target", "result"] : TITLES, lines);
}

/** Returns a table of the rows that have a baseline, or null if none of them was measured. */
export function baselineTable(results: readonly Result[], rows: readonly Row[]): string | null {
  const lines = rows.flatMap((row) =>
    ["trilog", ...OTHER_BUILDS].flatMap((system) => {
      const { baseline } = row;
      const values = valuesOf(results, row, system);
      if (baseline === undefined || values.length === 0) return [];
      const baseValues = valuesOf(results, baseline.row, system);
      const ratio = median(values) / median(baseValues);
      return [[
        ...[row.title, system, figureOf(values, row), figureOf(baseValues, baseline.row)],
        ...[
          ratio.toFixed(2),
          `at most ${baseline.limit}`,
          ratio <= baseline.limit ? "met" : "missed",
        ],
      ]];
    })
  );
  const titles = ["load", "system", "figure", "its baseline", "ratio", "target", "result"];
  return lines.length === 0 ? null : markdownTable(titles, lines);
}
