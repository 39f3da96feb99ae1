/** This module starts HTTP servers for tests. */

import { systemClock } from "../../../lib/base/time/system_clock.ts";
import { HttpServer } from "../../../lib/gateways/http/server/system_server.ts";

type Options = Parameters<typeof HttpServer.listen>[0];

/** Starts a server on a free local port. It stops at the end of the block. */
export async function listening(handle: Options["handle"], more: Partial<Options> = {}) {
  const defaults = { clock: systemClock, host: "127.0.0.1", port: 0 };
  const server = await HttpServer.listen({ ...defaults, handle, ...more });
  return {
    server,
    port: Number(server.address.split(":").at(-1)),
    async [Symbol.asyncDispose]() {
      server.closeNow();
      await server.close();
    },
  };
}
