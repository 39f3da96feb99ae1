/** MACHINE. This module defines the stored times of `orphan_waits.ts`. */

import * as t from "../../../base/encoding/codec.ts";

export const storedOrphans = t.list(t.record({
  sharePartition: t.whole,
  offset: t.whole,
  delivery: t.whole,
  /** The time for which leaders have waited in vain for the job's worker. */
  waitedMs: t.whole,
}));
export type StoredOrphans = t.Decoded<typeof storedOrphans>;
