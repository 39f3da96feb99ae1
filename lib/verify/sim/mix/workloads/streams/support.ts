/** This module has what the workloads of streams share: restarts of programs, and limits. */

import type { Draft } from "../../draft.ts";
import type { Loss } from "../../history.ts";
import type { Program } from "../../programs.ts";
import type { MixWorld } from "../../world.ts";

const CHECK_EVERY_MS = 500;
const MIN_PRODUCERS_BYTES = 24 * 1024;

/** Restarts programs after each matching loss has ended, as their operator would. */
export async function restartAfterLosses(
  world: MixWorld,
  programs: readonly Program[],
  matches: (loss: Loss) => boolean,
): Promise<never> {
  const handled = new Set<Loss>();
  const isNew = (loss: Loss) =>
    !handled.has(loss) && loss.cause.effectUntilMs < world.nowMs && matches(loss);
  for (;; await world.sleep(CHECK_EVERY_MS)) {
    const loss = world.history.lossSince(0, isNew);
    if (loss === null) continue;
    handled.add(loss);
    for (const program of programs) program.kill(0);
  }
}

/** A partition whose table of producers is full rightly refuses new ones for ten minutes. */
export function leaveRoomForProducers(draft: Draft): void {
  draft.raiseLimit("partitionProducersBytes", MIN_PRODUCERS_BYTES);
}

/** Returns the time for which all machines have slept in sleeps that overlap two times. */
export function sleptBetween({ history }: MixWorld, fromMs: number, toMs: number): number {
  return history.periodsBetween(["sleep"], fromMs, toMs)
    .reduce((sum, sleep) => sum + sleep.toMs - sleep.fromMs, 0);
}
