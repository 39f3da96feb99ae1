/**
 * Begins to store what one connection produces, in its order. A request may hold thousands of batches that
 * take milliseconds each, such as a mebibyte of zeros in 50 bytes: other work goes on in between.
 */

import type { Clock } from "../../base/clock.ts";
import { deferred } from "../../base/deferred.ts";
import { TrilogError } from "../../base/errors.ts";
import { Stretch } from "./parts.ts";

export class ProduceOrder {
  /** Settled when all batches of the last request are begun; null where they are. */
  unbegun: Promise<void> | null = null;
  /** Time for more work in this turn; undefined: as much as there is. */
  private leftMs: number | undefined;

  /** `signal`: aborted when the connection is closed. */
  constructor(
    private readonly clock: Pick<Clock, "monotonicMs" | "nextTurn">,
    private readonly signal: AbortSignal,
  ) {}

  /**
   * Calls each of `begin`: all before this returns, unless they take long or come after `first`. The next
   * request is to wait for {@link unbegun}. Rejects where the connection is closed before.
   */
  async run(begin: readonly (() => void)[], first: Promise<void> | null = null): Promise<void> {
    const { promise, resolve } = deferred<void>();
    this.unbegun = promise;
    try {
      if (first !== null) await first;
      const stretch = new Stretch(this.clock, this.leftMs);
      for (const one of begin) {
        if (stretch.leftMs <= 0) await stretch.pause();
        if (this.signal.aborted) {
          throw new TrilogError("connection_closed", "Cannot produce: the client left");
        }
        one();
      }
      if (this.leftMs === undefined) this.clock.nextTurn(() => this.leftMs = undefined);
      this.leftMs = stretch.leftMs;
    } finally {
      this.unbegun = null;
      resolve();
    }
  }
}
