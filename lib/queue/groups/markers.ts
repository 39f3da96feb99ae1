/**
 * Sends the outcomes of transactions to the partitions and homes that took part: in batches, and
 * again until each has acknowledged them.
 */

import { sleep } from "../../base/clock.ts";
import type { Place } from "../protocol/homes.ts";
import type { EndedTransaction } from "../protocol/transactions.ts";
import { type HomeLeadership, isOfDeletedTopic } from "./leadership.ts";

export interface MarkersOptions extends HomeLeadership {
  /** Rejects where the leader of a place does not know of it yet. */
  readonly close: (place: Place, ended: readonly EndedTransaction[]) => Promise<unknown>;
}

/** Transactions in one request, which makes one entry. */
const AT_ONCE = 1_000;
const PAUSE_MS = 200;

interface Marker {
  readonly ended: EndedTransaction;
  readonly resolve: () => void;
}

export class Markers {
  /** By the places' group ids; those without an entry have no pending outcome. */
  private readonly waiting = new Map<string, Marker[]>();

  constructor(private readonly options: MarkersOptions) {}

  /** Resolves when the place has acknowledged it, or does not exist any more. */
  send(place: Place, ended: EndedTransaction): Promise<void> {
    return new Promise((resolve) => {
      const known = this.waiting.get(place.groupId);
      const marker = { ended, resolve };
      if (known !== undefined) return void known.push(marker);
      const markers = [marker];
      this.waiting.set(place.groupId, markers);
      this.options.clock.nextTurn(() => void this.sendAll(place, markers));
    });
  }

  private async sendAll(place: Place, markers: Marker[]): Promise<void> {
    const { clock, isOver, close } = this.options;
    while (markers.length > 0 && !isOver()) {
      const some = markers.slice(0, AT_ONCE);
      try {
        await close(place, some.map(({ ended }) => ended));
      } catch (thrown) {
        if (!isOfDeletedTopic(thrown)) {
          await sleep(clock, PAUSE_MS);
          continue;
        }
      }
      markers.splice(0, some.length);
      for (const { resolve } of some) resolve();
    }
    this.waiting.delete(place.groupId);
  }
}
