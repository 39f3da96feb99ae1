/** What `trilog bench` prints as JSON, and the median of rounds. */

import type { Harness } from "../e2e/harness.ts";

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
