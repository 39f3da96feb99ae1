/**
 * This module rate-limits log lines for frequent events. At info severity, each kind of event is
 * logged at most once per second. The first event is logged at once. Later events are combined into
 * one line with their count and the fields of the last one. At debug severity, every event gets its
 * own line.
 */

import type { Clock } from "../time/clock.ts";
import type { LogFields, Logger } from "./logger.ts";
import type { Text } from "../text/sentence.ts";

/** The minimum time between two lines of one kind, in milliseconds. */
export const LINE_PERIOD_MS = 1_000;

/** The events of one kind since its last line was written. */
interface PendingEvents {
  count: number;
  newest: () => LogFields;
}

export class RateLimitedLog {
  private readonly kinds = new Map<string, PendingEvents>();

  constructor(private readonly logger: Logger, private readonly clock: Clock) {}

  /**
   * Logs `count` events. `fields` is called only when a line is written, at most one second later.
   * Events with the same message but a different `subject`, such as different peers, are counted
   * separately.
   */
  write(message: Text, fields: () => LogFields, subject = "", count = 1): void {
    if (this.logger.enabled("debug")) return this.logger.debug(message, withCount(fields(), count));
    if (!this.logger.enabled("info")) return;
    const key = `${message}\n${subject}`;
    const kind = this.kinds.get(key);
    if (kind !== undefined) {
      kind.count += count;
      kind.newest = fields;
      return;
    }
    this.flush(key, message, { count, newest: fields });
  }

  /**
   * Writes one line for the events since the last line. If there were none, it removes the kind.
   */
  private flush(key: string, message: Text, { count, newest }: PendingEvents): void {
    if (count === 0) return void this.kinds.delete(key);
    this.logger.info(message, withCount(newest(), count));
    const next: PendingEvents = { count: 0, newest };
    this.kinds.set(key, next);
    this.clock.after(LINE_PERIOD_MS, () => this.flush(key, message, next));
  }
}

function withCount(fields: LogFields, count: number): LogFields {
  return count === 1 ? fields : { ...fields, count };
}
