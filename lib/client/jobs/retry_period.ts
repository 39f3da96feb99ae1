/** This module limits a retry to the jobs that were added or that died in a period. */

import { TrilogError } from "../../base/errors.ts";
import type { ExpectedJobs, ListedJob } from "../../protocol/mod.ts";
import { searchQueryOf } from "../search/search_options.ts";
import type { GroupCalls } from "./group_calls.ts";
import { readDetails } from "./job_details.ts";
import type { JobFilter, JobRetryFilter } from "./job_types.ts";

const TIME_NAMES = ["since", "until", "endedSince", "endedUntil"] as const;

/** Separates the times of a filter from its other conditions. The period is null without times. */
export function withoutTimes(filter: JobRetryFilter): [JobFilter, RetryPeriod | null] {
  const given = TIME_NAMES.filter((name) => name in filter);
  const unset = given.find((name) => filter[name] === undefined);
  // An unset variable would otherwise select the jobs of all times.
  if (unset !== undefined) throw invalid(`the condition ${unset} is undefined`);
  const { since, until, endedSince, endedUntil, ...others } = filter;
  if (given.length === 0) return [others, null];
  if ((endedSince ?? endedUntil) !== undefined && (filter.state ?? "dead") !== "dead") {
    throw invalid(
      `a ${filter.state} job has not ended, so endedSince and endedUntil cannot select it. Use ` +
        "since and until, which select by the time at which it was added",
    );
  }
  return [others, new RetryPeriod(searchQueryOf({ since, until, endedSince, endedUntil }).filter)];
}

type Bounds = Record<"sinceMs" | "untilMs" | "endedSinceMs" | "endedUntilMs", number | null>;

export class RetryPeriod {
  /** The stamps of the jobs in the period, by share partition and offset. */
  private readonly stamps = new Map<number, Map<number, number>>();

  constructor(private readonly bounds: Bounds) {}

  /** Notes those of some jobs that lie in the period. */
  async examine({ client }: GroupCalls, page: readonly ListedJob[]): Promise<void> {
    const { sinceMs, untilMs, endedSinceMs, endedUntilMs } = this.bounds;
    const jobs = page.filter(({ diedAtMs }) => isWithin(diedAtMs, endedSinceMs, endedUntilMs));
    const addedAtMs: (number | null)[] = [];
    while ((sinceMs ?? untilMs) !== null && addedAtMs.length < jobs.length) {
      const details = await readDetails(client, jobs.slice(addedAtMs.length));
      addedAtMs.push(...details.map(({ timestampMs }) => timestampMs));
    }
    for (const [at, { sharePartition, offset, stamp }] of jobs.entries()) {
      if (!isWithin(addedAtMs[at] ?? null, sinceMs, untilMs)) continue;
      const stamps = this.stamps.get(sharePartition) ?? new Map<number, number>();
      this.stamps.set(sharePartition, stamps.set(offset, stamp));
    }
  }

  /** Returns the selected jobs that lay in the period, and have not changed since. */
  among(selected: readonly ExpectedJobs[]): ExpectedJobs[] {
    return selected.flatMap((range) => {
      const stamps = this.stamps.get(range.sharePartition);
      return Array.from({ length: range.to - range.from }, (_, at) => range.from + at)
        .filter((offset) => stamps?.get(offset) === range.stamp)
        .map((offset) => ({ ...range, from: offset, to: offset + 1 }));
    });
  }
}

function isWithin(timeMs: number | null, fromMs: number | null, toMs: number | null): boolean {
  if ((fromMs ?? toMs) === null) return true;
  return timeMs !== null && timeMs >= (fromMs ?? 0) && timeMs <= (toMs ?? Infinity);
}

function invalid(reason: string): TrilogError {
  return new TrilogError("invalid_argument", `Cannot retry jobs: ${reason}`);
}
