/** This module ends long polls when their caller disconnects or their server stops. */

import type { Clock, Timer } from "../../../base/clock.ts";
import { every } from "../../../base/periodic.ts";
import type { ActionContext } from "../action.ts";

const CHECK_INTERVAL_MS = 200;

/** One timer serves all polls of a server, so that idle polls cost almost nothing. */
class LongPolls {
  private readonly polls = new Map<AbortController, ActionContext>();
  private timer: Timer | null = null;

  constructor(private readonly clock: Clock) {}

  async run<T>(context: ActionContext, poll: (signal: AbortSignal) => Promise<T>): Promise<T> {
    const controller = new AbortController();
    const abort = () => controller.abort();
    if (context.signal.aborted) abort();
    context.signal.addEventListener("abort", abort);
    this.polls.set(controller, context);
    this.timer ??= every(this.clock, CHECK_INTERVAL_MS, () => this.check());
    try {
      return await poll(controller.signal);
    } finally {
      context.signal.removeEventListener("abort", abort);
      this.polls.delete(controller);
      if (this.polls.size === 0) {
        this.timer?.cancel();
        this.timer = null;
      }
    }
  }

  private check(): void {
    for (const [controller, context] of this.polls) {
      if (context.isServerStopping()) controller.abort();
    }
  }
}

const POLLS = new WeakMap<object, LongPolls>();

/** Runs a poll with a signal that aborts when the poll should return early. */
export function longPoll<T>(
  context: ActionContext,
  poll: (signal: AbortSignal) => Promise<T>,
): Promise<T> {
  const { client, clock } = context;
  if (!POLLS.has(client)) POLLS.set(client, new LongPolls(clock));
  return POLLS.get(client)!.run(context, poll);
}
