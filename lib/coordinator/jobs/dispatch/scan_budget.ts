/**
 * This module limits the rate at which the coordinators of one broker scan backlogs that no worker
 * is waiting for, so that a large backlog does not slow down producers and consumers. It also
 * limits the number of their long reads, each of which takes a waiting fetch's place in a broker,
 * and the memory of the large pages that they have read but not admitted. `large_messages.ts` shares
 * that memory.
 */

import { ByteReservations } from "../../../base/load/byte_reservations.ts";
import type { Clock } from "../../../base/time/clock.ts";

const BYTES_PER_MS = 20_000;
/** While nothing is scanned, unused budget accumulates for at most this long. */
const BURST_MS = 100;
/** An eighth of the fetches that may wait in one broker. */
const MAX_LONG_READS = 2_048;
/** The page of a scan that has been discarded counts for this long. */
const PAGE_EXPIRY_MS = 3_000;

export class ScanBudget {
  /** The number of reads that are waiting for messages for a long time. */
  longReads = 0;
  /** The time at which a scan at the permitted rate would have read all bytes charged so far. */
  private paidAtMs = -Infinity;

  /** The memory for large pages, or null if it is unlimited. */
  readonly pages: ByteReservations | null;

  constructor(private readonly clock: Clock, pagesBytes = Infinity) {
    this.pages = pagesBytes === Infinity
      ? null
      : new ByteReservations(clock, pagesBytes, PAGE_EXPIRY_MS);
  }

  get isExhausted(): boolean {
    return this.paidAtMs > this.clock.monotonicMs();
  }

  get allowsLongRead(): boolean {
    return this.longReads < MAX_LONG_READS;
  }

  charge(bytes: number): void {
    const earliestMs = this.clock.monotonicMs() - BURST_MS;
    this.paidAtMs = Math.max(this.paidAtMs, earliestMs) + bytes / BYTES_PER_MS;
  }
}
