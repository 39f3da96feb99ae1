/**
 * This module rolls the segments of one replica by age, at the pace that the process allows. An
 * idle log is rolled in the background, so that its next write does not have to wait for a roll. A
 * busy log keeps writing to its old segment until it is its turn.
 */

import type { Clock } from "../../../base/time/clock.ts";
import type { LogMs } from "../../../base/time/time_kinds.ts";
import { isCorrupt } from "../../storage/recovery/corrupt_file.ts";
import { isDiskFull } from "../../storage/disks/disk.ts";
import type { LogSegments, RollPacing } from "../../storage/store.ts";
import type { MaintenancePacer } from "./maintenance_pacer.ts";

export interface AgeRollOptions {
  readonly store: LogSegments;
  readonly pacer: MaintenancePacer;
  readonly clock: Clock;
  /** Returns an estimate of the timestamp that a new entry would get. */
  readonly logTimeMs: () => LogMs;
  readonly onFailed: (error: unknown) => void;
}

export class AgeRolls implements RollPacing {
  /**
   * The monotonic time of the last roll in the background. It limits the rolls of a follower whose clock
   * is ahead of its leader's, to which every segment looks old.
   */
  private rolledAtMs = -Infinity;

  constructor(private readonly options: AgeRollOptions) {
    options.store.paceRolls(this);
  }

  onRollDue(roll: () => void, mayWait: boolean): void {
    const { pacer } = this.options;
    if (!mayWait) pacer.run(roll);
    else if (!pacer.tryRun(roll)) return pacer.enqueue(this.rollInBackground);
    pacer.cancel(this.rollInBackground);
  }

  /** Schedules a roll if the active segment is too old for a new entry. Call it regularly. */
  check(): void {
    const { store, pacer, clock, logTimeMs } = this.options;
    const { rollAfterMs } = store.segmentLimits;
    if (rollAfterMs === 0 || clock.monotonicMs() - this.rolledAtMs < rollAfterMs) return;
    this.guard(() => {
      if (store.isTooOldFor(logTimeMs())) pacer.enqueue(this.rollInBackground);
    });
  }

  close(): void {
    this.options.pacer.cancel(this.rollInBackground);
  }

  private readonly rollInBackground = (): void => {
    const { store, clock, logTimeMs } = this.options;
    this.guard(() => {
      if (!store.isTooOldFor(logTimeMs())) return;
      store.roll();
      this.rolledAtMs = clock.monotonicMs();
    });
  };

  /** The next check tries again if the disk is full or the segment's first entry is corrupt. */
  private guard(operation: () => void): void {
    try {
      operation();
    } catch (thrown) {
      if (!isDiskFull(thrown) && !isCorrupt(thrown)) this.options.onFailed(thrown);
    }
  }
}
