/** Which workers got the latest jobs, for people who ask about one. It is the leader's memory alone. */

import type { Receiver } from "../protocol/mod.ts";
import type { Delivery } from "../protocol/work.ts";

const MOST = 10_000;

type Job = Pick<Delivery, "lane" | "offset">;

interface HandOut extends Job, Pick<Receiver, "client" | "host"> {
  readonly atMs: number;
}

export class HandOuts {
  /** A ring, whose oldest is at `next` once it is full. */
  private readonly kept: HandOut[] = [];
  private next = 0;

  note({ lane, offset }: Job, { client, host }: Pick<Receiver, "client" | "host">, atMs: number) {
    this.kept[this.next] = { lane, offset, client, host, atMs };
    this.next = (this.next + 1) % MOST;
  }

  /** The oldest first. */
  of({ lane, offset }: Job): Receiver[] {
    return [...this.kept.slice(this.next), ...this.kept.slice(0, this.next)]
      .filter((one) => one.lane === lane && one.offset === offset)
      .map(({ client, host, atMs }) => ({ client, host, fromMs: atMs, toMs: atMs }));
  }
}
