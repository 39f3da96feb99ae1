/**
 * This module accepts TLS connections through the runtime's Node.js API. That API can close a
 * connection whose handshake is unfinished, whereas `Deno.listenTls` leaves it open until the other
 * side closes it.
 */

import type { Server, Socket as NodeSocket } from "node:net";
import { createServer, type TlsOptions } from "node:tls";
import { limits } from "../../../base/limits.ts";
import { isNotTls, NOT_TLS_ALERT } from "../../../base/tls_rejection.ts";
import type { Address } from "../addresses/address.ts";
import { NodeListener, SERVER_OPTIONS } from "../tcp_node_listener.ts";

/**
 * Limits unfinished handshakes to `maxHandshakes` in total and half as many per address, by closing the
 * oldest. Stalled handshakes thus cannot keep other clients out. Returns a function that closes them all.
 */
export function limitHandshakes(server: Server, maxHandshakes: number): () => void {
  // Connections are keyed by address, because the socket object changes when the handshake
  // completes.
  const open = new Map<string, NodeSocket>();
  const keyOf = ({ remoteAddress, remotePort }: NodeSocket) => `${remoteAddress} ${remotePort}`;
  server.on("connection", (socket: NodeSocket) => {
    const all = [...open.values()];
    const sameAddress = all.filter(({ remoteAddress }) => remoteAddress === socket.remoteAddress);
    const overLimit = sameAddress.length >= maxHandshakes / 2
      ? sameAddress
      : all.length >= maxHandshakes
      ? all
      : [];
    if (overLimit.length > 0) {
      open.delete(keyOf(overLimit[0]));
      overLimit[0].destroy();
    }
    const key = keyOf(socket);
    open.set(key, socket);
    socket.on("close", () => open.delete(key));
  });
  server.on("secureConnection", (socket: NodeSocket) => open.delete(keyOf(socket)));
  server.on("tlsClientError", (error, socket: NodeSocket) => {
    // Deno has already sent the alert and closed the connection.
    const plain = open.get(keyOf(socket));
    if (isNotTls(error) && plain?.writable) plain.on("error", () => {}).write(NOT_TLS_ALERT);
    socket.destroy();
  });
  return () => open.forEach((socket) => socket.destroy());
}

const MAX_HANDSHAKES = 256;

/**
 * Returns a listener that yields connections only after their handshake has completed. It rejects
 * with the system's error.
 */
export async function listenGuarded(
  endpoint: Address,
  certificate: TlsOptions,
): Promise<NodeListener> {
  const server = createServer({
    ...certificate,
    ...SERVER_OPTIONS,
    handshakeTimeout: limits.handshakeMs,
  });
  const abortHandshakes = limitHandshakes(server, MAX_HANDSHAKES);
  return await new NodeListener(server, "secureConnection", abortHandshakes).bind(endpoint);
}
