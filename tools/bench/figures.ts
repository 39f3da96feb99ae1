/** This module runs measurements in rounds and writes the results into the manual. */

import { join } from "@std/path";
import type { Harness } from "../../tests/e2e/harness.ts";
import { markdownTable, writeReadmeTable } from "../../tests/support/readme_table.ts";

const PAGES = ["figures.md", "figures/capacity.md", "figures/overload.md"]
  .map((page) => join(import.meta.dirname!, "../../docs", page));
/** The time limit for one measurement, which allows for a busy machine. */
const TIMEOUT_MS = 600_000;

/** Runs `trilog bench` with these arguments and returns the results from its JSON output. */
export async function runBench(
  harness: Harness,
  words: readonly string[],
): Promise<Record<string, number>> {
  const process = harness.start("bench", ...words, "--json");
  await process.endInput();
  const code = await process.status(TIMEOUT_MS);
  if (code === 0) return JSON.parse(process.text("stdout"));
  throw new Error(`trilog bench ${words[0]} ended with ${code}: ${process.text("stderr")}`);
}

export function median(values: readonly number[]): number {
  return values.toSorted((left, right) => left - right)[values.length >> 1];
}

/** Formats the median and a higher quantile. */
export function spread(times: readonly number[], quantile: number): string {
  const sorted = times.toSorted((left, right) => left - right);
  const at = (part: number) => sorted[Math.ceil(part * sorted.length) - 1].toFixed(1);
  return `${at(0.5)} / ${at(quantile)}`;
}

/** Measures the subjects alternately, and returns each subject's result for each round. */
export async function measureInterleaved<Subject, Value>(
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

/** Ends a benchmark whose arguments are wrong. */
export function refuse(reason: string): never {
  console.error(`Cannot measure: ${reason}`);
  Deno.exit(2);
}

export function formatInteger(value: number): string {
  return Math.round(value).toLocaleString("en");
}

/** Prints a table and writes it between the markers named `mark`, unless `mark` is null. */
export async function report(mark: string | null, ...cells: Parameters<typeof markdownTable>) {
  const table = markdownTable(...cells);
  console.log(table);
  if (mark === null) return;
  const page = PAGES.find((path) => Deno.readTextFileSync(path).includes(`<!-- ${mark}: begin`));
  await writeReadmeTable(mark, table, page ?? PAGES[0]);
}
