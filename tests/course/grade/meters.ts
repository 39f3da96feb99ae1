/** This module measures players so that no test depends on the speed or the load of the machine. */

import { systemClock } from "../../../lib/base/time/system_clock.ts";
import { type Meter, SYSTEM_METER } from "../../../lib/course/grade/player_process.ts";

const SLOWDOWN = 100;
const POLL_MS = 100;

/** Counts real processor time, but waits much longer before it takes a player for starved. */
export const PATIENT_METER: Meter = {
  ...SYSTEM_METER,
  clock: { ...systemClock, monotonicMs: () => systemClock.monotonicMs() / SLOWDOWN },
};

/** A player reaches the limit of its run as soon as `hasArrived` returns true, and never earlier. */
export function meterThatWaitsFor(hasArrived: () => boolean): Meter {
  let processorMs = 0;
  return {
    clock: {
      ...systemClock,
      monotonicMs: () => 0,
      after: (_, run) => systemClock.after(POLL_MS, run),
    },
    usageOf: () => {
      if (hasArrived()) processorMs += 1_000;
      return Promise.resolve({ processorMs, isBlocked: false });
    },
  };
}
