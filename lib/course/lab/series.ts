/** This module sums up the runs of one call of `trilog sim`. */

import { counted, groupedNumber, roundedDuration } from "../../base/text/units.ts";
import { right, tableLines } from "../../terminal/table.ts";
import { Coverage } from "../../verify/sim/mix/coverage.ts";
import { MAIN_FEATURES } from "../../verify/sim/mix/features.ts";
import { promiseOf } from "../../verify/sim/mix/shrink.ts";
import type { SimResult } from "../../verify/sim/simulate.ts";

/** The number of seeds that the summary names for each broken promise. */
const SHOWN_SEEDS = 8;

export class Series {
  runs = 0;
  firstFailure: SimResult | null = null;
  private steps = 0;
  private virtualMs = 0;
  private coverage: Coverage | null = null;
  /** The failed seeds, by the promise that they have broken. */
  private readonly failures = new Map<string, number[]>();

  add(result: SimResult): void {
    this.runs += 1;
    this.steps += result.steps;
    this.virtualMs += result.virtualMs;
    if (result.reach !== undefined) (this.coverage ??= new Coverage()).add(result.reach);
    if (result.outcome === "ok") return;
    this.firstFailure ??= result;
    this.failures.getOrInsert(promiseOf(result), []).push(result.seed);
  }

  /** `planned` is the number of runs that was asked for, which is infinite with a time limit. */
  summary(planned: number, elapsedMs: number): string[] {
    const { runs, coverage, failures } = this;
    const failed = [...failures.values()].flat().length;
    const seeds = counted(planned === Infinity ? runs : planned, "seed");
    const total = `${groupedNumber(runs - failed)} of ${seeds} passed: ` +
      `${groupedNumber(this.steps)} steps, ${roundedDuration(this.virtualMs)} of virtual time`;
    if (coverage === null) return [total];
    return [
      ...coverageLines(coverage),
      ...[...failures].map(([promise, seeds]) =>
        `${counted(seeds.length, "seed")} broke "${promise}": ` +
        seeds.slice(0, SHOWN_SEEDS).join(", ")
      ),
      `${(1_000 * runs / elapsedMs).toFixed(1)} seeds a second`,
      total,
    ];
  }
}

/** Returns the table of the pairs that runs have reached, followed by those that they have not. */
function coverageLines(coverage: Coverage): string[] {
  const columns = ["runs with", ...MAIN_FEATURES.map(right)];
  const rows = coverage.rows().map(({ kind, counts }) => [kind, ...counts.map(String)]);
  const gaps = [...coverage.gaps()].map(([feature, kinds]) => `  ${feature}: ${kinds.join(", ")}`);
  const excuses = [...coverage.excuses].map(([name, runs]) => `${name} ${runs}`).sort();
  return [
    ...tableLines(columns, rows),
    ...gaps.length === 0 ? ["every pair was reached"] : ["pairs that were not reached:", ...gaps],
    `rare branches that were not reached: ${coverage.unreachedMarks.join(", ") || "none"}`,
    `runs that needed each excuse: ${excuses.join(", ") || "none"}`,
  ];
}
