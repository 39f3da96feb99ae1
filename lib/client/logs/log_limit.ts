/** PURE. This module keeps the beginning and the end of what one attempt logs. */

import { counted } from "../../base/text/units.ts";
import {
  LOG_HEAD_BYTES,
  LOG_TAIL_BYTES,
  type LogLine,
  sizeOfLine,
} from "../../protocol/jobs/job_logs.ts";

const HEAD_FULL_NOTICE = "[This attempt has logged 48 KiB. Its last 16 KiB follow when it ends.]";

export class LogLimit {
  private headBytes = 0;
  private isHeadFull = false;
  private tail: LogLine[] = [];
  private tailBytes = 0;
  private omittedCount = 0;
  private hasEnded = false;

  /** `announcesTail` is false if the tail follows at once, so that no reader waits for it. */
  constructor(
    private readonly write: (line: LogLine) => void,
    private readonly announcesTail: boolean = true,
  ) {}

  add(line: LogLine): void {
    const bytes = sizeOfLine(line);
    if (!this.isHeadFull && (this.headBytes += bytes) <= LOG_HEAD_BYTES) return this.write(line);
    if (!this.isHeadFull && !this.hasEnded && this.announcesTail) {
      this.write({ ...line, text: HEAD_FULL_NOTICE });
    }
    this.isHeadFull = true;
    this.tailBytes += bytes;
    if (this.hasEnded) {
      if (this.tailBytes <= LOG_TAIL_BYTES) this.write(line);
      return;
    }
    this.tail.push(line);
    while (this.tailBytes > LOG_TAIL_BYTES) {
      this.tailBytes -= sizeOfLine(this.tail.shift()!);
      this.omittedCount += 1;
    }
  }

  /** Writes the tail. Later lines, such as those of `onError`, are written while they fit. */
  end(): void {
    if (this.hasEnded) return;
    this.hasEnded = true;
    if (this.omittedCount > 0) {
      this.write({ ...this.tail[0], text: `[${counted(this.omittedCount, "line")} omitted.]` });
    }
    for (const line of this.tail.splice(0)) this.write(line);
  }
}
