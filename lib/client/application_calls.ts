/**
 * A worker, a consumer and a relay call functions of the application, and their `stop` waits for
 * those calls. A call that itself awaits the `stop` would therefore wait for its own end. The stop
 * recognizes such a call in its own asynchronous stack trace.
 */

import { AsyncResource } from "node:async_hooks";
import { resolvesWithin } from "../base/async/retry.ts";
import type { Clock } from "../base/time/clock.ts";
import type { EarlyStops } from "./early_stops.ts";

/** A call may begin to await a stop at any time, so the stop looks for it at this interval. */
const CHECK_MS = 50;

let instances = 0;

export class ApplicationCalls {
  private readonly creatorsScope = new AsyncResource("trilog.calls");
  /** The name by which a stack trace shows that one of these calls is waiting. */
  private readonly frameName = `trilogCall${instances += 1}_`;
  private runningCount = 0;

  /** Awaits `work` and then calls `onEnded`. Until then, a stop that `work` awaits does not wait. */
  readonly track: <Value>(work: Promise<Value>, onEnded?: () => void) => Promise<Value> = {
    [this.frameName]: async <Value>(work: Promise<Value>, onEnded?: () => void) => {
      this.runningCount += 1;
      try {
        return await work;
      } finally {
        this.runningCount -= 1;
        onEnded?.();
      }
    },
  }[this.frameName];

  constructor(private readonly clock: Clock, private readonly earlyStops?: EarlyStops) {}

  /** Calls a function in a copy of the creator's context, so its `enterWith` reaches no later call. */
  isolate<Value>(callback: () => Value): Value {
    return this.creatorsScope.runInAsyncScope(() =>
      new AsyncResource("trilog.call").runInAsyncScope(callback)
    );
  }

  /** Tracks the result of a function, for code whose own promises a stack trace cannot follow. */
  follow(result: unknown): unknown {
    return result instanceof Promise ? this.track(result) : result;
  }

  /** Isolates and tracks one call. */
  run<Value>(callback: () => Value | PromiseLike<Value>): Promise<Value> {
    return this.track(this.isolate(async () => await callback()));
  }

  /** Settles with `stopped`, or resolves earlier if one of these calls awaits the result. */
  async awaitStop(stopped: Promise<unknown>): Promise<void> {
    const settled = Promise.allSettled([stopped]);
    // A call that begins with the stop is tracked only once it has returned its promise.
    await null;
    // The first check does not wait, because a trace ends at a promise that a second caller awaits.
    while (this.runningCount > 0) {
      if (wholeStackTrace().includes(this.frameName)) return this.earlyStops?.add(stopped);
      if (await resolvesWithin(this.clock, CHECK_MS, settled)) break;
    }
    await stopped;
  }
}

/** Lists the running functions, and then the asynchronous functions that await them. */
function wholeStackTrace(): string {
  const limit = Reflect.get(Error, "stackTraceLimit");
  // Unlike an assignment, this does not throw if the application has frozen `Error`.
  Reflect.set(Error, "stackTraceLimit", Infinity);
  const error = new Error();
  Reflect.set(Error, "stackTraceLimit", limit);
  return String(error.stack);
}
