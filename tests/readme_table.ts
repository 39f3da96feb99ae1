/** Tables of README files that a program writes, each between two marks. */

import { join } from "@std/path";

const README = join(import.meta.dirname!, "README.md");

/** A README around the table of a name: what is before, between and after its marks. */
function partsOf(mark: string, path: string): readonly [string, string, string] {
  const [begin, end] = [`<!-- ${mark}: begin -->`, `<!-- ${mark}: end -->`];
  const [before, rest] = Deno.readTextFileSync(path).split(begin);
  const [table, after] = rest?.split(end) ?? [];
  if (after === undefined) throw new Error(`${path} has no place for the table ${mark}`);
  return [before + begin, table, end + after];
}

/** Puts a table between the marks of its name, and its columns under each other. */
export async function writeReadmeTable(
  mark: string,
  table: string,
  path: string = README,
): Promise<void> {
  const [before, , after] = partsOf(mark, path);
  Deno.writeTextFileSync(path, `${before}\n\n${table}\n\n${after}`);
  await new Deno.Command(Deno.execPath(), { args: ["fmt", "--quiet", path] }).output();
}

/** The rows of the table between those marks, without its titles. */
export function readReadmeTable(mark: string, path: string = README): string[][] {
  const lines = partsOf(mark, path)[1].split("\n").filter((line) => line.startsWith("|"));
  return lines.slice(2).map((line) => line.split("|").slice(1, -1).map((cell) => cell.trim()));
}

/** Notes in tests/README.md what a command found when it last ran as a whole. */
export async function noteResult(command: string, result: string): Promise<void> {
  const known = new Map(readReadmeTable("last results") as [string, string][]);
  const rows = [...known.set(`\`${command}\``, result)];
  await writeReadmeTable("last results", markdownTable(["command", "last result"], rows));
}

/** A table in Markdown, its columns not aligned yet. */
export function markdownTable(
  titles: readonly string[],
  rows: readonly (readonly (string | number)[])[],
): string {
  return [titles, titles.map(() => "---"), ...rows].map((cells) => `| ${cells.join(" | ")} |`)
    .join("\n");
}
