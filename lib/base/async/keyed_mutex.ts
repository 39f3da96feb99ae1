/**
 * This module provides a mutex per key. Tasks with the same key run one at a time, in arrival
 * order.
 */

import { ignoreBecause } from "./ignored_failures.ts";
import { TrilogError } from "../errors.ts";

export class KeyedMutex<Key = number> {
  /** For each key, the number of running and waiting tasks and the completion of the last one. */
  private readonly queues = new Map<Key, { length: number; last: Promise<unknown> }>();

  /** `maxWaiting` is the number of tasks that may wait behind the running one. */
  constructor(private readonly maxWaiting: number) {}

  /** The number of keys that have a running or waiting task. */
  get size(): number {
    return this.queues.size;
  }

  /** Whether a task with this key is running or waiting. */
  has(key: Key): boolean {
    return this.queues.has(key);
  }

  /**
   * Runs `work` after all earlier tasks with the same key. Rejects with `overloaded` if too many
   * are waiting.
   */
  async run<T>(key: Key, work: () => Promise<T>): Promise<T> {
    const queue = this.queues.get(key) ?? { length: 0, last: Promise.resolve() };
    if (queue.length > this.maxWaiting) {
      throw new TrilogError(
        "overloaded",
        "Cannot serve request: too many requests are already waiting",
      );
    }
    queue.length += 1;
    this.queues.set(key, queue);
    const done = queue.last.then(work);
    queue.last = done.catch(ignoreBecause("its own caller receives the error"));
    try {
      return await done;
    } finally {
      queue.length -= 1;
      if (queue.length === 0) this.queues.delete(key);
    }
  }
}
