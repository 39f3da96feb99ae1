/**
 * This module declares the `skip` command, which runs after an unclean recovery. It
 * raises the revision to the current time in microseconds. A store makes less than one change per
 * microsecond, so every revision that the lost history has used is lower.
 */

import type { Packable } from "../../../base/encoding/msgpack.ts";
import { commandForms, MAX_SKIPPED_REVISION } from "../../../protocol/store_format.ts";
import { refuse } from "../refusals.ts";
import type { Store } from "../store.ts";
import { revisionResponse } from "./watch.ts";

/** The start of the year 2200. Later times would leave too few revisions below 2^53. */
export const MAX_TIME_MS = 7_258_118_400_000;

/** The number of changes that a lost history is assumed not to exceed if the clock is of no use. */
const LOST_CHANGES = 1e9;

/**
 * Returns a revision above those of a lost history that continued after the revision `known`. A time
 * that is not above `known` shows that this clock or an earlier one was wrong.
 */
export function revisionAfterLoss(known: number, timeMs: number): number {
  return timeMs * 1_000 > known ? timeMs * 1_000 : known + LOST_CHANGES;
}

export const skip = {
  kind: "change",
  form: commandForms.skip,
  logged: ({ timeMs }: { readonly timeMs: number }) => `skip to revision ${timeMs}000`,
  apply(store: Store, { timeMs }: { readonly timeMs: number }): Packable {
    const revision = revisionAfterLoss(store.revision, timeMs);
    if (timeMs > MAX_TIME_MS || revision > MAX_SKIPPED_REVISION) return refuse("invalid_argument");
    store.skipTo(revision);
    return revisionResponse.encode({ revision: store.revision });
  },
} as const;
