/**
 * This module keeps the wall clocks of the servers at the true time, as NTP does, except for the
 * errors that faults have set. The clocks of clients show the true time, apart from its jumps.
 */

import { WALL_START_MS } from "../clock.ts";
import type { Deployment } from "../deployment/deployment.ts";
import type { Machine } from "../deployment/machine.ts";

export class Clocks {
  /**
   * Whether a fault has made a server's clock wrong at any time. Correcting the clock does not end
   * its effects, because stored timestamps keep the error and the time in a log never goes back.
   */
  hasBeenWrong = false;
  private readonly errorsMs = new Map<Machine, number>();

  /** The times at which the true date has jumped, as it does for machines that were suspended. */
  private readonly jumps: { readonly atMs: number; readonly byMs: number }[] = [];

  constructor(private readonly deployment: Deployment) {
    this.synchronize();
  }

  /** Returns the true date at a time of the scheduler. */
  dateAt(atMs: number): number {
    const jumpedMs = this.jumps.reduce((sum, jump) => jump.atMs <= atMs ? sum + jump.byMs : sum, 0);
    return WALL_START_MS + Math.floor(atMs) + jumpedMs;
  }

  /** Moves the true date and all servers' wall clocks forward, but no monotonic clock. */
  jump(byMs: number): void {
    this.jumps.push({ atMs: this.deployment.scheduler.nowMs, byMs });
    for (const machine of this.deployment.machines) machine.jumpClock(byMs);
  }

  /** The machines whose clocks a fault has made wrong. */
  get wrong(): Machine[] {
    return [...this.errorsMs.keys()];
  }

  /** Sets a machine's clock to the true time plus an error. */
  setError(machine: Machine, errorMs: number): void {
    this.hasBeenWrong ||= errorMs !== 0;
    if (errorMs === 0) this.errorsMs.delete(machine);
    else this.errorsMs.set(machine, errorMs);
    this.adjust(machine);
  }

  /** Removes the drift of all clocks. */
  synchronize(): void {
    for (const machine of this.deployment.machines) this.adjust(machine);
  }

  private adjust(machine: Machine): void {
    const targetMs = this.dateAt(machine.process.nowMs) + (this.errorsMs.get(machine) ?? 0);
    const stepMs = targetMs - machine.clock.wallMs();
    if (stepMs !== 0) machine.jumpClock(stepMs);
  }
}
