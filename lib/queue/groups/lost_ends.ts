/**
 * Asks about offsets that a home has held for long. A recovery with loss, of this home or the
 * coordinator's, may have taken the end of their transaction, and the group would wait for ever.
 */

import { LONGEST_TRANSACTION_MS, type ProducerIdentity } from "../protocol/transactional_ids.ts";
import type { EndedTransaction } from "../protocol/transactions.ts";

export interface LostEndsOptions {
  /** Producers whose offsets are held. */
  readonly holders: () => Iterable<ProducerIdentity>;
  /** By the word of the producer's coordinator; null: the home takes part in an open transaction. */
  readonly outcomeOf: (producer: ProducerIdentity) => Promise<EndedTransaction | null>;
  /** Proposes before it returns. */
  readonly close: (ended: readonly EndedTransaction[]) => Promise<void>;
}

export class LostEnds {
  /** By producer: since when it has given no offset, as far as this leader has seen. */
  private silentSince = new Map<number, number>();

  constructor(private readonly options: LostEndsOptions) {}

  /** A producer gives offsets: an answer that is under way may be about its transaction before. */
  hear(producerId: number): void {
    this.silentSince.delete(producerId);
  }

  look(nowMs: number): void {
    const before = this.silentSince;
    this.silentSince = new Map();
    for (const producer of this.options.holders()) {
      const sinceMs = before.get(producer.producerId) ?? nowMs;
      this.silentSince.set(producer.producerId, sinceMs);
      // What fails is asked again at the next look.
      if (nowMs - sinceMs > LONGEST_TRANSACTION_MS) this.ask(producer, sinceMs).catch(() => {});
    }
  }

  private async ask(producer: ProducerIdentity, sinceMs: number): Promise<void> {
    const ended = await this.options.outcomeOf(producer);
    const isSilent = this.silentSince.get(producer.producerId) === sinceMs;
    if (ended !== null && isSilent) await this.options.close([ended]);
  }
}
