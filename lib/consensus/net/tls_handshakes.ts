/**
 * TLS connections that are accepted by the runtime's Node.js interface. It can close a connection
 * whose handshake has not ended; `Deno.listenTls` leaves such a connection open until the other
 * side closes it.
 */

import type { Server, Socket as NodeSocket } from "node:net";
import { createServer, type TlsOptions } from "node:tls";
import { limits } from "../../base/limits.ts";
import type { Address } from "./address.ts";
import type { Socket } from "./socket.ts";
import { NodeStream } from "./tcp_node.ts";

/**
 * Closes the oldest connections whose handshake is under way where there are more than `most`, or
 * half as many of one address: silent ones must not keep others out.
 */
export function boundHandshakes(server: Server, most: number): void {
  // A connection has one object before its handshake, and another one from then on.
  const open = new Map<string, NodeSocket>();
  const keyOf = ({ remoteAddress, remotePort }: NodeSocket) => `${remoteAddress} ${remotePort}`;
  server.on("connection", (socket: NodeSocket) => {
    const all = [...open.values()];
    const ownAddress = all.filter(({ remoteAddress }) => remoteAddress === socket.remoteAddress);
    const crowded = ownAddress.length >= most / 2 ? ownAddress : all.length >= most ? all : [];
    if (crowded.length > 0) {
      open.delete(keyOf(crowded[0]));
      crowded[0].destroy();
    }
    const key = keyOf(socket);
    open.set(key, socket);
    socket.on("close", () => open.delete(key));
  });
  server.on("secureConnection", (socket: NodeSocket) => open.delete(keyOf(socket)));
  server.on("tlsClientError", (_, socket: NodeSocket) => socket.destroy());
}

/** Handshakes under way at the same time, and connections that wait to be accepted. */
const MOST_HANDSHAKES = 256;

/** A port whose connections are given out when their handshake is done. */
export class GuardedTlsListener {
  private readonly server: Server;
  private readonly accepted: Socket[] = [];
  private waiting: PromiseWithResolvers<Socket> | null = null;
  private isClosed = false;

  private constructor(certificate: TlsOptions) {
    const options = { handshakeTimeout: limits.handshakeMs, allowHalfOpen: true, noDelay: true };
    this.server = createServer({ ...certificate, ...options }, (socket) => {
      const stream = new NodeStream(socket);
      // The listener was closed meanwhile, or many wait already: the client dials again.
      if (this.isClosed || this.accepted.length >= MOST_HANDSHAKES) return stream.close();
      if (this.waiting === null) this.accepted.push(stream);
      else this.waiting.resolve(stream);
      this.waiting = null;
    });
    boundHandshakes(this.server, MOST_HANDSHAKES);
  }

  /** Rejects with what the system says. */
  static async listen(where: Address, certificate: TlsOptions): Promise<GuardedTlsListener> {
    const listener = new GuardedTlsListener(certificate);
    const { promise, resolve, reject } = Promise.withResolvers<void>();
    listener.server.once("error", reject);
    listener.server.listen(where.port, where.hostname, () => resolve());
    await promise;
    return listener;
  }

  accept(): Promise<Socket> {
    if (this.isClosed) return Promise.reject(closed());
    const next = this.accepted.shift();
    if (next !== undefined) return Promise.resolve(next);
    this.waiting ??= Promise.withResolvers();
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
