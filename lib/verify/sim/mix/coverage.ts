/**
 * This module sums up what a series of runs has reached. A pair of a feature and an action that no
 * run has reached is a gap in the search.
 */

import { MARKS } from "../../../base/marks.ts";
import { Counts } from "../counts.ts";
import { ALL_ACTIONS, type CatalogEntry } from "./catalog.ts";
import { MAIN_FEATURES } from "./features.ts";

/** What one run has reached. */
export interface Reach {
  readonly features: readonly string[];
  /** The kinds of the events that found something to act on. */
  readonly actions: readonly string[];
  /** The rare branches of the servers (`lib/base/marks.ts`). */
  readonly marks: readonly string[];
  /** The number of times that each excuse of `excuses.ts` has relaxed a check. */
  readonly excuses: Readonly<Record<string, number>>;
}

export class Coverage {
  private readonly pairs = new Counts();
  /** The number of runs that used each excuse. */
  readonly excuses = new Counts();

  private readonly marks = new Set<string>();

  add({ features, actions, marks, excuses }: Reach): void {
    for (const mark of marks) this.marks.add(mark);
    for (const feature of features) {
      for (const kind of actions) this.pairs.add(`${feature} ${kind}`);
    }
    for (const name of Object.keys(excuses)) this.excuses.add(name);
  }

  get unreachedMarks(): string[] {
    return Object.keys(MARKS).filter((mark) => !this.marks.has(mark));
  }

  /** Returns a row for each fault and command, with the number of runs for each main feature. */
  rows(): { readonly kind: string; readonly counts: readonly number[] }[] {
    return ALL_ACTIONS.filter(isPaired).map(({ kind }) => ({
      kind,
      counts: MAIN_FEATURES.map((feature) => this.pairs.get(`${feature} ${kind}`) ?? 0),
    }));
  }

  /** Returns, for each main feature that has gaps, the faults and commands that it has never met. */
  gaps(): Map<string, string[]> {
    const rows = this.rows();
    const missing = MAIN_FEATURES.map((feature, at): [string, string[]] => [
      feature,
      rows.filter(({ counts }) => counts[at] === 0).map(({ kind }) => kind),
    ]);
    return new Map(missing.filter(([, kinds]) => kinds.length > 0));
  }
}

/** The calls of clients are the feature itself. */
function isPaired({ action }: CatalogEntry): boolean {
  return action.role !== "client";
}
