/** Benchmarks share these functions, which run rounds and write their results into README.md. */

import { join } from "@std/path";
import type { Harness } from "../harness/harness.ts";
import { markdownTable, writeReadmeTable } from "../harness/readme_table.ts";

export const RESULTS_PAGE = join(import.meta.dirname!, "README.md");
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
  const sorted = values.toSorted((left, right) => left - right);
  return (sorted[(sorted.length - 1) >> 1] + sorted[sorted.length >> 1]) / 2;
}

export function quantileOf(values: readonly number[], part: number): number {
  return values.toSorted((left, right) => left - right)[Math.ceil(part * values.length) - 1];
}

/** Formats the median and a higher quantile. */
export function spread(times: readonly number[], quantile: number): string {
  return [0.5, quantile].map((part) => quantileOf(times, part).toFixed(1)).join(" / ");
}

/** Divides the figures of the same rounds, and formats the median and the quartiles of the ratios. */
export function ratioWithSpread(ours: readonly number[], theirs: readonly number[]): string {
  const ratios = ours.map((figure, round) => figure / theirs[round]);
  const quartiles = [0.25, 0.75].map((part) => quantileOf(ratios, part).toFixed(2));
  return `${median(ratios).toFixed(2)} (${quartiles.join(" to ")})`;
}

/** Formats the first subject's median, and for each other one its median and the ratio to it. */
export function comparedCells([ours, ...others]: readonly (readonly number[])[]): string[] {
  const format = (value: number) => value < 100 ? value.toFixed(2) : formatInteger(value);
  const cells = others.flatMap((theirs) => [format(median(theirs)), ratioWithSpread(ours, theirs)]);
  return [format(median(ours)), ...cells];
}

/** Returns each subject's result for each round. Their order is reversed after each round. */
export async function measureInterleaved<Subject, Value>(
  rounds: number,
  subjects: readonly Subject[],
  measure: (subject: Subject) => Promise<Value>,
): Promise<Value[][]> {
  const values = subjects.map((): Value[] => []);
  const order = [...subjects.keys()];
  for (let round = 0; round < rounds; round += 1) {
    for (const at of order) values[at].push(await measure(subjects[at]));
    order.reverse();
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
  if (mark !== null) await writeReadmeTable(mark, table, RESULTS_PAGE);
}
