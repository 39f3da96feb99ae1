/**
 * This module turns the values that a handler logs into lines, and drops the lines that a handler
 * with steps repeats while it is replayed.
 */

import { inspect } from "node:util";
import type { Clock } from "../../../base/clock.ts";
import {
  linesOfText,
  LOG_HEAD_BYTES,
  type LogLine,
  MAX_LINE_BYTES,
  sizeOfLine,
} from "../../protocol/job_logs.ts";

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
  /** The lines since the last replayed step. They are repetitions if another such step follows. */
  private held: LogLine[] = [];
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
        this.held.push(line);
        if ((this.heldBytes += sizeOfLine(line)) > LOG_HEAD_BYTES) this.endReplay();
      }
    }
  }

  beginReplay(steps: number): void {
    this.stepsToReplay = steps;
  }

  /** Records that the handler has passed a step that an earlier run had reached. */
  recordReplayedStep(): void {
    if (this.stepsToReplay === 0) return;
    this.stepsToReplay -= 1;
    this.held = [];
    this.heldBytes = 0;
  }

  /** Is called when the handler does something new, even if it has skipped a stored step. */
  endReplay(): void {
    this.stepsToReplay = 0;
    for (const line of this.held.splice(0)) this.write(line);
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
