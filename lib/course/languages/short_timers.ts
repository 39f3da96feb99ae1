/** This module finds a guest whose timers are so short that simulated time hardly passes. */

import { placesOf } from "./deadlocks.ts";
import { type Guest, GuestError, type Step } from "./guest.ts";

const SHORT_TIMER_MS = 0.01;
/** The number of consecutive short timers that are judged together. */
const SERIES_LENGTH = 1_000;
/** A report must precede the time limit even on a slow machine, so it takes only a few timers. */
const REPORTED_LENGTH = 20;

export class ShortTimers {
  private ticks = 0;
  private sendingTicks = 0;
  private hasReported = false;

  constructor(
    private readonly guest: Guest,
    private readonly folder: string,
    private readonly onSlowness: (text: string) => void,
  ) {}

  /**
   * Counts the step of a timer. Throws a `GuestError` if the guest floods its peers, because no
   * scenario could then finish. A loop that only polls may end in time, so it is merely reported.
   */
  observe({ effects, sleepMs }: Step): void {
    const isShort = sleepMs <= SHORT_TIMER_MS;
    if (isShort) {
      this.ticks += 1;
      if (effects.some(({ kind }) => kind === "request")) this.sendingTicks += 1;
      if (this.ticks === REPORTED_LENGTH && !this.hasReported) {
        this.hasReported = true;
        this.onSlowness(this.error("a timer fires").message);
      }
      if (this.ticks < SERIES_LENGTH) return;
      if (2 * this.sendingTicks >= this.ticks) throw this.error("requests are sent");
    }
    this.ticks = this.sendingTicks = 0;
  }

  private error(action: string): GuestError {
    const all = this.guest.waits();
    const ofKind = (wanted: string) => all.filter(({ kind }) => kind === wanted);
    const timed = [...ofKind("sleep"), ...ofKind("receive")];
    const waits = timed.length > 0 ? timed : ofKind("signal");
    const details = [placesOf(waits), this.guest.hints.timeUnit].filter(Boolean).join("; ");
    const message = `${action} at intervals of ${
      SHORT_TIMER_MS * 1_000
    } microseconds or less: ${details}`;
    // A stack does not show how long a wait lasts, so none of several like waits is singled out.
    const likeliest = waits.filter(({ kind }) => kind === waits[0].kind);
    const frames = likeliest.length === 1 ? likeliest[0].frames : [];
    return new GuestError("busy loop", message, frames, this.folder);
  }
}
