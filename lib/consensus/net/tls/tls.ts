/**
 * This module implements the socket interfaces over TLS. The certificate and the CAs can be replaced
 * while the process runs. Open connections keep the certificate with which they started.
 */

import { TrilogError } from "../../../base/errors.ts";
import { connect } from "../../../base/platform/deno_connect.ts";
import { unrefOperation } from "../../../base/platform/deno_unref.ts";
import { onlyCertificates } from "../../../base/text/pem_blocks.ts";
import { systemClock } from "../../../base/time/system_clock.ts";
import { rejectionOf } from "../../../base/tls_rejection.ts";
import { type Address, parseAddress } from "../addresses/address.ts";
import type { Listener, Socket, Sockets } from "../socket.ts";
import { systemSocket } from "../tcp.ts";
import { type Certificate, listenTls, type TlsListener } from "./tls_listener.ts";

export type { Certificate };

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
    this.certificateAuthorities = options.certificateAuthorities?.map(onlyCertificates) ?? null;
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
    const listener = listenTls(address, this.certificate);
    this.listeners.add(listener);
    return {
      address: listener.address,
      accept: () => listener.accept(),
      close: () => {
        this.listeners.delete(listener);
        listener.close();
      },
    };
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
  const handshake = connection.handshake();
  // The handshake cannot be cancelled, so a silent server would keep this process alive for ever.
  const abandon = () => unrefOperation(handshake);
  if (signal?.aborted) abandon();
  signal?.addEventListener("abort", abandon);
  try {
    await handshake;
  } catch (thrown) {
    connection.close();
    throw thrown;
  } finally {
    signal?.removeEventListener("abort", abandon);
  }
  return connection;
}

/** Throws `usage` if a certificate or its key is unreadable, or if they do not match. */
export function checkCertificate(certificate: Certificate): void {
  try {
    Deno.listenTls({ hostname: "127.0.0.1", port: 0, ...certificate }).close();
  } catch (thrown) {
    const text = thrown instanceof Error ? thrown.message : String(thrown);
    const reason = text.includes("UnsupportedCertVersion")
      ? "it has version 1, which cannot name a host. Issue it again with a subjectAltName"
      : text;
    throw new TrilogError("usage", `Cannot use TLS certificate: ${reason}`, { cause: thrown });
  }
}
