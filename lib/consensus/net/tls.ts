/**
 * The machine's network under TLS: the same frames inside of it. Certificates are read again while
 * the process runs; connections that are open keep what they began with.
 */

import { sleep } from "../../base/clock.ts";
import { TrilogError } from "../../base/errors.ts";
import { systemClock } from "../../base/system_clock.ts";
import { type Address, formatAddress, parseAddress } from "./address.ts";
import { type Listener, type Socket, type Sockets, wrappedSocket } from "./socket.ts";
import { bound, systemSocket } from "./tcp.ts";
import type { GuardedTlsListener } from "./tls_handshakes.ts";

/** A server's certificate, with those that lead to its authority, and its key: PEM texts. */
export interface Certificate {
  readonly cert: string;
  readonly key: string;
}

export interface TlsOptions {
  /** PEM texts of the authorities that sign servers' certificates; null: those of the system. */
  readonly authorities: readonly string[] | null;
  /** What this process shows to clients and peers that connect; null for a client. */
  readonly certificate: Certificate | null;
}

/**
 * Dials whose handshake has not ended, such as those of a process that is stopped: the runtime cannot
 * close them. Where there are more, the Node.js interface dials, which can, and is slower.
 */
const MOST_UNANSWERED = 128;

export class TlsSockets implements Sockets {
  private readonly listeners = new Set<TlsListener>();
  private unanswered = 0;
  private certificate: Certificate | null;

  constructor(private readonly options: TlsOptions) {
    this.certificate = options.certificate;
  }

  /** See {@link Sockets.connect}. */
  async connect(address: string, signal?: AbortSignal, certifiedAs = address): Promise<Socket> {
    const where = parseAddress(address);
    const { authorities } = this.options;
    const tls = { authorities, hostname: parseAddress(certifiedAs).hostname };
    if (typeof Deno === "undefined" || this.unanswered >= MOST_UNANSWERED) {
      return await (await import("./tcp_node.ts")).connectNode(where, { tls, signal });
    }
    // Counted from the start: many dials may begin before one of them is connected.
    this.unanswered += 1;
    try {
      return systemSocket(await shakenHands(where, tls, signal));
    } finally {
      this.unanswered -= 1;
    }
  }

  listen(address: string): Listener {
    if (this.certificate === null) {
      throw new TrilogError("invalid_argument", `Cannot listen on ${address}: no certificate`);
    }
    const listener = new TlsListener(address, this.certificate, () => {
      this.listeners.delete(listener);
    });
    this.listeners.add(listener);
    return listener;
  }

  /** Shows another certificate from now on. Throws `usage` for one that cannot be used. */
  async renew(certificate: Certificate): Promise<void> {
    checkCertificate(certificate);
    this.certificate = certificate;
    await Promise.all([...this.listeners].map((listener) => listener.renew(certificate)));
  }
}

/** A connection whose other side has shown a certificate for its name. */
async function shakenHands(
  where: Address,
  { authorities, hostname }: Pick<TlsOptions, "authorities"> & Pick<Address, "hostname">,
  signal?: AbortSignal,
): Promise<Deno.TlsConn> {
  const trusted = authorities === null ? {} : { caCerts: [...authorities] };
  const plain = await Deno.connect({ ...where, ...(signal && { signal }) });
  // Under TLS it cannot be set any more; small frames would wait for acknowledgements.
  plain.setNoDelay(true);
  const secured = Deno.startTls(plain, { hostname, ...trusted });
  // It is still open where no certificate can have that name.
  const connection = await secured.finally(() => plain[Symbol.dispose]());
  try {
    await connection.handshake();
  } catch (thrown) {
    connection.close();
    throw thrown;
  }
  return connection;
}

/** Throws `usage` where a certificate and its key cannot be read or do not fit. */
export function checkCertificate(certificate: Certificate): void {
  try {
    Deno.listenTls({ hostname: "127.0.0.1", port: 0, ...certificate }).close();
  } catch (thrown) {
    const reason = thrown instanceof Error ? thrown.message : String(thrown);
    throw new TrilogError("usage", `Cannot use TLS certificate: ${reason}`, { cause: thrown });
  }
}

/** Pause before a port is bound again that the system has not given back yet; it doubles. */
const REBIND_MS = 1;
const LONGEST_REBIND_MS = 128;

/**
 * Codes of the system for what ends by itself: the port is still in use, all descriptors are, or the
 * machine does not have the address just now.
 */
const PASSING: readonly unknown[] = ["EADDRINUSE", "EMFILE", "ENFILE", "EADDRNOTAVAIL"];

/**
 * Connections whose handshake has not ended: the runtime cannot close them. Where there are more,
 * a listener accepts that can, and that costs nearly twice the processor time.
 */
const MOST_SILENT = 512;

class TlsListener implements Listener {
  readonly address: string;
  private readonly where: Address;
  private listener: Deno.TlsListener | GuardedTlsListener;
  private renewing: Promise<void> | null = null;
  private silent = 0;
  private closed = false;
  /** False while the port waits to be bound again. */
  private isBound = true;

  constructor(
    wanted: string,
    private certificate: Certificate,
    private readonly onClosed: () => void,
  ) {
    const { hostname, port } = parseAddress(wanted);
    this.listener = bound(wanted, () => Deno.listenTls({ hostname, port, ...certificate }));
    this.where = { hostname, port: this.listener.addr.port };
    this.address = formatAddress(this.where);
  }

  async accept(): Promise<Socket> {
    for (;;) {
      const { listener } = this;
      try {
        const accepted = await listener.accept();
        if (!("handshake" in accepted)) return accepted;
        this.silent += 1;
        if (this.silent === MOST_SILENT) void this.renew(this.certificate);
        return whenHeard(systemSocket(accepted), () => this.silent -= 1);
      } catch (thrown) {
        if (this.closed || (this.renewing === null && this.listener === listener)) throw thrown;
        await this.renewing;
      }
    }
  }

  close(): void {
    this.closed = true;
    this.onClosed();
    this.unbind();
  }

  /** The runtime throws where a listener is closed twice. */
  private unbind(): void {
    if (this.isBound) this.listener.close();
    this.isBound = false;
  }

  /** The port is closed for about a millisecond; clients that meet that dial again. */
  async renew(certificate: Certificate): Promise<void> {
    this.certificate = certificate;
    while (this.renewing !== null) await this.renewing;
    this.renewing = this.rebind();
    await this.renewing;
    this.renewing = null;
  }

  private async rebind(): Promise<void> {
    this.unbind();
    let pauseMs = REBIND_MS;
    while (!this.closed) {
      await sleep(systemClock, pauseMs);
      pauseMs = Math.min(pauseMs * 2, LONGEST_REBIND_MS);
      try {
        this.listener = this.silent < MOST_SILENT
          ? Deno.listenTls({ ...this.where, ...this.certificate })
          : await guardedListener(this.where, this.certificate);
        this.isBound = true;
        if (this.closed) this.unbind();
        return;
      } catch (thrown) {
        const { name, code } = thrown as { name?: string; code?: string };
        if (name !== "AddrInUse" && !PASSING.includes(code)) throw thrown;
      }
    }
  }
}

/** Loaded when it is needed: few processes ever do. */
async function guardedListener(
  where: Address,
  certificate: Certificate,
): Promise<GuardedTlsListener> {
  const { GuardedTlsListener } = await import("./tls_handshakes.ts");
  return await GuardedTlsListener.listen(where, certificate);
}

/** Says when its other side is heard for the first time, or has gone; not if it is closed before. */
function whenHeard(socket: Socket, onHeard: () => void): Socket {
  let isSilent = true;
  let isClosed = false;
  return wrappedSocket(socket, {
    read(into) {
      if (!isSilent) return socket.read(into);
      isSilent = false;
      return socket.read(into).finally(() => {
        if (!isClosed) onHeard();
      });
    },
    close() {
      isClosed = true;
      socket.close();
    },
  });
}
