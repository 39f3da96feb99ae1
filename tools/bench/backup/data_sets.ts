/** The benchmark of backups gives every system the same two sets of messages. */

import { utf8 } from "../../../lib/base/encoding/bytes.ts";
import { CYCLE_MESSAGES } from "../age/generate.ts";

export interface Message {
  readonly key: string | null;
  readonly value: Uint8Array;
  readonly headers: readonly { readonly key: string; readonly value: string }[];
}

export interface DataSet {
  readonly title: string;
  /** The number of batches that `bench age` generates, or 0 if a producer sends the messages. */
  readonly generatedBatches: number;
  readonly messages: number;
  messageAt(position: number): Message;
}

/** In every 100 batches, one message belongs to an aborted transaction. */
export function smallBatches(batches: number): DataSet {
  return {
    title: `${batches.toLocaleString("en")} small batches`,
    generatedBatches: batches,
    messages: batches / 100 * (CYCLE_MESSAGES - 1),
    messageAt: (position) => ({ key: null, value: Uint8Array.of(position), headers: [] }),
  };
}

export function jsonMessages(messages: number): DataSet {
  return {
    title: `${messages.toLocaleString("en")} single JSON messages`,
    generatedBatches: 0,
    messages,
    messageAt(position) {
      const customer = `customer-${position * 7_919 % 5_000}`;
      const order = {
        id: position,
        customer,
        status: ["placed", "paid", "shipped"][position % 3],
        items: [{ sku: `sku-${position * 31 % 900}`, count: 1 + position % 4 }],
        cents: position * 7_907 % 100_000,
      };
      const headers = [{ key: "trace", value: (position * 2_654_435_761).toString(16) }];
      return { key: customer, value: utf8(JSON.stringify(order)), headers };
    },
  };
}
