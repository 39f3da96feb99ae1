/** Outgoing TCP connections under Node.js, for programs that use the client library there. */

import { connect, isIP, type Socket as NodeSocket } from "node:net";
import { checkServerIdentity, connect as connectTls, type PeerCertificate } from "node:tls";
import { type Address, formatAddress } from "./address.ts";
import type { Socket } from "./socket.ts";

interface ConnectNodeOptions {
  /** Under TLS, with these authorities, or the system's where they are null. */
  readonly tls?: {
    readonly authorities: readonly string[] | null;
    /** The host that the certificate must name; the dialled one by default. */
    readonly hostname?: string;
  };
  /** Gives the attempt up. */
  readonly signal?: AbortSignal | undefined;
}

/** Connects; rejects with what the system says. */
export function connectNode(
  { hostname, port }: Address,
  { tls, signal }: ConnectNodeOptions = {},
): Promise<Socket> {
  return new Promise((resolve, reject) => {
    const options = { host: hostname, port, noDelay: true, allowHalfOpen: true };
    const connected = () => {
      socket.removeListener("error", reject);
      resolve(new NodeStream(socket));
    };
    const ca = tls?.authorities ?? null;
    // Node.js names the server for HTTPS only; one behind a proxy is found by its name.
    const certified = tls?.hostname ?? hostname;
    const name = {
      ...isIP(certified) === 0 && { servername: certified },
      ...certified !== hostname && {
        checkServerIdentity: (_: string, cert: PeerCertificate) =>
          checkServerIdentity(certified, cert),
      },
    };
    const socket: NodeSocket = tls === undefined
      ? connect(options, connected)
      : connectTls({ ...options, ...name, ...(ca === null ? {} : { ca: [...ca] }) }, connected);
    socket.once("error", reject);
    signal?.addEventListener("abort", () => socket.destroy(), { once: true });
  });
}

/** Both parts are missing where the other side has closed the connection already. */
function addressOf(hostname: string | undefined, port: number | undefined): string {
  return hostname === undefined || port === undefined ? "" : formatAddress({ hostname, port });
}

/** A stream that is read when the reader asks: what it does not ask for waits in the system. */
export class NodeStream implements Socket {
  readonly remote: string;
  readonly local: string;
  readonly encrypted: boolean;
  private readonly chunks: AsyncIterator<Uint8Array>;
  /** Received and not read yet. */
  private rest: Uint8Array = new Uint8Array(0);

  constructor(private readonly socket: NodeSocket) {
    this.remote = addressOf(socket.remoteAddress, socket.remotePort);
    this.local = addressOf(socket.localAddress, socket.localPort);
    this.encrypted = "encrypted" in socket;
    this.chunks = socket[Symbol.asyncIterator]();
    // A failure shows in the read or write that meets it.
    socket.on("error", () => {});
  }

  async read(into: Uint8Array): Promise<number | null> {
    if (this.rest.length === 0) {
      const { done, value } = await this.chunks.next();
      if (done) return null;
      this.rest = value;
    }
    const part = this.rest.subarray(0, into.length);
    into.set(part);
    this.rest = this.rest.subarray(part.length);
    return part.length;
  }

  write(bytes: Uint8Array): Promise<number> {
    return new Promise((resolve, reject) => {
      this.socket.write(bytes, (error) => error ? reject(error) : resolve(bytes.length));
    });
  }

  closeWrite(): Promise<void> {
    return new Promise((resolve) => this.socket.end(() => resolve()));
  }

  close(): void {
    this.socket.destroy();
  }

  unref(): void {
    this.socket.unref();
  }
}
