/**
 * PURE. This module runs background tasks that a periodic check starts. Each task has a subject,
 * which is any value that identifies what the task works on. At most one task runs per subject. A
 * failure is only logged, because the next check starts the task again.
 */

import { FailureLog } from "../logging/failure_log.ts";
import type { LogFields, Logger } from "../logging/logger.ts";

export class BackgroundTasks {
  private readonly running = new Set<unknown>();
  private readonly failures: FailureLog;

  /** `failureMessage` is the message that is logged when a task fails. */
  constructor(logger: Logger, failureMessage: string, severity: "debug" | "warn" = "debug") {
    this.failures = new FailureLog(logger, failureMessage, severity);
  }

  isBusy(subject?: unknown): boolean {
    return this.running.has(subject);
  }

  /** Starts `work`, unless a task for the same subject is still running. */
  start(work: () => Promise<unknown>, subject?: unknown, fields: LogFields = {}): void {
    if (this.isBusy(subject)) return;
    work().catch((thrown) => this.failures.add(thrown, fields))
      .finally(() => this.running.delete(subject));
    this.running.add(subject);
  }
}
