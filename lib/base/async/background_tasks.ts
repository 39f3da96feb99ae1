/**
 * PURE. This module runs background tasks that a periodic check starts. Each task has a subject,
 * which is any value that identifies what the task works on. At most one task runs per subject. A
 * failure is only logged, because the next check starts the task again.
 */

import { logFailure } from "../logging/failure_log.ts";
import type { LogFields, Logger } from "../logging/logger.ts";

export class BackgroundTasks {
  private readonly running = new Set<unknown>();

  /** `failureMessage` is the message that is logged when a task fails. */
  constructor(
    private readonly logger: Logger,
    private readonly failureMessage: string,
    private readonly severity: "debug" | "warn" = "debug",
  ) {}

  isBusy(subject?: unknown): boolean {
    return this.running.has(subject);
  }

  /** Starts `work`, unless a task for the same subject is still running. */
  start(work: () => Promise<unknown>, subject?: unknown, fields: LogFields = {}): void {
    if (this.isBusy(subject)) return;
    work().catch(logFailure(this.logger, this.failureMessage, fields, this.severity))
      .finally(() => this.running.delete(subject));
    this.running.add(subject);
  }
}
