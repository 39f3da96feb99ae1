/**
 * This module lets the searches of a server take turns. One short step runs at a time, and each
 * begins in a new turn of the event loop, so a thousand searches delay a job no more than one does.
 */

import { type Clock, yieldToEventLoop } from "../../base/time/clock.ts";
import { TrilogError } from "../../base/errors.ts";
import { KeyedMutex } from "../../base/async/keyed_mutex.ts";

/** Each waiting search may hold about a mebibyte of what it has found. Further ones are refused. */
const MAX_WAITING = 128;

export class SearchTurns {
  private readonly mutex = new KeyedMutex<"search">(MAX_WAITING);

  constructor(readonly clock: Clock) {}

  /** Runs a step after those that are waiting. Rejects with `overloaded` or `cancelled`. */
  run<T>(signal: AbortSignal, step: () => T | Promise<T>): Promise<T> {
    return this.mutex.run("search", async () => {
      await yieldToEventLoop(this.clock);
      if (!signal.aborted) return await step();
      throw new TrilogError("cancelled", "Cannot search: the caller has cancelled the request");
    });
  }
}
