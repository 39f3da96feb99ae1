/** These tests check with real sockets that a handler learns of its caller's close or half-close. */

import { assertEquals } from "@std/assert";
import { utf8 } from "../../../lib/base/encoding/bytes.ts";
import { systemClock } from "../../../lib/base/time/system_clock.ts";
import { parseAddress } from "../../../lib/consensus/net/addresses/address.ts";
import { type HttpRequest, success } from "../../../lib/gateways/http/message.ts";
import { HttpServer } from "../../../lib/gateways/http/server/system_server.ts";
import { HttpAdapter } from "../../../lib/gateways/http/server/system_stream.ts";
import { TestNode } from "../../consensus/net/helpers.ts";
import { listening } from "./listening.ts";

function sharing(handle: Parameters<typeof listening>[0]) {
  const node = new TestNode();
  const server = HttpServer.withoutListener({ clock: systemClock, handle });
  node.mux.register(new HttpAdapter(server));
  const close = () => server.close().then(() => node.close());
  return { port: parseAddress(node.address).port, [Symbol.asyncDispose]: close };
}

for (const [kind, start] of [["its own", listening], ["a shared", sharing]] as const) {
  for (const end of ["close", "closeWrite"] as const) {
    for (const connection of ["keep-alive", "close"]) {
      Deno.test(`${end} aborts a request with Connection: ${connection} on ${kind} port`, async () => {
        const [started, aborted] = [Promise.withResolvers<void>(), Promise.withResolvers()];
        await using server = await start(({ signal }: HttpRequest) => {
          signal.onabort = aborted.resolve;
          started.resolve();
          return aborted.promise.then(() => success({}));
        });
        const socket = await Deno.connect({ hostname: "127.0.0.1", port: server.port });
        const head =
          `DELETE / HTTP/1.1\r\nHost: a\r\nConnection: ${connection}\r\nContent-Length: 2`;
        await socket.write(utf8(`${head}\r\n\r\n{}`));
        await started.promise;
        await socket[end]();
        await aborted.promise;
        if (end === "closeWrite") assertEquals(await new Response(socket.readable).text(), "");
      });
    }
  }
}
