/**
 * A service manager signals every process of a worker, so a job can fail only because its worker is
 * being stopped. Such a failure costs no attempt.
 */

import { unlessAborted } from "../../base/async/abort.ts";
import type { Clock } from "../../base/time/clock.ts";
import { exitStatus } from "../../terminal/program.ts";

/** The exit statuses that SIGINT and SIGTERM cause, in a command and in this process. */
const STOP_STATUSES: readonly unknown[] = [exitStatus.interrupted, exitStatus.terminated];
/** A job may fail before this process has handled its own signal, so a failure waits this long. */
const SIGNAL_DELAY_MS = 100;
/** A command that one of those signals has ended waits longer, because the stop is then likely. */
const LIKELY_SIGNAL_DELAY_MS = 1_000;

export class StopSignal {
  /** The reason of `signal` is the exit status of the signal that this process has received. */
  constructor(private readonly clock: Clock, private readonly signal: AbortSignal) {}

  /** Returns whether a failure coincides with SIGINT or SIGTERM. `status` is that of its command. */
  async excusesFailure(status?: number): Promise<boolean> {
    const delayMs = STOP_STATUSES.includes(status) ? LIKELY_SIGNAL_DELAY_MS : SIGNAL_DELAY_MS;
    const { promise, resolve } = Promise.withResolvers<void>();
    const timer = this.clock.after(delayMs, resolve);
    await unlessAborted(promise, this.signal);
    timer.cancel();
    return STOP_STATUSES.includes(this.signal.reason);
  }
}
