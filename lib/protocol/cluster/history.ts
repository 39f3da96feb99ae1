/**
 * PURE. This module declares the method with which the dashboard reads the cluster's history, which
 * is the samples of the cluster's state that the managers recorded in the last day.
 */

import * as t from "../../base/encoding/codec.ts";
import { OUTAGES_LEVEL } from "../../base/levels.ts";
import { readMethod } from "../method.ts";

export const historySample = t.record({
  /** The log append time, in milliseconds since the Unix epoch. */
  timeMs: t.whole,
  /**
   * The sample as JSON, so that later releases can add fields.
   * `lib/monitor/explain/reports/recent_history.ts` defines the fields.
   */
  seen: t.text,
});
export type HistorySample = t.Decoded<typeof historySample>;

export const historyMethod = readMethod("manager.history", {
  /** Only samples after this time are returned. 0 returns all of them. */
  afterMs: t.whole,
}, {
  /** The samples that the answering manager has, oldest first. */
  moments: t.list(historySample),
  /** The last time at which the managers had a majority, as far as that manager knows. */
  majorityMs: t.since(OUTAGES_LEVEL, t.nullable(t.whole), null),
});
