/**
 * This module declares the `postpone` command, which a leader appends when the time of its log steps
 * forward. Every key keeps its remaining time to live, so that no lock expires while it is held.
 */

import type { Packable } from "../../../base/encoding/msgpack.ts";
import type { ApplyContext } from "../../../consensus/multiraft/state_machine.ts";
import { commandForms } from "../../../protocol/store_format.ts";
import { refuse } from "../refusals.ts";
import type { Store } from "../store.ts";
import { revisionResponse } from "./watch.ts";

interface Postpone {
  readonly stepMs: number;
}

export const postpone = {
  kind: "change",
  form: commandForms.postpone,
  logged: ({ stepMs }: Postpone) => `postpone all expiry times by ${stepMs} ms`,
  apply(store: Store, { stepMs }: Postpone, { timeMs }: ApplyContext): Packable {
    if (stepMs > timeMs) return refuse("invalid_argument");
    store.postponeExpiries(stepMs);
    return revisionResponse.encode({ revision: store.revision });
  },
} as const;
