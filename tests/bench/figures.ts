/** How figures are measured in rounds, and written into docs/figures.md. */

import { join } from "@std/path";
import type { Harness } from "../e2e/harness.ts";
import { markdownTable, writeReadmeTable } from "../readme_table.ts";

const FIGURES = join(import.meta.dirname!, "../../docs/figures.md");
/** A measurement may take this long on a busy machine. */
const PATIENCE_MS = 600_000;

/** Runs `trilog bench` with these words and gives the figures of its JSON object. */
export async function figuresOf(
  harness: Harness,
  words: readonly string[],
): Promise<Record<string, number>> {
  const process = harness.start("bench", ...words, "--json");
  await process.endInput();
  const code = await process.status(PATIENCE_MS);
  if (code === 0) return JSON.parse(process.text("stdout"));
  throw new Error(`trilog bench ${words[0]} ended with ${code}: ${process.text("stderr")}`);
}

export function median(values: readonly number[]): number {
  return values.toSorted((left, right) => left - right)[values.length >> 1];
}

/** For each subject what `measure` gave in each round; the subjects take turns. */
export async function inTurn<Subject, Value>(
  rounds: number,
  subjects: readonly Subject[],
  measure: (subject: Subject) => Promise<Value>,
): Promise<Value[][]> {
  const values = subjects.map((): Value[] => []);
  for (let round = 0; round < rounds; round += 1) {
    for (const [at, subject] of subjects.entries()) values[at].push(await measure(subject));
  }
  return values;
}

export function whole(value: number): string {
  return Math.round(value).toLocaleString("en");
}

/** Prints a table, and puts it between the marks of its name; `mark` null: only prints it. */
export async function report(mark: string | null, ...cells: Parameters<typeof markdownTable>) {
  const table = markdownTable(...cells);
  console.log(table);
  if (mark !== null) await writeReadmeTable(mark, table, FIGURES);
}
