/** PURE. The method by which pages read what was seen of a cluster in the last day. */

import * as t from "../../base/codec.ts";
import { readMethod } from "./method.ts";

export const keptMoment = t.record({
  /** The leader's stamp, milliseconds since 1970. */
  timeMs: t.whole,
  /** JSON, so that a later release can say more; `lib/tools/dashboard/moments.ts` has its fields. */
  seen: t.text,
});
export type KeptMoment = t.Decoded<typeof keptMoment>;

export const historyMethod = readMethod("manager.history", {
  /** Only what came after this stamp; 0: all that is kept. */
  afterMs: t.whole,
}, {
  /** Oldest first, as far as the manager that is asked has heard. */
  moments: t.list(keptMoment),
}, { since: 2, act: "read the history of the cluster" });
