/**
 * This module remembers which workers received the most recent jobs, so that operators can see the
 * earlier deliveries of a job. The records are kept only in the leader's memory.
 */

import type { Receiver } from "../../../protocol/mod.ts";
import type { Delivery } from "../../../protocol/work.ts";

const MAX_DELIVERIES = 10_000;

type Job = Pick<Delivery, "sharePartition" | "offset">;

interface RecentDelivery extends Job, Pick<Receiver, "client" | "host"> {
  readonly atMs: number;
}

export class RecentDeliveries {
  /** A ring buffer. Once it is full, the oldest entry is at `next`. */
  private readonly entries: RecentDelivery[] = [];
  private next = 0;

  record(
    { sharePartition, offset }: Job,
    { client, host }: Pick<Receiver, "client" | "host">,
    atMs: number,
  ) {
    this.entries[this.next] = { sharePartition, offset, client, host, atMs };
    this.next = (this.next + 1) % MAX_DELIVERIES;
  }

  /** Returns the recorded deliveries of a job, oldest first. */
  of({ sharePartition, offset }: Job): Receiver[] {
    return [...this.entries.slice(this.next), ...this.entries.slice(0, this.next)]
      .filter((entry) => entry.sharePartition === sharePartition && entry.offset === offset)
      .map(({ client, host, atMs }) => ({ client, host, fromMs: atMs, toMs: atMs }));
  }
}
