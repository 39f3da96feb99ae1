/** This module tells a fetch when the connection of a trilog client can take another response. */

import { type Clock, yieldToEventLoop } from "../../base/time/clock.ts";
import { limits } from "../../base/limits.ts";
import type { Call } from "../../consensus/net/rpc.ts";
import type { ResponsePath } from "./fetching.ts";

export function responsePathOf(
  { connection }: Pick<Call, "connection">,
  clock: Clock,
  maxUnreadBytes: number,
): ResponsePath {
  const ready = () => connection.drained(limits.clientFrameBytes);
  const congestion = () =>
    connection.queuedBytes < maxUnreadBytes ? null : connection.drained(maxUnreadBytes);
  // The response is queued within the turn in which the fetch returns.
  return { ready, congestion, sent: () => yieldToEventLoop(clock).then(ready) };
}
