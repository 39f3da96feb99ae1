/** A slot pool limits the jobs that run at a time, and gives free slots out in order. */

import { TrilogError } from "../../base/errors.ts";
import { integerOption } from "../options.ts";

export const MAX_CONCURRENCY = 10_000;

/** Validates a number of jobs that run at a time. */
export function concurrencyOption(name: string, count: number): number {
  if (integerOption(name, count, 1) <= MAX_CONCURRENCY) return count;
  const reason = `${count} is more than ${MAX_CONCURRENCY}. Start more workers instead`;
  throw new TrilogError("invalid_argument", `Cannot use option ${name}: ${reason}`);
}

/** One limit on the jobs that several workers of a process run at a time. See `client.slots`. */
export interface SharedSlots {
  /**
   * The number of slots, from 1 to 10,000. You can change it at any time. If you lower it, running
   * jobs continue, and no job starts until fewer than this many are running.
   */
  size: number;
}

export class SlotPool implements SharedSlots {
  private limit = 0;
  private used = 0;
  private line: (() => void)[] = [];

  constructor(size: number) {
    this.size = size;
  }

  get size(): number {
    return this.limit;
  }

  set size(size: number) {
    this.limit = concurrencyOption("slots", size);
    this.handOver();
  }

  /** It is 0 while anybody waits. */
  get free(): number {
    return Math.max(0, this.limit - this.used);
  }

  tryTake(): boolean {
    if (this.used >= this.limit) return false;
    this.used += 1;
    return true;
  }

  /** Takes a slot before all who are waiting. */
  takeFirst(): Promise<void> {
    return this.tryTake() ? Promise.resolve() : new Promise((grant) => this.join(grant, true));
  }

  /** After {@link tryTake} has failed, this calls `grant` when it has taken a slot for the caller. */
  join(grant: () => void, isFirst = false): void {
    if (isFirst) this.line.unshift(grant);
    else this.line.push(grant);
  }

  leave(grant: () => void): void {
    this.line = this.line.filter((other) => other !== grant);
  }

  release(): void {
    this.used -= 1;
    this.handOver();
  }

  private handOver(): void {
    while (this.line.length > 0 && this.tryTake()) this.line.shift()!();
  }
}
