/**
 * MACHINE. This module defines the rate counters that a leader writes to the log before it gives up
 * its leadership. Times are ages at the time of the entry, because monotonic clocks differ.
 */

import * as t from "../../../base/encoding/codec.ts";
import type { LogMs } from "../../../base/time/time_kinds.ts";

const starts = t.list(t.record({ ageMs: t.whole, count: t.whole }));
export type PassedStarts = t.Decoded<typeof starts>;

export const passedGroup = t.record({
  group: t.name,
  /** The counter of the group's own rate. Its bucket is in thousandths of a token. */
  own: t.nullable(t.record({ milliTokens: t.whole, starts })),
  keys: t.list(t.record({ key: t.binary, starts })),
});
export type PassedGroup = t.Decoded<typeof passedGroup>;

export interface PassedRates {
  readonly timeMs: LogMs;
  readonly groups: readonly PassedGroup[];
}
