/**
 * Log lines of things that happen often. Each kind is written at info at most once a second: the
 * first event at once, those that follow as one line with their number and the last one's fields.
 * At debug every event is a line of its own.
 */

import type { Clock } from "./clock.ts";
import type { LogFields, Logger } from "./logger.ts";

/** Shortest time between two lines of one kind, in milliseconds. */
export const LINE_PERIOD_MS = 1_000;

/** What happened since the last line of a kind. */
interface Kind {
  count: number;
  newest: () => LogFields;
}

export class PacedLog {
  private readonly kinds = new Map<string, Kind>();

  constructor(private readonly logger: Logger, private readonly clock: Clock) {}

  /**
   * Notes events that came together. `fields` is called only when a line is written, at most a
   * second later. `subject` separates events of one message that must not hide each other, such as
   * peers.
   */
  write(message: string, fields: () => LogFields, subject = "", count = 1): void {
    if (this.logger.enabled("debug")) return this.logger.debug(message, counted(fields(), count));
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

  /** Writes the line of the events since the last one; a kind without any is forgotten. */
  private flush(key: string, message: string, { count, newest }: Kind): void {
    if (count === 0) return void this.kinds.delete(key);
    this.logger.info(message, counted(newest(), count));
    const next: Kind = { count: 0, newest };
    this.kinds.set(key, next);
    this.clock.after(LINE_PERIOD_MS, () => this.flush(key, message, next));
  }
}

function counted(fields: LogFields, count: number): LogFields {
  return count === 1 ? fields : { ...fields, count };
}
