/** This module runs requests concurrently, up to a limit. */

import { awaitedLater } from "../../base/async/awaited_later.ts";

/**
 * Runs `run` for each item and returns the results in order. After a failure, no more items are
 * started.
 */
export async function mapConcurrently<Item, Result>(
  items: readonly Item[],
  limit: number,
  run: (item: Item) => Promise<Result>,
): Promise<Result[]> {
  const results: Result[] = [];
  const pipeline = new Pipeline(limit);
  for (const [at, item] of items.entries()) {
    await pipeline.add(String(at), async () => void (results[at] = await run(item)));
  }
  await pipeline.drain();
  return results;
}

/** Starts the requests for the next items of a list while its reader is busy with an earlier one. */
export class ReadAhead<Result> {
  private readonly started = new Map<string, Promise<Result>>();
  private next = 0;

  constructor(
    private readonly requests: readonly (readonly [key: string, start: () => Promise<Result>])[],
    private readonly limit: number,
  ) {}

  /** Returns an item's result. Items may be skipped, but must be taken in order and only once. */
  take(key: string): Promise<Result> {
    const { requests, started } = this;
    while (requests[this.next][0] !== key) started.delete(requests[this.next++][0]);
    for (const [ahead, start] of requests.slice(this.next, this.next + this.limit)) {
      if (!started.has(ahead)) started.set(ahead, awaitedLater(start()));
    }
    return started.get(key)!;
  }
}

/**
 * A bounded task queue. Tasks with the same key run in order, and tasks with different keys run
 * concurrently.
 */
export class Pipeline {
  private readonly lastByKey = new Map<string, Promise<void>>();
  private pending = 0;
  private failure: { readonly thrown: unknown } | null = null;
  private onSettled: () => void = () => {};

  constructor(private readonly limit: number) {}

  /** Resolves when the task is queued. Throws the failure of an earlier task. */
  async add(key: string, task: () => Promise<void>): Promise<void> {
    await this.waitForAtMost(this.limit - 1);
    this.pending += 1;
    const done: Promise<void> = (this.lastByKey.get(key) ?? Promise.resolve())
      .then(() => this.failure === null ? task() : undefined)
      .catch((thrown) => void (this.failure ??= { thrown }))
      .finally(() => {
        this.pending -= 1;
        if (this.lastByKey.get(key) === done) this.lastByKey.delete(key);
        this.onSettled();
      });
    this.lastByKey.set(key, done);
  }

  /** Resolves when all tasks have succeeded. Throws the first failure. */
  drain(): Promise<void> {
    return this.waitForAtMost(0);
  }

  private async waitForAtMost(count: number): Promise<void> {
    while (this.pending > count && this.failure === null) {
      await new Promise<void>((resolve) => this.onSettled = resolve);
    }
    if (this.failure !== null) throw this.failure.thrown;
  }
}
