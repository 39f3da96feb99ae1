/** This module adapts a TCP or TLS server of the Node.js API to a `Listener`. */

import type { AddressInfo, Server, Socket as NodeSocket } from "node:net";
import { type Address, formatAddress } from "./addresses/address.ts";
import type { Listener, Socket } from "./socket.ts";
import { NodeStream } from "./tcp_node.ts";

export const SERVER_OPTIONS = { allowHalfOpen: true, noDelay: true } as const;

/** The limit on connections that wait to be accepted. */
const MAX_BACKLOG = 256;

export class NodeListener implements Listener {
  address = "";
  private readonly accepted: Socket[] = [];
  private waiting: PromiseWithResolvers<Socket> | null = null;
  private isClosed = false;

  constructor(
    private readonly server: Server,
    event: "connection" | "secureConnection",
    private readonly onClose: () => void = () => {},
  ) {
    server.on(event, (socket: NodeSocket) => {
      const stream = new NodeStream(socket);
      // The client will redial.
      if (this.isClosed || this.accepted.length >= MAX_BACKLOG) return stream.close();
      if (this.waiting === null) this.accepted.push(stream);
      else this.waiting.resolve(stream);
      this.waiting = null;
    });
    // Without a handler, a failed accept would end the process.
    server.on("error", (error) => this.rejectWaiting(error));
  }

  /** Binds the port, or rejects with the system's error. */
  async bind({ hostname, port }: Address): Promise<this> {
    const { promise, resolve, reject } = Promise.withResolvers<void>();
    this.server.once("error", reject);
    // Without `exclusive`, the workers of `node:cluster` would share the port.
    this.server.listen({ host: hostname, port, exclusive: true }, () => resolve());
    await promise;
    this.address = formatAddress({ hostname, port: (this.server.address() as AddressInfo).port });
    return this;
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
    this.onClose();
    this.rejectWaiting(closed());
    for (const socket of this.accepted) socket.close();
  }

  private rejectWaiting(error: Error): void {
    this.waiting?.reject(error);
    this.waiting = null;
  }
}

function closed(): Error {
  return new Error("the listener is closed");
}
