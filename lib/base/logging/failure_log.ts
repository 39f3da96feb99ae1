/**
 * PURE. This module logs the failures of periodic work. Most of them pass by themselves. Corruption
 * does not, so it is logged as an error, but not again at each attempt.
 */

import { toTrilogError } from "../errors.ts";
import type { LogFields, Logger } from "./logger.ts";

/** The number of remembered reasons after which they may be logged again. */
const MAX_REASONS = 1_000;

export class FailureLog {
  private readonly reported = new Set<string>();

  /** `severity` is the level of the failures that may pass. */
  constructor(
    private readonly logger: Logger,
    private readonly message: string,
    private readonly severity: "debug" | "warn" = "debug",
  ) {}

  add(thrown: unknown, fields: LogFields): void {
    const { code, message: reason } = toTrilogError(thrown);
    const isNewCorruption = code === "corrupt" && !this.reported.has(reason);
    if (this.reported.size >= MAX_REASONS) this.reported.clear();
    if (isNewCorruption) this.reported.add(reason);
    this.logger[isNewCorruption ? "error" : this.severity](this.message, { ...fields, reason });
  }
}
