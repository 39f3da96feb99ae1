/** This module passes the appends of trilog's own protocol through the server's `AppendQueue`. */

import type { Packable } from "../base/encoding/msgpack.ts";
import type { ServerProcess } from "../consensus/multiraft/process.ts";
import { appendUniqueMethod, produceMethod, takeIdMethod } from "../protocol/mod.ts";

/** The name under which the HTTP API of every release connects to the brokers. */
export const HTTP_CLIENT_NAME = "http";

/** Call it after the broker has registered its handlers. */
export function queueClientAppends({ rpc, appends }: ServerProcess): void {
  for (const { name } of [produceMethod, appendUniqueMethod, takeIdMethod]) {
    const handler = rpc.handler(name, { kind: "peer" });
    rpc.handle(name, (params, call) => {
      // A server appends what it has admitted already, or what running jobs need to finish.
      const isFromServer = call.principal.kind === "peer" ||
        (call.principal.kind !== "user" && call.caller.name === HTTP_CLIENT_NAME);
      if (isFromServer || !appends.isLimiting) return handler(params, call);
      return appends.run({
        start: async () => await handler(params, call),
        refuse: (error) => Promise.reject(error),
        // A refusal that arrives in time tells the caller that nothing was stored.
        maxWaitMs: call.deadlineMs / 2,
        bytes: batchBytesOf(params),
        isAbandoned: () => call.isAborted === true,
      });
    });
  }
}

function batchBytesOf(params: Packable): number {
  if (params instanceof Uint8Array) return params.length;
  return Array.isArray(params) ? params.reduce((sum, item) => sum + batchBytesOf(item), 0) : 0;
}
