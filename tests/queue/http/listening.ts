import { systemClock } from "../../../lib/base/system_clock.ts";
import { HttpServer } from "../../../lib/queue/http/system_server.ts";

type Options = Parameters<typeof HttpServer.listen>[0];

/** A server at a free port of this machine, to the end of the block. */
export async function listening(handle: Options["handle"], more: Partial<Options> = {}) {
  const usual = { clock: systemClock, host: "127.0.0.1", port: 0 };
  const server = await HttpServer.listen({ ...usual, handle, ...more });
  return {
    server,
    port: Number(server.address.split(":").at(-1)),
    async [Symbol.asyncDispose]() {
      server.closeNow();
      await server.close();
    },
  };
}
