/** The rate of each key must hold across all leaders of its group, so this judge outlasts them. */

import { STORED_STARTS_LEVEL } from "../../../../base/levels.ts";
import type { PerKeySetting } from "../../../../protocol/jobs/work_features.ts";
import type { History } from "../history.ts";
import type { Judge } from "../judge.ts";

interface Context {
  readonly history: History;
  readonly judge: Judge;
  readonly nowMs: number;
}

/** A successor learns the time of a start from the log, whose clock is only close to its own. */
const TOLERANCE_MS = 50;

export class KeyStarts {
  /** The times of the committed deliveries under the current settings. */
  private readonly starts = new Map<string, number[]>();
  private settingsText = "";

  constructor(private readonly world: Context, private readonly group: string) {}

  followSettings(text: string): void {
    if (text !== this.settingsText) this.starts.clear();
    this.settingsText = text;
  }

  /** Is called before the entry is proposed. The result must be called when it is committed. */
  judgeRound({ rate }: PerKeySetting, keys: readonly string[], level: number): () => void {
    const { history, judge, nowMs } = this.world;
    return () => {
      if (rate === null || level < STORED_STARTS_LEVEL) return;
      for (const key of keys) {
        const starts = this.starts.getOrInsert(key, []);
        const firstMs = starts.at(-rate.limit) ?? -Infinity;
        starts.push(nowMs);
        const hasWrongClock = () =>
          history.periodsBetween(null, firstMs, nowMs).some(({ kind }) => kind === "clock");
        judge.require(
          judge.tolerates(firstMs + rate.periodMs - nowMs, TOLERANCE_MS) ||
            judge.accepts(hasWrongClock() && "fault_nearby"),
          "The rate of a key holds across failovers",
          () =>
            `${key} in ${this.group} has the rate ${rate.limit}/${rate.periodMs} ms, but ` +
            `started ${rate.limit + 1} jobs in ${(nowMs - firstMs).toFixed(1)} ms`,
        );
      }
    };
  }
}
