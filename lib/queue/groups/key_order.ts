/**
 * PURE. Which jobs of a partition must wait for an earlier one of the same key. The first open job
 * of a key has its turn until it is finished or dead; the others have theirs in the order of offsets.
 */

import { hexOf } from "../../base/bytes.ts";

interface Turn {
  offset: number;
  readonly waiting: number[];
}

export class KeyOrder {
  private readonly turns = new Map<string, Turn>();
  private readonly keys = new Map<number, string>();

  /** How many jobs wait for another one. */
  waiting = 0;

  /** Whether a job has its turn; if not, it waits for it. Jobs without a key wait for none. */
  enter(offset: number, key: Uint8Array | null): boolean {
    if (key === null) return true;
    const name = hexOf(key);
    const turn = this.turns.get(name);
    if (turn === undefined) this.turns.set(name, { offset, waiting: [] });
    const isFirst = turn === undefined || turn.offset === offset;
    if (!isFirst && !this.keys.has(offset)) {
      turn.waiting.push(offset);
      this.waiting += 1;
    }
    this.keys.set(offset, name);
    return isFirst;
  }

  /**
   * Registers a job that a worker is running. It holds its key even against an earlier job, such as one
   * that was revived while it ran.
   */
  enterRunning(offset: number, key: Uint8Array | null): void {
    if (this.enter(offset, key)) return;
    const turn = this.turns.get(this.keys.get(offset)!)!;
    turn.waiting.splice(turn.waiting.indexOf(offset), 1);
    turn.waiting.unshift(turn.offset);
    turn.offset = offset;
  }

  /** Jobs are finished or dead. Gives the offsets of those whose turn comes. */
  leave(from: number, to: number): number[] {
    const offsets = to - from < this.keys.size
      ? Array.from({ length: to - from }, (_, at) => from + at)
      : [...this.keys.keys()].filter((offset) => offset >= from && offset < to);
    return offsets.map((offset) => this.leaveOne(offset)).filter((next) => next !== null);
  }

  private leaveOne(offset: number): number | null {
    const name = this.keys.get(offset);
    const turn = this.turns.get(name ?? "");
    if (name === undefined || turn === undefined) return null;
    this.keys.delete(offset);
    if (turn.offset !== offset) {
      turn.waiting.splice(turn.waiting.indexOf(offset), 1);
      this.waiting -= 1;
      return null;
    }
    const next = turn.waiting.shift();
    if (next === undefined) {
      this.turns.delete(name);
      return null;
    }
    this.waiting -= 1;
    turn.offset = next;
    return next;
  }
}
