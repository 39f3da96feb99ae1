/**
 * PURE. A count of jobs yields a token, with which a later retry or cancellation leaves out the jobs
 * that were added, or that have reached the filter's state, since that count.
 */

import type { ExpectedJobs } from "../../../protocol/mod.ts";
import { requestError } from "../message.ts";

/** The stamp of a job grows whenever it enters a state again, so `stamp` is an upper bound. */
type CountedRange = Omit<ExpectedJobs, "state">;

/** A token with more ranges has one for each share partition instead, so that it fits into a request. */
const MAX_RANGES = 2_000;
const TOKEN = /^v1(_\d+\.\d+\.\d+\.\d+)*$/;

/** Returns the token for these jobs. */
export function tokenOf(counted: readonly CountedRange[]): string {
  const sorted = counted.toSorted((left, right) =>
    left.sharePartition - right.sharePartition || left.from - right.from
  );
  const exact = merged(sorted, 0);
  const ranges = exact.length <= MAX_RANGES ? exact : merged(sorted, Infinity);
  return ["v1", ...ranges.map((one) => [one.sharePartition, one.from, one.to, one.stamp].join("."))]
    .join("_");
}

/** Joins the ranges that are at most `maxGap` offsets apart. Unscanned ones have no stamp to share. */
function merged(sorted: readonly CountedRange[], maxGap: number): CountedRange[] {
  const ranges: CountedRange[] = [];
  for (const range of sorted) {
    const last = ranges.at(-1);
    if (
      last?.sharePartition !== range.sharePartition || range.from - last.to > maxGap ||
      range.stamp === ANY_STAMP
    ) ranges.push(range);
    else {
      const [to, stamp] = [Math.max(last.to, range.to), Math.max(last.stamp, range.stamp)];
      ranges[ranges.length - 1] = { ...last, to, stamp };
    }
  }
  return ranges;
}

/** The stamp of messages that the group has not scanned yet. */
export const ANY_STAMP = Number.MAX_SAFE_INTEGER;

/** Returns a function that gives the parts of a range that a token covers. */
export function countedPartsOf(token: string): (jobs: ExpectedJobs) => ExpectedJobs[] {
  if (!TOKEN.test(token)) {
    throw requestError("invalid_argument", "'counted' is no token of the dashboard. Omit it");
  }
  const ranges = Map.groupBy(
    token.split("_").slice(1).map((range) => range.split(".").map(Number)),
    ([sharePartition]) => sharePartition,
  );
  return (jobs) =>
    (ranges.get(jobs.sharePartition) ?? [])
      .filter(([, from, to, stamp]) => from < jobs.to && to > jobs.from && jobs.stamp <= stamp)
      .map(([, from, to]) => (
        { ...jobs, from: Math.max(from, jobs.from), to: Math.min(to, jobs.to) }
      ));
}
