/** PURE. A batch from an outbox lists the job ids of its messages, both in its request and in its log entry. */

import * as t from "../../base/encoding/codec.ts";

/** The lists are binary, because a command has room for few values. */
export const outboxIds = t.record({
  hashes: t.binary,
  positions: t.binary,
  delaysMs: t.binary,
  uniqueForMs: t.whole,
});
export type OutboxIds = t.Decoded<typeof outboxIds>;
