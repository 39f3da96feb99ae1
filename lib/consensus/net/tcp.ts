/**
 * TCP itself: the only file of `lib/consensus/net` that touches the operating system.
 *
 * `node:net` is a quarter slower than `Deno.listen` here.
 */

import { TrilogError } from "../../base/errors.ts";
import { formatAddress, parseAddress } from "./address.ts";
import type { Listener, Socket, Sockets } from "./socket.ts";

/** The machine's own network. */
export const tcpSockets: Sockets = { connect: connectTcp, listen: listenTcp };

/** See {@link Sockets.connect}. */
export async function connectTcp(address: string, signal?: AbortSignal): Promise<Socket> {
  const where = parseAddress(address);
  if (typeof Deno === "undefined") {
    return await (await import("./tcp_node.ts")).connectNode(where, { signal });
  }
  return systemSocket(await Deno.connect({ ...where, ...(signal && { signal }) }));
}

/** The runtime's connections have the methods of a socket. */
export function systemSocket(connection: Deno.TcpConn | Deno.TlsConn): Socket {
  const remote = formatAddress(connection.remoteAddr as Deno.NetAddr);
  const local = formatAddress(connection.localAddr as Deno.NetAddr);
  if ("setNoDelay" in connection) connection.setNoDelay(true);
  return Object.assign(connection, { remote, local, encrypted: "handshake" in connection });
}

function listenTcp(address: string): Listener {
  const wanted = parseAddress(address);
  const listener = bound(address, () => Deno.listen(wanted));
  return {
    address: formatAddress({ hostname: wanted.hostname, port: listener.addr.port }),
    accept: async () => systemSocket(await listener.accept()),
    close: () => listener.close(),
  };
}

/** The listener that `listen` makes at `address`; throws as {@link Sockets.listen} says. */
export function bound<T>(address: string, listen: () => T): T {
  try {
    return listen();
  } catch (thrown) {
    const taken = thrown instanceof Deno.errors.AddrInUse;
    const state = taken ? "the address is in use" : String(thrown);
    const code = taken ? "address_in_use" : "invalid_argument";
    throw new TrilogError(code, `Cannot listen on ${address}: ${state}`, { cause: thrown });
  }
}

/** The runtime's errors for an address or connection without a process behind it: Deno's, Node's. */
const REFUSAL_NAMES: readonly unknown[] = ["ConnectionRefused", "ConnectionReset", "BrokenPipe"];
const REFUSAL_CODES: readonly unknown[] = ["ECONNREFUSED", "ECONNRESET", "EPIPE"];

/** Whether a connect, read or write failed because no process is there (any more). */
export function isRefusal(thrown: unknown): boolean {
  if (!(thrown instanceof Error)) return false;
  const { name, code } = thrown as Error & { code?: unknown };
  return REFUSAL_NAMES.includes(name) || REFUSAL_CODES.includes(code);
}

/** Names of the runtime's errors for a connection that has ended before it was accepted. */
const RESETS: readonly string[] = ["NotConnected", "ConnectionAborted", "ConnectionReset"];

/** Whether an accept failed because of that one connection: the next may succeed at once. */
export function isReset(thrown: unknown): boolean {
  return thrown instanceof Error && RESETS.includes(thrown.name);
}
