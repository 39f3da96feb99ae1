/**
 * PURE. The answers to recent requests, for those that are repeated, in the order of the log.
 *
 * A request is forgotten after `limits.requestMemoryMs`, by the stamps of the log. Where there are
 * too many, those older than `limits.requestLeastMemoryMs` go earlier; where none is that old, a
 * new request must be refused, because a repeat of a forgotten one would be carried out twice.
 */

import { limits } from "./limits.ts";

export class RecentRequests<Id, Answer extends { readonly timeMs: number }> {
  private readonly answers = new Map<Id, Answer>();
  /**
   * The oldest is at `first`. A map has the same order, but finds its first key only by passing all
   * that were deleted before it: up to a hundred thousand for each request.
   */
  private order: Id[] = [];
  private first = 0;

  constructor(private readonly most: number) {}

  get size(): number {
    return this.answers.size;
  }

  has(id: Id): boolean {
    return this.answers.has(id);
  }

  get(id: Id): Answer | undefined {
    return this.answers.get(id);
  }

  /** Oldest first. */
  entries(): Iterable<readonly [Id, Answer]> {
    return this.answers;
  }

  /** Whether a new request with this stamp can be remembered. */
  hasRoom(timeMs: number): boolean {
    return this.size < this.most || this.oldestAgeMs(timeMs) > limits.requestLeastMemoryMs;
  }

  /** Keeps the answer to a request that had room, and forgets those whose time is over. */
  remember(id: Id, answer: Answer): void {
    this.restore(id, answer);
    const { requestMemoryMs, requestLeastMemoryMs } = limits;
    while (
      this.oldestAgeMs(answer.timeMs) >
        (this.size > this.most ? requestLeastMemoryMs : requestMemoryMs)
    ) {
      this.answers.delete(this.order[this.first++]);
    }
    if (this.first * 2 <= this.order.length) return;
    this.order = this.order.slice(this.first);
    this.first = 0;
  }

  /** Takes the next answer of a snapshot; forgets nothing. */
  restore(id: Id, answer: Answer): void {
    if (!this.answers.has(id)) this.order.push(id);
    this.answers.set(id, answer);
  }

  private oldestAgeMs(timeMs: number): number {
    return timeMs - this.answers.get(this.order[this.first])!.timeMs;
  }
}
