/**
 * Ctrl-C and systemd also signal the programs that a job has started. An error need not show that
 * cause, so a worker forgives every ordinary failure while it stops after such a signal.
 */

import { type Clock, sleep } from "../../base/time/clock.ts";
import { PermanentError } from "./job_errors.ts";

/** A program's exit may be noticed this long before the worker's own signal. */
const SIGNAL_DELAY_MS = 100;
/** Any other failure waits this long, which is several times the usual delay in Deno. */
const BRIEF_DELAY_MS = 10;

export class StopFailures {
  /** Whether the process has received SIGINT or SIGTERM since the worker started. */
  isSignalled = false;
  private briefDelay: Promise<void> | null = null;
  private briefDelayAtMs = -Infinity;

  constructor(private readonly clock: Clock, private readonly stopping: AbortSignal) {}

  /** A stop without a signal does not count, or a job that stops its worker would never die. */
  forgives(error: unknown): boolean {
    if (!this.stopping.aborted || error instanceof PermanentError) return false;
    const signal = signalOf(error);
    return this.isSignalled || signal === "SIGINT" || signal === "SIGTERM";
  }

  /**
   * Returns the time to wait for a signal before {@link forgives} is asked, or null. A series of
   * failures waits for a tenth of its time, unless their errors are those of programs.
   */
  signalDelay(error: unknown): Promise<void> | null {
    if (error instanceof PermanentError || this.forgives(error)) return null;
    const { clock } = this;
    const signal = signalOf(error);
    if (signal === null || typeof signal === "string") return sleep(clock, SIGNAL_DELAY_MS);
    if (clock.monotonicMs() - this.briefDelayAtMs >= 10 * BRIEF_DELAY_MS) {
      this.briefDelayAtMs = clock.monotonicMs();
      this.briefDelay = sleep(clock, BRIEF_DELAY_MS);
    }
    return this.briefDelay;
  }
}

/** An error of `node:child_process` names the signal that has ended its program, or has null. */
function signalOf(error: unknown): unknown {
  return (error as { signal?: unknown } | null | undefined)?.signal;
}
