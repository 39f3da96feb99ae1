/**
 * This module accepts TLS connections on a port whose certificate can be replaced. Deno's own listener
 * is the fastest, but needs the C library to turn off Nagle's algorithm. Without that library, a
 * portable listener runs TLS over plain connections.
 */

import { loadSocketCalls, setNoDelayOnListener } from "../../../base/platform/deno_no_delay.ts";
import { sleep } from "../../../base/time/clock.ts";
import { systemClock } from "../../../base/time/system_clock.ts";
import { type Address, formatAddress, parseAddress } from "../addresses/address.ts";
import { type Listener, type Socket, wrappedSocket } from "../socket.ts";
import { bindOrThrow, systemSocket, tcpSockets } from "../tcp.ts";

/** A server's certificate chain and private key, in PEM format. */
export interface Certificate {
  readonly cert: string;
  readonly key: string;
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

export interface TlsListener extends Listener {
  /** Replaces the certificate for new connections. */
  renew(certificate: Certificate): Promise<void>;
}

export function listenTls(address: string, certificate: Certificate): TlsListener {
  return loadSocketCalls()
    ? new NativeListener(address, certificate)
    : portableListener(address, certificate);
}

/** The handshake is part of the first read, so the caller's timeouts and limits apply to it. */
function portableListener(address: string, certificate: Certificate): TlsListener {
  const listener = tcpSockets.listen(address);
  const loading = import("./tls_upgrade.ts");
  let upgrade = loading.then(({ upgradeWith }) => upgradeWith(certificate));
  return {
    ...listener,
    async accept() {
      const plain = await listener.accept();
      return (await upgrade)(plain, null);
    },
    async renew(renewed) {
      await (upgrade = loading.then(({ upgradeWith }) => upgradeWith(renewed)));
    },
  };
}

function bindNative(endpoint: Address, certificate: Certificate): Deno.TlsListener {
  const listener = Deno.listenTls({ ...endpoint, ...certificate });
  if (setNoDelayOnListener(listener.addr.port)) return listener;
  listener.close();
  throw new Error("the system has refused the socket option TCP_NODELAY");
}

class NativeListener implements TlsListener {
  readonly address: string;
  private readonly endpoint: Address;
  private listener: Deno.TlsListener | Listener;
  private renewing: Promise<void> | null = null;
  private pendingHandshakes = 0;
  private closed = false;
  /** Whether the port is bound. It is false while the port is being rebound. */
  private isBound = true;

  constructor(
    requested: string,
    private certificate: Certificate,
  ) {
    const { hostname, port } = parseAddress(requested);
    this.listener = bindOrThrow(
      requested,
      () => bindNative({ hostname, port }, certificate),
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
          ? bindNative(this.endpoint, this.certificate)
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
): Promise<Listener> {
  const { listenGuarded } = await import("./tls_handshakes.ts");
  return await listenGuarded(endpoint, certificate);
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
