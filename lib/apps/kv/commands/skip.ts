/**
 * This module declares the `skip` command, which runs after a restore or an unclean recovery. It
 * raises the revision to the current time in microseconds. A store makes less than one change per
 * microsecond, so every revision that the lost history has used is lower.
 */

import type { Packable } from "../../../base/msgpack.ts";
import { commandForms } from "../../../queue/protocol/store_format.ts";
import { refuse } from "../refusals.ts";
import type { Store } from "../store.ts";
import { revisionResponse } from "./watch.ts";

/** The start of the year 2200. Later times would leave too few revisions below 2^53. */
const MAX_TIME_MS = 7_258_118_400_000;

export const skip = {
  kind: "change",
  form: commandForms.skip,
  logged: ({ timeMs }: { readonly timeMs: number }) => `skip to revision ${timeMs}000`,
  apply(store: Store, { timeMs }: { readonly timeMs: number }): Packable {
    if (timeMs > MAX_TIME_MS) return refuse("invalid_argument");
    store.skipTo(timeMs * 1_000);
    return revisionResponse.encode({ revision: store.revision });
  },
} as const;
