/** This module keeps the late copy of a request to rebalance from undoing an operator's newer move. */

import { TrilogError } from "../base/errors.ts";
import type { Call } from "../consensus/net/rpc.ts";
import type { ServiceContext } from "./leadership.ts";

/**
 * Returns the check of such a request. Its refusal corrects the send times of a caller that is still
 * waiting, so the next attempt passes.
 */
export function rebalanceFence({ machine, clock }: ServiceContext): (call: Call) => void {
  let movedAtMs = -Infinity;
  machine.onOperatorMove(() => movedAtMs = clock.monotonicMs());
  return ({ caller, received }) => {
    if ((received?.ageMs ?? 0) <= clock.monotonicMs() - movedAtMs) return;
    // The age that a gateway passes on includes the error of its caller's clock.
    if (caller.principal.kind === "peer") return;
    const reason = "a partition has been moved since the request was sent. Send it again";
    throw new TrilogError("request_expired", `Cannot rebalance: ${reason}`);
  };
}
