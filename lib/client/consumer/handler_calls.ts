/** This module tracks the running call of the handler of `consumer.each`. */

import { AsyncLocalStorage } from "node:async_hooks";
import type { Clock } from "../../base/time/clock.ts";
import type { ApplicationCalls } from "../application_calls.ts";
import type { Message } from "./message.ts";

const handledMessage = new AsyncLocalStorage<Message>();

export class HandlerCalls {
  private running: Message | null = null;
  private onEnded: (() => void) | null = null;

  constructor(private readonly calls: ApplicationCalls) {}

  /** Whether the calling code is part of the running call, and so must not wait for its end. */
  get isCaller(): boolean {
    return this.running !== null && handledMessage.getStore() === this.running;
  }

  async run(message: Message, call: () => Promise<void>): Promise<void> {
    this.running = message;
    try {
      await this.calls.isolate(() => handledMessage.run(message, call));
    } finally {
      this.running = null;
      this.onEnded?.();
    }
  }

  /** Resolves when no call is running, or after `timeoutMs`. */
  ended(clock: Clock, timeoutMs: number): Promise<void> {
    return new Promise((resolve) => {
      if (this.running === null) return resolve();
      const timer = clock.after(timeoutMs, resolve);
      this.onEnded = () => {
        timer.cancel();
        resolve();
      };
    });
  }
}
