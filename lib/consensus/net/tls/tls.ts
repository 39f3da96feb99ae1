/**
 * This module implements the socket interfaces over TLS. The certificate and the CAs can be replaced
 * while the process runs. Open connections keep the certificate with which they started.
 */

import { sleep } from "../../../base/time/clock.ts";
import { TrilogError } from "../../../base/errors.ts";
import { connect } from "../../../base/platform/deno_connect.ts";
import { systemClock } from "../../../base/time/system_clock.ts";
import { rejectionOf } from "../../../base/tls_rejection.ts";
import { type Address, formatAddress, parseAddress } from "../addresses/address.ts";
import { type Listener, type Socket, type Sockets, wrappedSocket } from "../socket.ts";
import { bindOrThrow, systemSocket } from "../tcp.ts";
import type { GuardedTlsListener } from "./tls_handshakes.ts";

/** A server's certificate chain and private key, in PEM format. */
export interface Certificate {
  readonly cert: string;
  readonly key: string;
}

export interface TlsOptions {
  /**
   * The certificate authorities that sign server certificates, in PEM format, or null to use the
   * system's.
   */
  readonly certificateAuthorities: readonly string[] | null;
  /**
   * The certificate that this process presents to connecting clients and peers. It is null for a
   * client.
   */
  readonly certificate: Certificate | null;
}

/**
 * The limit on dials whose TLS handshake is unfinished, as happens when the other process is
 * stopped. Deno's API cannot close such a connection. Further dials use the Node.js API, which can
 * close them but is slower.
 */
const MAX_PENDING_DIALS = 128;

/** How long a rejected certificate is reported if its address is not dialled again. */
const REJECTION_MEMORY_MS = 60_000;
const RECHECK_TIMEOUT_MS = 2_000;

export class TlsSockets implements Sockets {
  /** Called when the certificate at an address is rejected for a new reason. */
  onRejected: (address: string, reason: string) => void = () => {};
  private readonly rejections = new Map<
    string,
    { dialled: string; reason: string; atMs: number }
  >();
  private certificateAuthorities: TlsOptions["certificateAuthorities"];
  private readonly listeners = new Set<TlsListener>();
  private pendingDials = 0;
  private certificate: Certificate | null;

  constructor(options: TlsOptions) {
    this.certificateAuthorities = options.certificateAuthorities;
    this.certificate = options.certificate;
  }

  /** See {@link Sockets.connect}. */
  async connect(address: string, signal?: AbortSignal, certifiedAs = address): Promise<Socket> {
    try {
      return await this.dialAndClearRejection(address, signal, certifiedAs);
    } catch (thrown) {
      const reason = rejectionOf(thrown)?.reason;
      if (reason === undefined) throw thrown;
      if (this.rejections.get(certifiedAs)?.reason !== reason) this.onRejected(certifiedAs, reason);
      this.rejections.set(certifiedAs, {
        dialled: address,
        reason,
        atMs: systemClock.monotonicMs(),
      });
      throw thrown;
    }
  }

  /** Returns the addresses whose certificate was rejected at the last attempt to connect. */
  recentRejections(): { readonly address: string; readonly reason: string }[] {
    const oldestMs = systemClock.monotonicMs() - REJECTION_MEMORY_MS;
    return [...this.rejections].filter(([, { atMs }]) => atMs > oldestMs)
      .map(([address, { reason }]) => ({ address, reason }));
  }

  /**
   * Tries the rejected certificates again, because a correction would otherwise go unnoticed until
   * this process next needs a connection. A failure does not prolong the report, since the address
   * may no longer belong to the cluster.
   */
  async recheckRejections(): Promise<void> {
    await Promise.allSettled(
      this.recentRejections().map(async ({ address }) => {
        const { dialled } = this.rejections.get(address)!;
        const signal = AbortSignal.timeout(RECHECK_TIMEOUT_MS);
        (await this.dialAndClearRejection(dialled, signal, address)).close();
      }),
    );
  }

  /** Replaces the CAs for new outgoing connections. */
  trust(certificateAuthorities: readonly string[]): void {
    this.certificateAuthorities = certificateAuthorities;
  }

  private async dialAndClearRejection(
    address: string,
    signal: AbortSignal | undefined,
    certifiedAs: string,
  ): Promise<Socket> {
    const socket = await this.dial(parseAddress(address), signal, certifiedAs);
    this.rejections.delete(certifiedAs);
    return socket;
  }

  private async dial(
    endpoint: Address,
    signal: AbortSignal | undefined,
    certifiedAs: string,
  ): Promise<Socket> {
    const { certificateAuthorities } = this;
    const tls = { certificateAuthorities, hostname: parseAddress(certifiedAs).hostname };
    if (typeof Deno === "undefined" || this.pendingDials >= MAX_PENDING_DIALS) {
      return await (await import("../tcp_node.ts")).connectNode(endpoint, { tls, signal });
    }
    // The dial is counted before it connects, because many may start before any connects.
    this.pendingDials += 1;
    try {
      return systemSocket(await connectTls(endpoint, tls, signal));
    } finally {
      this.pendingDials -= 1;
    }
  }

  listen(address: string): Listener {
    if (this.certificate === null) {
      throw new TrilogError(
        "invalid_argument",
        `Cannot listen on ${address}: no TLS certificate is configured`,
      );
    }
    const listener = new TlsListener(address, this.certificate, () => {
      this.listeners.delete(listener);
    });
    this.listeners.add(listener);
    return listener;
  }

  /** Replaces the certificate for new connections. Throws `usage` if it is invalid. */
  async renew(certificate: Certificate): Promise<void> {
    checkCertificate(certificate);
    this.certificate = certificate;
    await Promise.all([...this.listeners].map((listener) => listener.renew(certificate)));
  }
}

/** Connects and completes the TLS handshake, which verifies the server's certificate. */
async function connectTls(
  endpoint: Address,
  { certificateAuthorities, hostname }:
    & Pick<TlsOptions, "certificateAuthorities">
    & Pick<Address, "hostname">,
  signal?: AbortSignal,
): Promise<Deno.TlsConn> {
  const trusted = certificateAuthorities === null ? {} : { caCerts: [...certificateAuthorities] };
  const plain = await connect(endpoint, signal);
  // This cannot be set once TLS has started. Without it, small frames would wait for TCP
  // acknowledgements.
  plain.setNoDelay(true);
  const secured = Deno.startTls(plain, { hostname, ...trusted });
  // The plain socket must be closed here, because it stays open if the host name is invalid for
  // TLS.
  const connection = await secured.finally(() => plain[Symbol.dispose]());
  try {
    await connection.handshake();
  } catch (thrown) {
    connection.close();
    throw thrown;
  }
  return connection;
}

/** Throws `usage` if a certificate or its key is unreadable, or if they do not match. */
export function checkCertificate(certificate: Certificate): void {
  try {
    Deno.listenTls({ hostname: "127.0.0.1", port: 0, ...certificate }).close();
  } catch (thrown) {
    const reason = thrown instanceof Error ? thrown.message : String(thrown);
    throw new TrilogError("usage", `Cannot use TLS certificate: ${reason}`, { cause: thrown });
  }
}

/**
 * The initial delay before rebinding a port that the system has not released yet. It doubles with
 * each attempt.
 */
const REBIND_MS = 1;
const MAX_REBIND_MS = 128;

/**
 * The system's codes for temporary errors: the port is still in use, no descriptors are free, or
 * the machine does not have the address at the moment.
 */
const TRANSIENT_CODES: readonly unknown[] = ["EADDRINUSE", "EMFILE", "ENFILE", "EADDRNOTAVAIL"];

/**
 * The limit on accepted connections with an unfinished handshake, which Deno cannot close. At this
 * limit, the port switches to a listener that can close such connections but needs nearly twice the
 * CPU time.
 */
const MAX_PENDING_HANDSHAKES = 512;

class TlsListener implements Listener {
  readonly address: string;
  private readonly endpoint: Address;
  private listener: Deno.TlsListener | GuardedTlsListener;
  private renewing: Promise<void> | null = null;
  private pendingHandshakes = 0;
  private closed = false;
  /** Whether the port is bound. It is false while the port is being rebound. */
  private isBound = true;

  constructor(
    requested: string,
    private certificate: Certificate,
    private readonly onClosed: () => void,
  ) {
    const { hostname, port } = parseAddress(requested);
    this.listener = bindOrThrow(
      requested,
      () => Deno.listenTls({ hostname, port, ...certificate }),
    );
    this.endpoint = { hostname, port: this.listener.addr.port };
    this.address = formatAddress(this.endpoint);
  }

  async accept(): Promise<Socket> {
    for (;;) {
      const { listener } = this;
      try {
        const accepted = await listener.accept();
        if (!("handshake" in accepted)) return accepted;
        this.pendingHandshakes += 1;
        if (this.pendingHandshakes === MAX_PENDING_HANDSHAKES) void this.renew(this.certificate);
        return withFirstReadCallback(systemSocket(accepted), () => this.pendingHandshakes -= 1);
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

  /** Closes the listener if it is bound. The runtime throws if a listener is closed twice. */
  private unbind(): void {
    if (this.isBound) this.listener.close();
    this.isBound = false;
  }

  /**
   * Rebinds the port with a new certificate. The port is closed for about a millisecond, and
   * affected clients redial.
   */
  async renew(certificate: Certificate): Promise<void> {
    this.certificate = certificate;
    while (this.renewing !== null) await this.renewing;
    this.renewing = this.rebind();
    await this.renewing;
    this.renewing = null;
  }

  private async rebind(): Promise<void> {
    this.unbind();
    let delayMs = REBIND_MS;
    while (!this.closed) {
      await sleep(systemClock, delayMs);
      delayMs = Math.min(delayMs * 2, MAX_REBIND_MS);
      try {
        this.listener = this.pendingHandshakes < MAX_PENDING_HANDSHAKES
          ? Deno.listenTls({ ...this.endpoint, ...this.certificate })
          : await guardedListener(this.endpoint, this.certificate);
        this.isBound = true;
        if (this.closed) this.unbind();
        return;
      } catch (thrown) {
        const { name, code } = thrown as { name?: string; code?: string };
        if (name !== "AddrInUse" && !TRANSIENT_CODES.includes(code)) throw thrown;
      }
    }
  }
}

/** Creates the fallback listener. Its module is loaded lazily, because few processes need it. */
async function guardedListener(
  endpoint: Address,
  certificate: Certificate,
): Promise<GuardedTlsListener> {
  const { GuardedTlsListener } = await import("./tls_handshakes.ts");
  return await GuardedTlsListener.listen(endpoint, certificate);
}

/** Calls `onFirstRead` when the first read finishes, unless this side has closed the socket before. */
function withFirstReadCallback(socket: Socket, onFirstRead: () => void): Socket {
  let isFirstRead = true;
  let isClosed = false;
  return wrappedSocket(socket, {
    read(into) {
      if (!isFirstRead) return socket.read(into);
      isFirstRead = false;
      return socket.read(into).finally(() => {
        if (!isClosed) onFirstRead();
      });
    },
    close() {
      isClosed = true;
      socket.close();
    },
  });
}
