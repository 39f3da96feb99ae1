/**
 * This module reads and writes generated tables in README files. Each table is enclosed by two
 * named markers.
 */

import { join } from "@std/path";

const README = join(import.meta.dirname!, "../../tests/README.md");

/** Splits a README into the text before, between and after the markers with this name. */
function partsOf(mark: string, path: string): readonly [string, string, string] {
  const [begin, end] = [`<!-- ${mark}: begin -->`, `<!-- ${mark}: end -->`];
  const [before, rest] = Deno.readTextFileSync(path).split(begin);
  const [table, after] = rest?.split(end) ?? [];
  if (after === undefined) throw new Error(`${path} has no place for the table ${mark}`);
  return [before + begin, table, end + after];
}

/** Writes a table between the markers with this name, and aligns its columns. */
export async function writeReadmeTable(
  mark: string,
  table: string,
  path: string = README,
): Promise<void> {
  const [before, , after] = partsOf(mark, path);
  Deno.writeTextFileSync(path, `${before}\n\n${table}\n\n${after}`);
  await new Deno.Command(Deno.execPath(), { args: ["fmt", "--quiet", path] }).output();
}

/** Returns the text between the markers with this name. */
export function readMarkedText(mark: string, path: string = README): string {
  return partsOf(mark, path)[1];
}

/** Returns the rows of the table between the markers, without its header. */
export function readReadmeTable(mark: string, path: string = README): string[][] {
  const lines = readMarkedText(mark, path).split("\n").filter((line) => line.startsWith("|"));
  return lines.slice(2).map((line) => line.split("|").slice(1, -1).map((cell) => cell.trim()));
}

/** Returns a Markdown table whose columns are not aligned. */
export function markdownTable(
  titles: readonly string[],
  rows: readonly (readonly (string | number)[])[],
): string {
  return [titles, titles.map(() => "---"), ...rows].map((cells) => `| ${cells.join(" | ")} |`)
    .join("\n");
}
