/** This module turns the samples of one load into a table of figures and a table of ratios. */

import { formatInteger, median, quantileOf } from "../figures.ts";
import type { Sample } from "./trial.ts";

/** The sample of each start, by the system's title. */
export type Results = ReadonlyMap<string, readonly Sample[]>;
type Figure = (samples: readonly Sample[]) => number;

const waitsOf = (samples: readonly Sample[]) => samples.flatMap(({ waitsMs }) => waitsMs);
const perJob = (cost: (sample: Sample) => number): Figure => (samples) =>
  samples.reduce((sum, sample) => sum + cost(sample), 0) / waitsOf(samples).length;

export const medianWaitMs: Figure = (samples) => median(waitsOf(samples));
export const processorMsPerJob: Figure = perJob(({ processorMs }) => processorMs);
export const jobsPerSecond: Figure = (samples) =>
  1_000 / perJob(({ elapsedMs }) => elapsedMs)(samples);

const FIGURES: Readonly<Record<string, Figure>> = {
  "median latency, ms": medianWaitMs,
  "p99 latency, ms": (samples) => quantileOf(waitsOf(samples), 0.99),
  "CPU ms a job": processorMsPerJob,
  "KB allocated a job": perJob(({ allocatedBytes }) => allocatedBytes / 1_000),
  "jobs a second": jobsPerSecond,
};

export const FIGURE_TITLES = Object.keys(FIGURES);

/** A cell has the figure of all jobs together, and then the lowest and the highest of the starts. */
function cellOf(overall: number, byStart: readonly number[]): string {
  if (Number.isNaN(overall)) return "";
  const [all, low, high] = [overall, Math.min(...byStart), Math.max(...byStart)]
    .map((value) => value < 100 ? value.toFixed(value < 10 ? 2 : 1) : formatInteger(value));
  return byStart.length === 1 ? all : `${all} (${low} to ${high})`;
}

export function figureCells(samples: readonly Sample[]): string[] {
  return Object.values(FIGURES)
    .map((figure) => cellOf(figure(samples), samples.map((sample) => figure([sample]))));
}

/** Divides each system of `dividends` by all others. Two dividends are compared only once. */
export function ratioRows(results: Results, dividends: readonly string[]): string[][] {
  return dividends.flatMap((title, at) => {
    const ours = results.get(title);
    if (ours === undefined) return [];
    const divisors = [...results].filter(([other]) => !dividends.includes(other, at));
    return divisors.map(([other, theirs]) => [
      `${title} ÷ ${other}`,
      ...Object.values(FIGURES).map((figure) =>
        cellOf(
          figure(ours) / figure(theirs),
          ours.map((sample, start) => figure([sample]) / figure([theirs[start]])),
        )
      ),
    ]);
  });
}
