/**
 * This module runs the server's side of TLS over an accepted connection. It uses the Node.js API,
 * because Deno's can do that only for a client.
 */

import { createSecureContext, TLSSocket } from "node:tls";
import { ignoreBecause } from "../../../base/async/ignored_failures.ts";
import { isNotTls, NOT_TLS_ALERT } from "../../../base/tls_rejection.ts";
import { type Socket, wrappedSocket } from "../socket.ts";
import { SocketStream } from "../socket_stream.ts";
import { NodeStream } from "../tcp_node.ts";

/**
 * Returns the encrypted form of a socket, which owns that socket. `firstBytes` holds the bytes that
 * were already read from it.
 */
export type TlsUpgrade = (plain: Socket, firstBytes: Uint8Array | null) => Socket;

export function upgradeWith(
  certificate: { readonly cert: string; readonly key: string },
): TlsUpgrade {
  const secureContext = createSecureContext({ ...certificate });
  return (plain, firstBytes) => {
    const stream = new SocketStream(plain, firstBytes).on("error", () => {});
    const options = { isServer: true, secureContext, allowHalfOpen: true };
    const secured = new NodeStream(new TLSSocket(stream as never, options));
    let isFirstRead = true;
    return wrappedSocket(secured, {
      remote: plain.remote,
      local: plain.local,
      read(into) {
        if (!isFirstRead) return secured.read(into);
        isFirstRead = false;
        return secured.read(into).catch((thrown) => failHandshake(plain, thrown));
      },
      unref: () => plain.unref(),
      close() {
        secured.close();
        plain.close();
      },
    });
  };
}

async function failHandshake(plain: Socket, thrown: unknown): Promise<never> {
  if (isNotTls(thrown)) {
    await plain.write(NOT_TLS_ALERT).catch(ignoreBecause("the client has gone"));
  }
  throw thrown;
}
