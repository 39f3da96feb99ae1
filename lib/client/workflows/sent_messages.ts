/**
 * The messages that a handler sends outside its steps leave before its next wait. A cursor lists those
 * waits, so that a replay drops the same messages. "When messages leave" in DESIGN.md has the reasons.
 */

import { SENT_CURSOR } from "../../protocol/jobs/library_entries.ts";
import type { RunState } from "./run_state.ts";

export class SentMessages {
  private readonly waits: Set<string>;
  /** The waits that an earlier run has listed, and that this one has yet to reach. */
  private readonly ahead: Set<string>;

  constructor(private readonly state: RunState) {
    const listed = state.names.valueOfCursor(SENT_CURSOR);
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
    if (this.ahead.has(wait)) this.state.scopes.attempt.drop();
  }

  /** Sends the pending messages of an idle run. Returns null if there is nothing to store. */
  storeBefore(wait: string): Promise<unknown> | null {
    const { state, state: { scopes: { attempt } } } = this;
    this.reach(wait);
    if (!attempt.hasSent || !state.host.guardsLibraryEntries) return null;
    const list = attempt.take(0);
    attempt.drop();
    // A cursor that the handler has read outside steps may make a replay skip this wait.
    for (const cursor of attempt.reads?.keys() ?? []) this.waits.add(cursor);
    const save = state.saveOf(SENT_CURSOR, JSON.stringify([...this.waits.add(wait)]));
    return state.start(wait, { race: null }, async () => {
      try {
        await state.store({ ...save, sendsWithSave: list.messages.length > 0 }, list);
      } catch (thrown) {
        // A call for children may be repeated in this run.
        attempt.addAll(list);
        throw thrown;
      }
    });
  }
}
