/** This module tells a caller how many of its bytes have arrived. `transfer_watch.ts` uses that. */

import type { Clock } from "../../base/time/clock.ts";
import { Channel } from "./channels.ts";
import type { Connection } from "./connection.ts";

/** Two receipts are at least this far apart in both respects, so that they cost next to nothing. */
const INTERVAL = { ms: 200, bytes: 4 * 1024 };
/** A longer pause between two receipts ends a transfer. */
const PAUSE_MS = 3_000;

export class Receipts {
  private lastPosition = 0;
  private lastAtMs = -Infinity;
  private movingSinceMs = 0;

  constructor(private readonly connection: Connection, private readonly clock: Clock) {}

  /** The time for which bytes have been arriving without a pause. */
  get movingMs(): number {
    const nowMs = this.clock.monotonicMs();
    return nowMs - this.lastAtMs > PAUSE_MS ? 0 : nowMs - this.movingSinceMs;
  }

  /** Call it after each read. */
  sendIfDue(): void {
    const { connection, connection: { readPosition } } = this;
    if (readPosition - this.lastPosition < INTERVAL.bytes) return;
    const nowMs = this.clock.monotonicMs();
    if (nowMs - this.lastAtMs < INTERVAL.ms) return;
    if (nowMs - this.lastAtMs > PAUSE_MS) this.movingSinceMs = nowMs;
    this.lastPosition = readPosition;
    this.lastAtMs = nowMs;
    connection.send([Channel.receipt, readPosition]);
  }
}
