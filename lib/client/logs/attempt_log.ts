/**
 * This module turns the values that a handler logs into lines, and drops the lines that a handler
 * with steps repeats while it is replayed.
 */

import { inspect } from "node:util";
import type { Clock } from "../../base/time/clock.ts";
import {
  linesOfText,
  LOG_HEAD_BYTES,
  type LogLine,
  MAX_LINE_BYTES,
  sizeOfLine,
} from "../../protocol/jobs/job_logs.ts";

/** Receives the lines of one attempt. */
export interface LogOutput {
  add(line: LogLine): void;
  end(): void;
}

const INSPECTION = {
  depth: 4,
  breakLength: Infinity,
  compact: true,
  maxStringLength: MAX_LINE_BYTES,
};

export class AttemptLog {
  private output: LogOutput | null = null;
  /** The number of steps and waits that earlier runs have reached, and this one has not. */
  private stepsToReplay = 0;
  /** Whether the next wait that passes at once is the one from which the job has woken. */
  private expectsOpenWait = false;
  /** Whether a stored cursor may have led the handler to code that no earlier run has reached. */
  private isAfterCursor = false;
  /** The lines since the last call of a stored step. Another such call shows them to be repetitions. */
  private held: { readonly line: LogLine; readonly mayBeNew: boolean }[] = [];
  private heldBytes = 0;
  private lastMs = 0;
  private hasEnded = false;

  /** `open` is called for the first line. */
  constructor(
    private readonly clock: Pick<Clock, "wallMs">,
    private readonly open: () => LogOutput,
  ) {}

  /** Never throws. */
  add(values: readonly unknown[], attempt: number): void {
    // Readers sort lines by time, so a clock that is set back must not reorder them.
    const atMs = this.lastMs = Math.max(this.lastMs, Math.floor(this.clock.wallMs()));
    for (const text of linesOfText(values.map(textOfValue).join(" "))) {
      const line = { atMs, attempt, text };
      if (this.stepsToReplay === 0) this.write(line);
      else {
        this.held.push({ line, mayBeNew: this.isAfterCursor });
        if ((this.heldBytes += sizeOfLine(line)) > LOG_HEAD_BYTES) this.endReplay();
      }
    }
  }

  beginReplay(steps: number, isInWait: boolean): void {
    this.stepsToReplay = steps + (isInWait ? 1 : 0);
    this.expectsOpenWait = isInWait;
  }

  /** Records that the handler has called a step that an earlier run has stored. */
  recordStoredCall(): void {
    if (this.stepsToReplay === 0) return;
    this.stepsToReplay -= 1;
    for (const { line, mayBeNew } of this.held.splice(0)) if (mayBeNew) this.write(line);
    this.heldBytes = 0;
  }

  recordStoredResult(): void {
    this.isAfterCursor = false;
  }

  /** A loop that continues at its cursor may skip the open wait, and begin another. */
  recordStoredCursor(): void {
    this.isAfterCursor = true;
    this.expectsOpenWait = false;
  }

  /** No earlier run has passed this wait, so a step that is left to replay has been removed. */
  recordPassedWait(): void {
    if (this.expectsOpenWait) this.recordStoredCall();
    this.endReplay();
  }

  /** Is called when the handler does something new, even if it has skipped a stored step. */
  endReplay(): void {
    this.stepsToReplay = 0;
    for (const { line } of this.held.splice(0)) this.write(line);
  }

  end(): void {
    this.endReplay();
    this.hasEnded = true;
    this.output?.end();
  }

  private write(line: LogLine): void {
    if (this.output === null) {
      this.output = this.open();
      if (this.hasEnded) this.output.end();
    }
    this.output.add(line);
  }
}

function textOfValue(value: unknown): string {
  try {
    return typeof value === "string" ? value : inspect(value, INSPECTION);
  } catch {
    return "[a value that cannot be converted to text]";
  }
}
