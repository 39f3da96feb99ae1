/** PURE. This module parses the `--backoff` flag of `trilog work` and `trilog group set`. */

import { TrilogError } from "../../base/errors.ts";
import { parseDuration } from "../../base/text/units.ts";

/** Parses `1s..10m`, or a single duration for a constant delay. */
export function backoffOf(text: string): [first: number, longest: number] {
  const [first, longest = first, ...extraParts] = text.split("..").map(parseDuration);
  if (first == null || longest == null || extraParts.length > 0 || longest < first) {
    const expected = "expected a first and a maximum delay, such as 1s..10m";
    throw new TrilogError("usage", `Cannot use --backoff ${JSON.stringify(text)}: ${expected}`);
  }
  return [first, longest];
}
