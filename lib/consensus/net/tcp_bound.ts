/**
 * This module provides sockets to a node that runs inside an application, in Deno or Node.js. It
 * binds the port in advance, because `Sockets.listen` is synchronous and Node.js binds asynchronously.
 */

import { createPrivateKey, X509Certificate } from "node:crypto";
import { createServer } from "node:net";
import { assert } from "../../base/assert.ts";
import { TrilogError } from "../../base/errors.ts";
import { parseAddress } from "./addresses/address.ts";
import type { Listener, Sockets } from "./socket.ts";
import { connectTcp, listenError, tcpSockets } from "./tcp.ts";
import { connectNode } from "./tcp_node.ts";
import { NodeListener, SERVER_OPTIONS } from "./tcp_node_listener.ts";
import { listenGuarded } from "./tls/tls_handshakes.ts";

/** The certificate authority, this node's certificate and its key, each as PEM text. */
export interface PemTexts {
  readonly ca: string;
  readonly cert: string;
  readonly key: string;
}

export interface BoundSockets {
  /** Its `listen` returns the listener that is already bound. */
  readonly sockets: Sockets;
  /** Releases the port, unless the listener has been closed already. */
  close(): void;
}

/** Rejects with `address_in_use` or `invalid_argument`, or with `unavailable` for an unresolved name. */
export async function bindSockets(listen: string, tls: PemTexts | null): Promise<BoundSockets> {
  if (tls !== null) checkPemTexts(tls);
  const listener = await bind(listen, tls).catch((thrown) => {
    throw isUnresolved(thrown.cause) ? unresolvedError(listen, thrown.cause) : thrown;
  });
  let isClosed = false;
  const close = () => {
    if (!isClosed) listener.close();
    isClosed = true;
  };
  const sockets: Sockets = {
    connect: tls === null ? connectTcp : tlsConnector(tls.ca),
    listen() {
      assert(!isClosed, "the port is still bound");
      return { address: listener.address, accept: () => listener.accept(), close };
    },
  };
  return { sockets, close };
}

async function bind(address: string, tls: PemTexts | null): Promise<Listener> {
  if (tls === null && typeof Deno !== "undefined") return tcpSockets.listen(address);
  const endpoint = parseAddress(address);
  try {
    if (tls !== null) return await listenGuarded(endpoint, { cert: tls.cert, key: tls.key });
    return await new NodeListener(createServer(SERVER_OPTIONS), "connection").bind(endpoint);
  } catch (thrown) {
    throw listenError(address, thrown);
  }
}

/** Deno's own API reports a failed lookup only in its message, which on Windows has Winsock's number. */
function isUnresolved(thrown: unknown): boolean {
  const { syscall, message } = Object(thrown);
  return syscall === "getaddrinfo" || /failed to lookup address|os error 1100[1-4]/.test(message);
}

/** The name of a container is often published only some seconds after the container has started. */
function unresolvedError(address: string, cause: unknown): TrilogError {
  const reason = "its host name does not resolve. Try again if the name is new, " +
    "or set the option listen to an IP address, such as 0.0.0.0 with the same port";
  return new TrilogError("unavailable", `Cannot listen on ${address}: ${reason}`, { cause });
}

/** Deno's own API cannot abort a handshake, so a paused peer would keep the process from exiting. */
function tlsConnector(ca: string): Sockets["connect"] {
  return async (address, signal, certifiedAs = address) => {
    const tls = { certificateAuthorities: [ca], hostname: parseAddress(certifiedAs).hostname };
    return await connectNode(parseAddress(address), { tls, signal });
  };
}

/** The runtimes would report some of these mistakes only as failed connections. */
function checkPemTexts({ ca, cert, key }: PemTexts): void {
  parsePem("ca", "a certificate", () => new X509Certificate(ca));
  const certificate = parsePem("cert", "a certificate", () => new X509Certificate(cert));
  const privateKey = parsePem("key", "an unencrypted private key", () => createPrivateKey(key));
  if (certificate.checkPrivateKey(privateKey)) return;
  const reason =
    "it does not belong to tls.cert. Pass the key that was created with that certificate";
  throw new TrilogError("invalid_argument", `Cannot use tls.key: ${reason}`);
}

function parsePem<T>(field: keyof PemTexts, expected: string, parse: () => T): T {
  try {
    return parse();
  } catch (cause) {
    const reason =
      `it is not ${expected} in PEM format. Pass the contents of the file, not its path`;
    throw new TrilogError("invalid_argument", `Cannot use tls.${field}: ${reason}`, { cause });
  }
}
