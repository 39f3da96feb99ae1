/**
 * The messages that a handler sends outside its steps leave before its next wait. A cursor lists those
 * waits, so that a replay drops the same messages. "When messages leave" in DESIGN.md has the reasons.
 */

import type { Scope } from "./message_scopes.ts";

export class SentMessages {
  private readonly waits: Set<string>;
  /** The waits that an earlier run has listed, and that this one has yet to reach. */
  private readonly ahead: Set<string>;

  /** `listed` is the stored value of the cursor. */
  constructor(private readonly attempt: Scope, listed: unknown) {
    this.waits = new Set(Array.isArray(listed) ? listed : []);
    this.ahead = new Set(this.waits);
  }

  /** Is called at the point of a replay at which an earlier run began the wait, or read the cursor. */
  reach(wait: string): void {
    this.waive(wait);
    this.ahead.delete(wait);
  }

  /** A waiver stands in the place of a removed wait, but the handler may call that after all. */
  waive(wait: string): void {
    if (this.ahead.has(wait)) this.attempt.drop();
  }

  /** Returns the new JSON text of the cursor. */
  add(wait: string): string {
    // A cursor that the handler has read outside steps may make a replay skip this wait.
    for (const cursor of this.attempt.reads?.keys() ?? []) this.waits.add(cursor);
    return JSON.stringify([...this.waits.add(wait)]);
  }
}
