/** This module runs many histories of releases, and sums up what has happened in them. */

import { withUnhandled } from "../sweep.ts";
import { generateHistory } from "./histories.ts";
import type { Library } from "./library.ts";
import { Rollout, type Trait, TRAITS } from "./rollout.ts";

export const FULL_COUNTS = { typescript: 2_000, python: 500 };
/** Histories that run together share the turns of the event loop. */
const BATCH = 20;

export interface Summary {
  histories: number;
  jobs: number;
  runs: number;
  /** The number of histories with each trait. */
  readonly traits: Record<Trait, number>;
  /** The first problem of each history that has one. */
  readonly problems: string[];
}

/** Runs the histories of consecutive seeds, and stops after the first batch with a problem. */
export async function sweepHistories(library: Library, first: number, count: number) {
  const traits = Object.fromEntries(Object.keys(TRAITS).map((trait) => [trait, 0]));
  const summary: Summary = { histories: 0, jobs: 0, runs: 0, traits, problems: [] };
  while (summary.histories < count && summary.problems.length === 0) {
    const [seed, length] = [first + summary.histories, Math.min(BATCH, count - summary.histories)];
    const run = (_, at: number) => new Rollout(generateHistory(seed + at), library).run();
    const [rollouts, unhandled] = await withUnhandled(() =>
      Promise.all(Array.from({ length }, run))
    );
    summary.histories += length;
    for (const { jobs, runs, traits, problems } of rollouts) {
      summary.jobs += jobs;
      summary.runs += runs;
      for (const trait of traits) summary.traits[trait] += 1;
      summary.problems.push(...problems.slice(0, 1));
    }
    for (const reason of unhandled) {
      summary.problems.push(`seeds ${seed} to ${seed + length - 1} leave unhandled: ${reason}`);
    }
  }
  return summary;
}
