/**
 * A server that starts on a snapshot of its volume cannot tell that it has lost changes. The `raise`
 * command therefore moves the revision to the current time in microseconds, above all revisions that
 * a lost history can have used. Unlike `skip`, it ends no lock and no watch.
 */

import type { Packable } from "../../../base/encoding/msgpack.ts";
import { commandForms } from "../../../protocol/store_format.ts";
import { refuse } from "../refusals.ts";
import type { Store } from "../store.ts";
import { MAX_TIME_MS } from "./skip.ts";
import { revisionResponse } from "./watch.ts";

interface Raise {
  readonly timeMs: number;
}

export const raise = {
  kind: "change",
  form: commandForms.raise,
  logged: ({ timeMs }: Raise) => `raise the revision to at least ${timeMs}000`,
  apply(store: Store, { timeMs }: Raise): Packable {
    if (timeMs > MAX_TIME_MS) return refuse("invalid_argument");
    store.leaveGapTo(timeMs * 1_000);
    return revisionResponse.encode({ revision: store.revision });
  },
} as const;
