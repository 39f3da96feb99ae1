/**
 * Ctrl-C and systemd also signal the programs that a job has started. An error need not show that
 * cause, so a worker forgives every ordinary failure while it stops after such a signal.
 */

import { type Clock, sleep } from "../../base/time/clock.ts";
import { PermanentError } from "./job_errors.ts";

/** A program's exit may be noticed this long before the worker's own signal. */
const SIGNAL_DELAY_MS = 100;

export class StopFailures {
  /** Whether the process has received SIGINT or SIGTERM since the worker started. */
  isSignalled = false;

  constructor(private readonly clock: Clock, private readonly stopping: AbortSignal) {}

  /** A stop without a signal does not count, or a job that stops its worker would never die. */
  forgives(error: unknown): boolean {
    if (!this.stopping.aborted || error instanceof PermanentError) return false;
    const signal = signalOf(error);
    return this.isSignalled || signal === "SIGINT" || signal === "SIGTERM";
  }

  /**
   * Returns the time to wait before {@link forgives} is asked, or null. Only the errors of programs
   * wait, because the delay would limit each slot to ten failures a second.
   */
  signalDelay(error: unknown): Promise<void> | null {
    const signal = signalOf(error);
    const isOfProgram = signal === null || typeof signal === "string";
    return isOfProgram && !this.forgives(error) ? sleep(this.clock, SIGNAL_DELAY_MS) : null;
  }
}

/** An error of `node:child_process` names the signal that has ended its program, or has null. */
function signalOf(error: unknown): unknown {
  return (error as { signal?: unknown } | null | undefined)?.signal;
}
