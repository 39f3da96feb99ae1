/**
 * PURE. A leader grants one turn for a blocking snapshot at a time, and only while all other voters
 * respond. Its queue is not replicated. A new leader does not know the member whose turn it is, but that
 * member does not respond either.
 */

/** The answer `queued` promises a turn soon, whereas `unhealthy` may last as long as an outage. */
export type TurnAnswer = "granted" | "queued" | "unhealthy";

/** What the leader knows about its group at the time of a request. */
export interface GroupHealth {
  readonly leader: string;
  /** Returns whether all voters other than `member` respond, and have the log up to `index`. */
  othersHave(member: string, index: number): boolean;
}

/** A turn ends after this time even without a release, because its member may have crashed. */
export const MAX_TURN_MS = 60_000;
/** A member that has not repeated its request for this long loses its place. */
const PLACE_MS = 2_000;
/** The leader goes last, so it gives its followers this long to reach the same entry and to ask. */
const LEADER_DELAY_MS = 500;

interface Turn {
  readonly member: string;
  readonly endMs: number;
  /** Whether its member stops after the snapshot. */
  readonly isLast: boolean;
}

export class TurnQueue {
  private turn: Turn | null = null;
  private readonly waiting = new Map<string, { readonly dueMs: number; askedMs: number }>();
  /** The commit index at the end of the last turn, which its member must reach before the next one. */
  private catchUpIndex = 0;

  /** With `isLast`, the member is stopping, and goes before those that are not. */
  ask(member: string, nowMs: number, health: GroupHealth, isLast = false): TurnAnswer {
    if (this.turn !== null && nowMs >= this.turn.endMs) this.turn = null;
    // The first answer may have been lost.
    if (this.turn?.member === member) {
      if (isLast !== this.turn.isLast) this.turn = { member, endMs: nowMs + MAX_TURN_MS, isLast };
      return "granted";
    }
    // A member that stops does not return after its turn, so waiting for it would gain nothing.
    if (isLast && this.turn?.isLast) return "granted";
    for (const [other, { askedMs }] of this.waiting) {
      if (nowMs - askedMs > PLACE_MS) this.waiting.delete(other);
    }
    const dueMs = isLast ? -Infinity : this.waiting.get(member)?.dueMs ??
      nowMs + (member === health.leader ? LEADER_DELAY_MS : 0);
    this.waiting.set(member, { dueMs, askedMs: nowMs });
    if (this.turn !== null) return "queued";
    if (!health.othersHave(member, this.catchUpIndex)) return "unhealthy";
    const isFirst = [...this.waiting.values()].every((other) => other.dueMs >= dueMs);
    if (!isFirst || nowMs < dueMs) return "queued";
    this.waiting.delete(member);
    this.turn = { member, endMs: nowMs + MAX_TURN_MS, isLast };
    return "granted";
  }

  release(member: string, commitIndex: number): void {
    if (this.turn?.member !== member) return;
    this.turn = null;
    this.catchUpIndex = commitIndex;
  }

  /** Ends the turn of a stopping member at `endMs`, by when it no longer counts as responding. */
  releaseLast(member: string, endMs: number): void {
    if (this.turn?.member === member) this.turn = { member, endMs, isLast: true };
  }
}
