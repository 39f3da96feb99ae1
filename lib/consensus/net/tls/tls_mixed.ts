/**
 * This module implements the sockets of a server with `--allow-plaintext`, which speaks both TLS and
 * plain TCP while its cluster turns TLS on or off.
 */

import { isTls } from "../other_protocols.ts";
import type { Listener, Socket, Sockets } from "../socket.ts";
import { tcpSockets } from "../tcp.ts";
import type { Certificate } from "./tls.ts";
import { isNotTls } from "../../../base/tls_rejection.ts";
import { type TlsUpgrade, upgradeWith } from "./tls_upgrade.ts";

/** The error names (Deno) and codes (Node.js) of a connection that ended during the handshake. */
const CLOSED: readonly unknown[] = ["UnexpectedEof", "ConnectionReset", "BrokenPipe", "ECONNRESET"];

export class MixedSockets implements Sockets {
  /** The numbers of accepted connections without TLS. */
  readonly plaintext = { open: 0, total: 0 };
  /** Called with the client's address for each accepted connection without TLS. */
  onPlaintext: (from: string) => void = () => {};
  private upgrade: TlsUpgrade;

  /** `tls` makes the outgoing connections. */
  constructor(private readonly tls: Pick<Sockets, "connect">, certificate: Certificate) {
    this.upgrade = upgradeWith(certificate);
  }

  /**
   * Connects with TLS, or without it if the other side does not speak TLS. A rejected certificate is
   * an error, so that it shows before the cluster depends on that certificate.
   */
  async connect(address: string, signal?: AbortSignal, certifiedAs?: string): Promise<Socket> {
    try {
      return await this.tls.connect(address, signal, certifiedAs);
    } catch (thrown) {
      const { name, code } = thrown as Error & { code?: unknown };
      if (!CLOSED.includes(name) && !CLOSED.includes(code) && !isNotTls(thrown)) throw thrown;
      return await tcpSockets.connect(address, signal);
    }
  }

  listen(address: string): Listener {
    const listener = tcpSockets.listen(address);
    const negotiation: Negotiation = {
      secure: (socket, firstBytes) => this.upgrade(socket, firstBytes),
      countPlaintext: (from) => {
        this.plaintext.open += 1;
        this.plaintext.total += 1;
        this.onPlaintext(from);
        return () => this.plaintext.open -= 1;
      },
    };
    return {
      ...listener,
      accept: async () => new MixedSocket(await listener.accept(), negotiation),
    };
  }

  /** Replaces the certificate for new connections. */
  renew(certificate: Certificate): void {
    this.upgrade = upgradeWith(certificate);
  }
}

interface Negotiation {
  secure(socket: Socket, firstBytes: Uint8Array): Socket;
  /** Returns the function to call when the connection closes. */
  countPlaintext(from: string): () => void;
}

/**
 * An accepted connection, whose first byte decides whether it uses TLS. The decision is part of the
 * first read, so the caller's timeouts and limits also apply to a client that sends nothing.
 */
class MixedSocket implements Socket {
  readonly remote: string;
  readonly local: string | undefined;
  private current: Socket;
  private state: "undecided" | "decided" | "closed" = "undecided";
  private onClosed = () => {};

  constructor(private readonly plain: Socket, private readonly negotiation: Negotiation) {
    this.remote = plain.remote;
    this.local = plain.local;
    this.current = plain;
  }

  get encrypted(): boolean {
    return this.current !== this.plain;
  }

  read(into: Uint8Array): Promise<number | null> {
    return this.state === "undecided" ? this.readFirst(into) : this.current.read(into);
  }

  private async readFirst(into: Uint8Array): Promise<number | null> {
    const count = await this.plain.read(into);
    if (count === null || this.state === "closed") return null;
    this.state = "decided";
    if (!isTls(into)) {
      this.onClosed = this.negotiation.countPlaintext(this.remote);
      return count;
    }
    this.current = this.negotiation.secure(this.plain, into.slice(0, count));
    return await this.current.read(into);
  }

  write(bytes: Uint8Array): Promise<number> {
    return this.current.write(bytes);
  }

  closeWrite(): Promise<void> {
    return this.current.closeWrite();
  }

  close(): void {
    if (this.state === "closed") return;
    this.state = "closed";
    this.onClosed();
    this.current.close();
  }

  unref(): void {
    this.plain.unref();
  }
}
