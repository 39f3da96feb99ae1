/** PURE. Makes one request, or one command, of what many callers want within a short time. */

import type { Clock } from "./clock.ts";

interface Waiting<Item, Answer> {
  readonly item: Item;
  readonly resolve: (answer: Answer) => void;
  readonly reject: (reason: unknown) => void;
}

export interface GathererOptions<Item, Answer> {
  readonly clock: Pick<Clock, "after" | "monotonicMs" | "nextTurn">;
  /**
   * Least time between two runs, in milliseconds, as of now. The first item goes at once; what arrives
   * while it is under way, or within the pause after it began, goes with the next. Without it the items
   * of each turn go beside those that are under way.
   */
  readonly pauseMs?: (items: readonly Item[]) => number;
  /** A run is full when its items have the size `most`; the others go beside it. */
  readonly portion?: { readonly most: number; sizeOf(item: Item): number };
  /** Answers in the order of the items; a rejection rejects all of them. */
  readonly run: (items: readonly Item[]) => Promise<readonly Answer[]>;
}

export class Gatherer<Item, Answer> {
  private readonly waiting: Waiting<Item, Answer>[] = [];
  private beganMs = -Infinity;
  private busy = false;

  constructor(private readonly options: GathererOptions<Item, Answer>) {}

  add(item: Item): Promise<Answer> {
    return new Promise((resolve, reject) => {
      this.waiting.push({ item, resolve, reject });
      this.runSoon();
    });
  }

  private runSoon(): void {
    if (this.busy || this.waiting.length === 0) return;
    this.busy = true;
    const { clock, pauseMs } = this.options;
    const pause = pauseMs?.(this.waiting.map(({ item }) => item)) ?? 0;
    const waitMs = this.beganMs + pause - clock.monotonicMs();
    if (waitMs > 0) clock.after(waitMs, () => void this.runNow());
    else clock.nextTurn(() => void this.runNow());
  }

  private async runNow(): Promise<void> {
    const { clock, pauseMs, portion } = this.options;
    const portions: Waiting<Item, Answer>[][] = [];
    let room = 0;
    for (const one of this.waiting.splice(0)) {
      if (room <= 0) {
        portions.push([]);
        room = portion?.most ?? Infinity;
      }
      room -= portion?.sizeOf(one.item) ?? 0;
      portions[portions.length - 1].push(one);
    }
    this.beganMs = clock.monotonicMs();
    this.busy = pauseMs !== undefined;
    await Promise.all(portions.map((together) => this.run(together)));
    if (pauseMs === undefined) return;
    this.busy = false;
    this.runSoon();
  }

  private async run(together: readonly Waiting<Item, Answer>[]): Promise<void> {
    try {
      const answers = await this.options.run(together.map(({ item }) => item));
      together.forEach(({ resolve }, at) => resolve(answers[at]));
    } catch (thrown) {
      for (const { reject } of together) reject(thrown);
    }
  }
}
