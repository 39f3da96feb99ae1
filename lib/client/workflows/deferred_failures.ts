/**
 * This module remembers, in a cursor, the final failures that a handler has not received
 * yet, so that their steps do not run again. DESIGN.md in this folder gives the cursor's format.
 */

import { utf8Length } from "../../base/encoding/bytes.ts";
import { MAX_RESULT_BYTES } from "../../protocol/jobs/job_results.ts";
import type { StepFailure } from "./step_error.ts";

export const FAILURES_CURSOR = "trilog-failures";

/**
 * A `permanent` failure is that of a `PermanentError`, and an `exhausted` one has used up its
 * retries. A `settled` one outlasts the job's death, because a compensation may have covered it.
 */
export type Finality = "permanent" | "exhausted" | "settled";

export interface DeferredFailure extends StepFailure {
  readonly finality: Finality;
}

type Row = [step: string, name: string, message: string, mayHaveSucceeded: boolean, Finality];

/** Shortens the messages until the rows fit into a cursor, and then leaves out the last rows. */
function textOf(all: readonly Row[]): string {
  let rows = all;
  for (let length = Math.max(0, ...all.map(([, , message]) => message.length));;) {
    const text = JSON.stringify(
      rows.map((row) => row.with(2, row[2].slice(0, length).toWellFormed())),
    );
    if (utf8Length(text) <= MAX_RESULT_BYTES) return text;
    if (length > 0) length = Math.floor(length / 2);
    else rows = rows.slice(0, Math.floor(rows.length * 0.9));
  }
}

export class DeferredFailures {
  private readonly byStep = new Map<string, DeferredFailure>();
  private isChanged = false;

  /** `cursor` is the stored value, and `write` replaces a cursor with a JSON text. */
  constructor(
    cursor: unknown,
    private readonly write: (cursor: string, text: string) => Promise<unknown>,
  ) {
    const rows = Array.isArray(cursor) ? cursor as Row[] : [];
    for (const [step, name, message, mayHaveSucceeded, finality] of rows) {
      this.byStep.set(step, { name, message, mayHaveSucceeded, finality });
    }
  }

  get(step: string): DeferredFailure | undefined {
    return this.byStep.get(step);
  }

  isSettled(step: string): boolean {
    return this.get(step)?.finality === "settled";
  }

  add(step: string, failure: DeferredFailure): void {
    if (this.isSettled(step) || this.get(step)?.finality === failure.finality) return;
    this.byStep.set(step, failure);
    this.isChanged = true;
  }

  /** The job's record takes precedence, so the cursor loses the entry only with its next change. */
  noteStored(step: string): void {
    this.byStep.delete(step);
  }

  /** Is called when the job dies, so that its retry runs those steps again. */
  dropUnsettled(): void {
    for (const step of this.byStep.keys()) {
      if (!this.isSettled(step)) this.isChanged = this.byStep.delete(step);
    }
  }

  /** Returns null if the cursor is up to date. */
  save(): Promise<unknown> | null {
    if (!this.isChanged) return null;
    this.isChanged = false;
    const rows = Array.from(
      this.byStep,
      ([step, one]): Row => [step, one.name, one.message, one.mayHaveSucceeded, one.finality],
    );
    return this.write(FAILURES_CURSOR, textOf(rows));
  }
}
