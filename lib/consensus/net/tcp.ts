/**
 * The operating system's TCP implements the socket interfaces here. The listener uses
 * `Deno.listen`, because `node:net` is 25 % slower for this workload.
 */

import { isError, TrilogError } from "../../base/errors.ts";
import { connect } from "../../base/platform/deno_connect.ts";
import { formatAddress, parseAddress } from "./addresses/address.ts";
import type { Listener, Socket, Sockets } from "./socket.ts";

/** The operating system's TCP sockets. */
export const tcpSockets: Sockets = { connect: connectTcp, listen: listenTcp };

/** See {@link Sockets.connect}. */
export async function connectTcp(address: string, signal?: AbortSignal): Promise<Socket> {
  const endpoint = parseAddress(address);
  if (typeof Deno === "undefined") {
    return await (await import("./tcp_node.ts")).connectNode(endpoint, { signal });
  }
  return plainSocket(await connect(endpoint, signal));
}

function plainSocket(connection: Deno.TcpConn): Socket {
  connection.setNoDelay(true);
  return systemSocket(connection);
}

/**
 * Adapts a runtime connection, which already has the methods of a socket. The caller must have turned
 * off Nagle's algorithm, or a frame would wait up to 40 ms for the previous one's acknowledgement.
 */
export function systemSocket(connection: Deno.TcpConn | Deno.TlsConn): Socket {
  const remote = formatAddress(connection.remoteAddr as Deno.NetAddr);
  const local = formatAddress(connection.localAddr as Deno.NetAddr);
  return Object.assign(connection, { remote, local, encrypted: "handshake" in connection });
}

function listenTcp(address: string): Listener {
  const requested = parseAddress(address);
  const listener = bindOrThrow(address, () => Deno.listen(requested));
  return {
    address: formatAddress({ hostname: requested.hostname, port: listener.addr.port }),
    accept: async () => plainSocket(await listener.accept()),
    close: () => listener.close(),
  };
}

/** Calls `listen` and converts its errors to those of {@link Sockets.listen}. */
export function bindOrThrow<T>(address: string, listen: () => T): T {
  try {
    return listen();
  } catch (thrown) {
    throw listenError(address, thrown);
  }
}

/** Converts either runtime's error to that of {@link Sockets.listen}. */
export function listenError(address: string, thrown: unknown): TrilogError {
  const { name, code } = Object(thrown);
  const isInUse = name === "AddrInUse" || code === "EADDRINUSE";
  const isForeign = name === "AddrNotAvailable" || code === "EADDRNOTAVAIL";
  const otherReason = isForeign ? "this machine does not have that address" : thrown;
  const message = `Cannot listen on ${address}: ${isInUse ? "the address is in use" : otherReason}`;
  return new TrilogError(isInUse ? "address_in_use" : "invalid_argument", message, {
    cause: thrown,
  });
}

/**
 * The error names (Deno) and codes (Node.js) which show that no process is behind an address or
 * connection.
 */
const REFUSAL_NAMES: readonly unknown[] = ["ConnectionRefused", "ConnectionReset", "BrokenPipe"];
const REFUSAL_CODES: readonly unknown[] = ["ECONNREFUSED", "ECONNRESET", "EPIPE"];

/** Whether a connect, read or write failed because no process is at the other end. */
export function isRefusal(thrown: unknown): boolean {
  if (!isError(thrown)) return false;
  const { name, code } = thrown as Error & { code?: unknown };
  return REFUSAL_NAMES.includes(name) || REFUSAL_CODES.includes(code);
}

/** Returns the runtime's description of a failed connect, without the number that Deno appends. */
export function connectFailure(thrown: unknown): string {
  const text = isError(thrown) ? thrown.message : String(thrown);
  return text.replace(/ \(os error \d+\)$/, "");
}

/** The runtime's error names for a connection that ended before it was accepted. */
const RESETS: readonly string[] = ["NotConnected", "ConnectionAborted", "ConnectionReset"];

/**
 * Whether an accept failed only because of that one connection, so that the next may succeed
 * immediately.
 */
export function isReset(thrown: unknown): boolean {
  return thrown instanceof Error && RESETS.includes(thrown.name);
}
