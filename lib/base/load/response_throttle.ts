/**
 * PURE. This module throttles expensive responses. A response about a whole cluster, or about all
 * partitions of a broker, can take milliseconds and megabytes to build, and a client may request
 * thousands at once. Each one is therefore built in its own turn of the event loop, so that other
 * work can run in between.
 */

import { type Clock, TIME_SLICE_MS, yieldToEventLoop } from "../time/clock.ts";
import { TrilogError } from "../errors.ts";
import { KeyedMutex } from "../async/keyed_mutex.ts";
import { limits } from "../limits.ts";

export class ResponseThrottle {
  private readonly mutex = new KeyedMutex<"turn">(limits.connections);
  private lastPollMs = -Infinity;

  constructor(private readonly clock: Pick<Clock, "monotonicMs" | "nextTurn">) {}

  /**
   * Resolves when the caller may build its response. Rejects with `overloaded` if too many callers
   * are waiting, and with `cancelled` if the request was aborted.
   */
  acquire(call?: { readonly signal: AbortSignal }): Promise<void> {
    return this.mutex.run("turn", async () => {
      if (call?.signal.aborted === true) {
        throw new TrilogError(
          "cancelled",
          "Cannot answer request: the caller has disconnected or cancelled it",
        );
      }
      const { clock } = this;
      // The previous response has been built by the next turn.
      await new Promise<void>((resolve) => clock.nextTurn(resolve));
      // Polling the network before every response would be slow.
      if (clock.monotonicMs() - this.lastPollMs < TIME_SLICE_MS) return;
      await yieldToEventLoop(clock);
      this.lastPollMs = clock.monotonicMs();
    });
  }
}
