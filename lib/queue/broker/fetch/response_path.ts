/** This module tells a fetch when the connection of a trilog client can take a large response. */

import { type Clock, yieldToEventLoop } from "../../../base/clock.ts";
import { limits } from "../../../base/limits.ts";
import type { Call } from "../../../consensus/net/rpc.ts";
import type { ResponsePath } from "./fetching.ts";

export function responsePathOf(call: Pick<Call, "connection">, clock: Clock): ResponsePath {
  const ready = () => call.connection.drained(limits.clientFrameBytes);
  // The response is queued within the turn in which the fetch returns.
  return { ready, sent: () => yieldToEventLoop(clock).then(ready) };
}
