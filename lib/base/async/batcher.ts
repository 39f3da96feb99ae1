/**
 * PURE. This module batches the items that many callers submit within a short time into one request
 * or command.
 */

import type { Clock } from "../time/clock.ts";

interface PendingItem<Item, Result> {
  readonly item: Item;
  readonly resolve: (result: Result) => void;
  readonly reject: (reason: unknown) => void;
}

export interface BatcherOptions<Item, Result> {
  readonly clock: Pick<Clock, "after" | "monotonicMs" | "nextTurn">;
  /**
   * Returns the current minimum interval between two batches, in milliseconds. The first item is
   * sent at once. Items that arrive while a batch is in flight, or within the interval after it
   * started, go into the next batch. Without this option, the items of each event-loop turn are
   * sent concurrently with the batches in flight.
   */
  readonly intervalMs?: (items: readonly Item[]) => number;
  /**
   * A batch is full when its items reach the total size `max`. The remaining items are sent
   * concurrently in further batches.
   */
  readonly sizeLimit?: { readonly max: number; sizeOf(item: Item): number };
  /**
   * Sends a batch and returns the results in the order of the items. A rejection rejects all items.
   */
  readonly run: (items: readonly Item[]) => Promise<readonly Result[]>;
}

export class Batcher<Item, Result> {
  private readonly waiting: PendingItem<Item, Result>[] = [];
  private lastStartMs = -Infinity;
  private busy = false;

  constructor(private readonly options: BatcherOptions<Item, Result>) {}

  add(item: Item): Promise<Result> {
    return new Promise((resolve, reject) => {
      this.waiting.push({ item, resolve, reject });
      this.runSoon();
    });
  }

  private runSoon(): void {
    if (this.busy || this.waiting.length === 0) return;
    this.busy = true;
    const { clock, intervalMs } = this.options;
    const interval = intervalMs?.(this.waiting.map(({ item }) => item)) ?? 0;
    const waitMs = this.lastStartMs + interval - clock.monotonicMs();
    if (waitMs > 0) clock.after(waitMs, () => void this.runNow());
    else clock.nextTurn(() => void this.runNow());
  }

  private async runNow(): Promise<void> {
    const { clock, intervalMs, sizeLimit } = this.options;
    const batches: PendingItem<Item, Result>[][] = [];
    let capacity = 0;
    for (const pending of this.waiting.splice(0)) {
      if (capacity <= 0) {
        batches.push([]);
        capacity = sizeLimit?.max ?? Infinity;
      }
      capacity -= sizeLimit?.sizeOf(pending.item) ?? 0;
      batches[batches.length - 1].push(pending);
    }
    this.lastStartMs = clock.monotonicMs();
    this.busy = intervalMs !== undefined;
    await Promise.all(batches.map((batch) => this.run(batch)));
    if (intervalMs === undefined) return;
    this.busy = false;
    this.runSoon();
  }

  private async run(batch: readonly PendingItem<Item, Result>[]): Promise<void> {
    try {
      const results = await this.options.run(batch.map(({ item }) => item));
      batch.forEach(({ resolve }, at) => resolve(results[at]));
    } catch (thrown) {
      for (const { reject } of batch) reject(thrown);
    }
  }
}
