/**
 * This module accepts TLS connections through the runtime's Node.js API. That API can close a
 * connection whose handshake is unfinished, whereas `Deno.listenTls` leaves it open until the other
 * side closes it.
 */

import type { Server, Socket as NodeSocket } from "node:net";
import { createServer, type TlsOptions } from "node:tls";
import { deferred } from "../../../base/async/deferred.ts";
import { limits } from "../../../base/limits.ts";
import type { Address } from "../addresses/address.ts";
import type { Socket } from "../socket.ts";
import { NodeStream } from "../tcp_node.ts";

/**
 * Limits unfinished handshakes to `maxHandshakes` in total and half as many per address, by closing the
 * oldest. Stalled handshakes thus cannot keep other clients out.
 */
export function limitHandshakes(server: Server, maxHandshakes: number): void {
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
  server.on("tlsClientError", (_, socket: NodeSocket) => socket.destroy());
}

/** The limit on unfinished handshakes, and on connections that wait to be accepted. */
const MAX_HANDSHAKES = 256;

/** A listener that returns connections only after their TLS handshake has completed. */
export class GuardedTlsListener {
  private readonly server: Server;
  private readonly accepted: Socket[] = [];
  private waiting: PromiseWithResolvers<Socket> | null = null;
  private isClosed = false;

  private constructor(certificate: TlsOptions) {
    const options = { handshakeTimeout: limits.handshakeMs, allowHalfOpen: true, noDelay: true };
    this.server = createServer({ ...certificate, ...options }, (socket) => {
      const stream = new NodeStream(socket);
      // The listener was closed or its backlog is full. The client will redial.
      if (this.isClosed || this.accepted.length >= MAX_HANDSHAKES) return stream.close();
      if (this.waiting === null) this.accepted.push(stream);
      else this.waiting.resolve(stream);
      this.waiting = null;
    });
    limitHandshakes(this.server, MAX_HANDSHAKES);
  }

  /** Binds the port, or rejects with the system's error. */
  static async listen(endpoint: Address, certificate: TlsOptions): Promise<GuardedTlsListener> {
    const listener = new GuardedTlsListener(certificate);
    const { promise, resolve, reject } = deferred<void>();
    listener.server.once("error", reject);
    listener.server.listen(endpoint.port, endpoint.hostname, () => resolve());
    await promise;
    return listener;
  }

  accept(): Promise<Socket> {
    if (this.isClosed) return Promise.reject(closed());
    const next = this.accepted.shift();
    if (next !== undefined) return Promise.resolve(next);
    this.waiting ??= deferred();
    return this.waiting.promise;
  }

  close(): void {
    this.isClosed = true;
    this.server.close();
    this.waiting?.reject(closed());
    for (const socket of this.accepted) socket.close();
  }
}

function closed(): Error {
  return new Error("the listener is closed");
}
