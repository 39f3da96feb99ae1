/**
 * PURE. This module orders the jobs of a partition by key. Each key acts as a lock. The first
 * unfinished job with a key holds the lock until that job is finished or dead (it has failed and
 * will not be retried). The other jobs with the key wait, in offset order.
 */

import { hexOf } from "../../../base/encoding/bytes.ts";

interface KeyQueue {
  offset: number;
  readonly waiting: number[];
  /** Whether a delivered job has been registered for the key. */
  isClaimed?: true;
}

export class KeyOrder {
  private readonly queues = new Map<string, KeyQueue>();
  private readonly keys = new Map<number, string>();

  waiting = 0;

  /**
   * Registers a job and returns whether it holds its key. If not, the job is queued. Jobs without a
   * key never wait.
   */
  enter(offset: number, key: Uint8Array | null): boolean {
    if (key === null) return true;
    const name = hexOf(key);
    const queue = this.queues.get(name);
    if (queue === undefined) this.queues.set(name, { offset, waiting: [] });
    const isFirst = queue === undefined || queue.offset === offset;
    if (!isFirst && !this.keys.has(offset)) {
      queue.waiting.push(offset);
      this.waiting += 1;
    }
    this.keys.set(offset, name);
    return isFirst;
  }

  /**
   * Registers a job that was delivered. It takes over the lock of its key from an earlier job that
   * was not delivered, such as a revived one. A running job takes it over from any job.
   */
  enterDelivered(offset: number, key: Uint8Array | null, state: "running" | "waiting"): void {
    const isFirst = this.enter(offset, key);
    if (key === null) return;
    const queue = this.queues.get(this.keys.get(offset)!)!;
    const { isClaimed } = queue;
    queue.isClaimed = true;
    if (isFirst || (isClaimed && state === "waiting")) return;
    queue.waiting.splice(queue.waiting.indexOf(offset), 1);
    queue.waiting.unshift(queue.offset);
    queue.offset = offset;
  }

  /**
   * Removes jobs that are finished or dead. Returns the offsets of the jobs that now hold their
   * keys.
   */
  leave(from: number, to: number): number[] {
    const offsets = to - from < this.keys.size
      ? Array.from({ length: to - from }, (_, at) => from + at)
      : [...this.keys.keys()].filter((offset) => offset >= from && offset < to);
    return offsets.map((offset) => this.leaveOne(offset)).filter((next) => next !== null);
  }

  private leaveOne(offset: number): number | null {
    const name = this.keys.get(offset);
    const queue = this.queues.get(name ?? "");
    if (name === undefined || queue === undefined) return null;
    this.keys.delete(offset);
    if (queue.offset !== offset) {
      queue.waiting.splice(queue.waiting.indexOf(offset), 1);
      this.waiting -= 1;
      return null;
    }
    const next = queue.waiting.shift();
    if (next === undefined) {
      this.queues.delete(name);
      return null;
    }
    this.waiting -= 1;
    queue.offset = next;
    return next;
  }
}
