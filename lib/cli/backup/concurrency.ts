/** This module runs requests concurrently, up to a limit. */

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
