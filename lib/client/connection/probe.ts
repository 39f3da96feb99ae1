/**
 * This module sends the requests of monitoring tools to one specific server. A tool reports a server
 * as down if its request fails, so the result must not depend on what happened to the connection
 * before the request.
 */

import type { Clock } from "../../base/time/clock.ts";
import { toTrilogError } from "../../base/errors.ts";
import type { Caller } from "../../consensus/net/rpc_client.ts";
import { callMethod, type Calls } from "../../protocol/calls.ts";
import type { Method } from "../../protocol/method.ts";

/**
 * Calls a method at an address, even if a recent dial has failed. A read is sent once more if its
 * connection closes, because a connection to a machine that has restarted looks open until it is
 * used.
 */
export async function probeServer<Request, Reply>(
  caller: Caller,
  clock: Clock,
  address: string,
  method: Method<Request, Reply>,
  request: Request,
  deadlineMs: number,
): Promise<Reply> {
  const endMs = clock.monotonicMs() + deadlineMs;
  const calls: Calls = {
    call: (address, name, params, options) =>
      caller.call(address, name, params, { ...options, skipsBackoff: true }),
  };
  try {
    return await callMethod(calls, address, method, request, deadlineMs);
  } catch (thrown) {
    const remainingMs = Math.floor(endMs - clock.monotonicMs());
    const isLost = toTrilogError(thrown).code === "connection_closed";
    if (!isLost || !method.isRead || remainingMs < 1) throw thrown;
    return await callMethod(calls, address, method, request, remainingMs);
  }
}
