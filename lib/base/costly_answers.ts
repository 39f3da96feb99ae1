/**
 * PURE. Answers about a whole cluster, or about all partitions of a broker, may take milliseconds and
 * megabytes each. A client may ask for thousands at once: each is made in a turn of the event loop of its
 * own, so that other work goes on in between.
 */

import { type Clock, giveWay, STRETCH_MS } from "./clock.ts";
import { TrilogError } from "./errors.ts";
import { KeyedMutex } from "./keyed_mutex.ts";
import { limits } from "./limits.ts";

export class CostlyAnswers {
  private readonly line = new KeyedMutex<"turn">(limits.connections);
  private inputAtMs = -Infinity;

  constructor(private readonly clock: Pick<Clock, "monotonicMs" | "nextTurn">) {}

  /**
   * Resolves when an answer may be made at a stretch. Rejects with `overloaded` where too many wait, and
   * with `cancelled` where the caller has gone.
   */
  turn(call?: { readonly signal: AbortSignal }): Promise<void> {
    return this.line.run("turn", async () => {
      if (call?.signal.aborted === true) {
        throw new TrilogError("cancelled", "Cannot answer request: the caller has gone");
      }
      const { clock } = this;
      // The answer before this one is made by then.
      await new Promise<void>((resolve) => clock.nextTurn(resolve));
      // To take in the network's input before each answer would be slow.
      if (clock.monotonicMs() - this.inputAtMs < STRETCH_MS) return;
      await giveWay(clock);
      this.inputAtMs = clock.monotonicMs();
    });
  }
}
