/**
 * A stored failure has no field for the `code` of its error, so a cursor holds the codes as a list of
 * `[step, code]`. It is saved before the failure, and works at every feature level.
 */

import type { StepFailure } from "./step_error.ts";

export const CODES_CURSOR = "trilog-codes";
/** The codes of all steps of a job fit into the cursor with this length. */
const MAX_CODE_LENGTH = 64;

type Code = StepFailure["code"];

/** Returns the `code` of a thrown value if it is a number or a short string. */
export function codeOf(thrown: unknown): Code {
  const { code } = (thrown ?? {}) as { code?: unknown };
  if (typeof code === "number") return Number.isFinite(code) ? code : undefined;
  const isText = typeof code === "string" && code.length <= MAX_CODE_LENGTH && code.isWellFormed();
  return isText ? code : undefined;
}

export class FailureCodes {
  /** It is null without codes, because every run builds this object. */
  private byStep: Map<string, Code> | null;
  private isChanged = false;

  /** `cursor` is the stored value, and `write` replaces a cursor with a JSON text. */
  constructor(
    cursor: unknown,
    private readonly write: (cursor: string, text: string) => Promise<unknown>,
  ) {
    this.byStep = Array.isArray(cursor) ? new Map(cursor) : null;
  }

  get(step: string): Code {
    return this.byStep?.get(step);
  }

  set(step: string, code: Code): void {
    if (this.get(step) === code) return;
    if (code === undefined) this.byStep!.delete(step);
    else (this.byStep ??= new Map()).set(step, code);
    this.isChanged = true;
  }

  /** Returns null if the cursor is up to date. */
  save(): Promise<unknown> | null {
    if (!this.isChanged) return null;
    this.isChanged = false;
    return this.write(CODES_CURSOR, JSON.stringify([...this.byStep!]));
  }
}
