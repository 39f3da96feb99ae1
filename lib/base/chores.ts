/**
 * PURE. Work in the background that a regular look begins, one piece at a time for each subject. A
 * failure is only logged: the work is due again at the next look.
 */

import { toTrilogError } from "./errors.ts";
import type { LogFields, Logger } from "./logger.ts";

export class Chores {
  private readonly underWay = new Set<unknown>();

  /** `failure`: the words for the log. */
  constructor(
    private readonly logger: Logger,
    private readonly failure: string,
    private readonly level: "debug" | "warn" = "debug",
  ) {}

  isBusy(subject?: unknown): boolean {
    return this.underWay.has(subject);
  }

  /** Does nothing while work on the subject is under way. */
  begin(work: () => Promise<unknown>, subject?: unknown, fields: LogFields = {}): void {
    if (this.isBusy(subject)) return;
    work().catch((thrown) => {
      this.logger[this.level](this.failure, { ...fields, reason: toTrilogError(thrown).message });
    }).finally(() => this.underWay.delete(subject));
    this.underWay.add(subject);
  }
}
