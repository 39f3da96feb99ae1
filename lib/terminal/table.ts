/** PURE. This module formats aligned tables for terminals. */

import { printable } from "../base/text/visible.ts";
import { clipped, padded, textWidth } from "./width.ts";

export interface Column {
  readonly title: string;
  /** The alignment. Columns of numbers are right-aligned. */
  readonly align?: "left" | "right";
}

/** Declares a right-aligned column, for numbers. */
export function right(title: string): Column {
  return { title, align: "right" };
}

const GAP = "  ";

/**
 * Returns the lines of a table, starting with the titles. If the table is wider than `maxWidth`,
 * its widest columns are truncated with `…` so that each row fits on one line. Control characters
 * in cells never reach the terminal.
 */
export function tableLines(
  columns: readonly (Column | string)[],
  rows: readonly (readonly (string | number)[])[],
  maxWidth = Infinity,
): string[] {
  const headers = columns.map((column) => typeof column === "string" ? { title: column } : column);
  const cells = [
    headers.map(({ title }) => title),
    ...rows.map((row) => row.map((cell) => printable(String(cell)))),
  ];
  const widths = headers.map((_, column) =>
    cells.reduce((widestSoFar, row) => Math.max(widestSoFar, textWidth(row[column] ?? "")), 0)
  );
  shrink(widths, maxWidth - GAP.length * (widths.length - 1));
  return cells.map((row) =>
    headers.map(({ align }, column) =>
      padded(clipped(row[column] ?? "", widths[column]), widths[column], align)
    )
      .join(GAP).trimEnd()
  );
}

/** Narrows the widest columns until all fit in `availableWidth`. No column is made narrower than 4. */
function shrink(widths: number[], availableWidth: number): void {
  let total = widths.reduce((sum, width) => sum + width, 0);
  while (total > availableWidth) {
    const widest = widths.indexOf(Math.max(...widths));
    if (widths[widest] <= 4) return;
    widths[widest] -= 1;
    total -= 1;
  }
}
