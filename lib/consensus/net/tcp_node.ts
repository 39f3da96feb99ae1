/**
 * This module makes outgoing TCP connections under Node.js, for programs that use the client
 * library there.
 */

import { connect, isIP, type Socket as NodeSocket } from "node:net";
import { checkServerIdentity, connect as connectTls, type PeerCertificate } from "node:tls";
import { type Address, formatAddress } from "./addresses/address.ts";
import type { Socket } from "./socket.ts";

interface ConnectNodeOptions {
  /** Enables TLS with these certificate authorities, or with the system's if they are null. */
  readonly tls?: {
    readonly certificateAuthorities: readonly string[] | null;
    /** The host that the certificate must name. The default is the dialled host. */
    readonly hostname?: string;
  };
  /** Aborts the attempt. */
  readonly signal?: AbortSignal | undefined;
}

/** Connects to an address, or rejects with the system's error. */
export function connectNode(
  { hostname, port }: Address,
  { tls, signal }: ConnectNodeOptions = {},
): Promise<Socket> {
  return new Promise((resolve, reject) => {
    const options = { host: hostname, port, allowHalfOpen: true };
    const connected = () => {
      socket.removeListener("error", reject);
      // `tls.connect` ignores the option `noDelay`.
      socket.setNoDelay(true);
      resolve(new NodeStream(socket));
    };
    const ca = tls?.certificateAuthorities ?? null;
    // Without the second option, OpenSSL refuses an intermediate CA that Deno accepts.
    const trust = ca === null ? {} : { ca: [...ca], allowPartialTrustChain: true };
    // Node.js sends the server name (SNI) only for HTTPS, but a proxy needs it to find the server.
    const certificateHost = tls?.hostname ?? hostname;
    const name = {
      ...isIP(certificateHost) === 0 && { servername: certificateHost },
      ...certificateHost !== hostname && {
        checkServerIdentity: (_: string, cert: PeerCertificate) =>
          checkServerIdentity(certificateHost, cert),
      },
    };
    const socket: NodeSocket = tls === undefined
      ? connect(options, connected)
      : connectTls({ ...options, ...name, ...trust }, connected);
    socket.once("error", reject);
    signal?.addEventListener("abort", () => socket.destroy(), { once: true });
  });
}

/**
 * Formats an address. Both parts are undefined if the other side has already closed the connection.
 */
function addressOf(hostname: string | undefined, port: number | undefined): string {
  return hostname === undefined || port === undefined ? "" : formatAddress({ hostname, port });
}

/**
 * Adapts a Node.js socket. It reads only on demand, so unread data stays in the system's buffers.
 */
export class NodeStream implements Socket {
  readonly remote: string;
  readonly local: string;
  readonly encrypted: boolean;
  private readonly chunks: AsyncIterator<Uint8Array>;
  /** The bytes that were received but not read yet. */
  private unread: Uint8Array = new Uint8Array(0);

  constructor(private readonly socket: NodeSocket) {
    this.remote = addressOf(socket.remoteAddress, socket.remotePort);
    this.local = addressOf(socket.localAddress, socket.localPort);
    this.encrypted = "encrypted" in socket;
    this.chunks = socket[Symbol.asyncIterator]();
    // Errors are reported by the read or write that encounters them.
    socket.on("error", () => {});
  }

  async read(into: Uint8Array): Promise<number | null> {
    if (this.unread.length === 0) {
      const { done, value } = await this.chunks.next();
      if (done) return null;
      this.unread = value;
    }
    const part = this.unread.subarray(0, into.length);
    into.set(part);
    this.unread = this.unread.subarray(part.length);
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
