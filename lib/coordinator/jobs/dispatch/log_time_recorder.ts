/**
 * This module keeps the time of a coordinator's log moving while the log is ahead of the cluster
 * time. A new leader of such a log continues from its last timestamp. Without regular entries, a
 * restart would therefore delay every waiting job by as long as the log had been idle.
 */

import { MAX_STEP_MS } from "../../../consensus/multiraft/time/log_clock.ts";
import type { CoordinatorLeadership } from "../../leadership.ts";

const INTERVAL_MS = 5_000;

export class LogTimeRecorder {
  private checkedAtMs = -Infinity;

  constructor(
    private readonly options: Pick<
      CoordinatorLeadership,
      "clock" | "machine" | "logTimeMs" | "time"
    >,
    private readonly writeEmptyEntry: () => Promise<void>,
  ) {}

  /** Call it at least once a second. */
  check(): void {
    const { clock, machine, logTimeMs, time } = this.options;
    if (clock.monotonicMs() - this.checkedAtMs < INTERVAL_MS) return;
    this.checkedAtMs = clock.monotonicMs();
    if (time.leadOf(logTimeMs()) <= MAX_STEP_MS) return;
    const hasWaitingJobs = machine.list().some(({ sharePartitions }) =>
      sharePartitions.values().some(({ table }) => table.earliestMs() < Infinity)
    );
    if (hasWaitingJobs) void this.writeEmptyEntry();
  }
}
