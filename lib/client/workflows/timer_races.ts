/**
 * This module keeps a workflow from compensating for a step that a timer has beaten in a race, since
 * the step still takes effect. "Races with timers" in DESIGN.md gives the reasons.
 */

import type { RaceWatch } from "./race_watch.ts";
import type { StepClock } from "./step_order.ts";

export class TimerRaces {
  /** The unfinished steps that may be in a race. */
  private readonly combined = new Set<RaceWatch>();
  /** The number of results whose turn has not ended. */
  private openTurns = 0;
  private mayHaveReacted = false;
  /** The calls that are held back. */
  private readonly waiters: (() => void)[] = [];

  constructor(private readonly clock: StepClock) {}

  begin(race: RaceWatch): void {
    if (race.hasConsumer) return void this.combined.add(race);
    // The calls of the turn in which a race begins are no reaction to its timer.
    race.onConsumer(() => this.clock.nextTurn(() => race.isFinished || this.combined.add(race)));
  }

  end(race: RaceWatch): void {
    race.isFinished = true;
    if (this.combined.delete(race)) this.wakeCalls();
  }

  /** Is called before the handler receives a value or an error. */
  noteResult(): void {
    if (this.combined.size === 0) return;
    this.openTurns += 1;
    this.clock.nextTurn(() => {
      this.openTurns -= 1;
      this.wakeCalls();
    });
  }

  /** Returns whether the call that the handler is making now may be its reaction to such a timer. */
  noteCall(): boolean {
    const mayBeReaction = this.openTurns === 0 && this.hasOpenRace;
    this.mayHaveReacted ||= mayBeReaction;
    return mayBeReaction;
  }

  /** Runs `next` in the same tick in which no step is in an open race any more. */
  async after<Value>(next: () => Value): Promise<Awaited<Value>> {
    while (this.hasOpenRace) await new Promise<void>((resolve) => this.waiters.push(resolve));
    return await next();
  }

  /** Gives a step's value to its races, and returns whether the handler has reacted to their timer. */
  wasBeaten(race: RaceWatch, value: unknown): boolean {
    return this.mayHaveReacted && this.combined.has(race) && race.mayRaceTimer &&
      !race.tryToWin(value);
  }

  private get hasOpenRace(): boolean {
    for (const race of this.combined) {
      if (race.mayRaceTimer) return true;
      this.combined.delete(race);
    }
    return false;
  }

  private wakeCalls(): void {
    if (this.waiters.length === 0 || this.hasOpenRace) return;
    for (const resolve of this.waiters.splice(0)) resolve();
  }
}
