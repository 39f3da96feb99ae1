/**
 * This module collects unhandled promise rejections. In production, such a rejection ends the
 * process. In a simulation, it fails the run, unless the process was already dead.
 */

import { systemClock } from "../../base/time/system_clock.ts";
import { DeadProcess } from "./disk/process_disk.ts";

export class Rejections {
  private readonly reasons: unknown[] = [];
  private readonly listener = (event: PromiseRejectionEvent) => {
    event.preventDefault();
    if (!isOfDeadProcess(event.reason)) this.reasons.push(event.reason);
  };

  /** Starts listening for unhandled rejections. */
  constructor() {
    globalThis.addEventListener("unhandledrejection", this.listener);
  }

  /**
   * Stops listening, and returns the reason of the first rejection, or undefined if there was none.
   * It first waits for one event-loop turn, because a run takes a single turn and the runtime
   * reports rejections at the end of a turn.
   */
  async end(): Promise<unknown> {
    await new Promise<void>((resolve) => systemClock.nextTurn(resolve));
    globalThis.removeEventListener("unhandledrejection", this.listener);
    return this.reasons[0];
  }
}

/** Returns whether an error was caused by the code of a killed process. */
function isOfDeadProcess(reason: unknown): boolean {
  if (reason instanceof DeadProcess) return true;
  return reason instanceof Error && reason.cause !== undefined && isOfDeadProcess(reason.cause);
}
