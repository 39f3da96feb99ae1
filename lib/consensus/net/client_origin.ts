/**
 * Which address of a server is announced to a client that cannot find one by itself, as a Kafka client
 * cannot. A server behind a port mapping has two: the advertised one inside its network, and the
 * public one outside. The connection on which the client asks decides.
 */

import { isLoopbackHost, isWildcard, parseAddress, withHost } from "./address.ts";
import type { Socket } from "./socket.ts";

/** Where a connection comes from, as far as the server can tell. */
export interface ClientOrigin {
  /** The connection came through a port mapping or a tunnel. */
  readonly isOutside: boolean;
  /** The host at which the client reaches a server of this machine that advertises no address. */
  readonly host: string;
}

export interface ServerAddresses {
  /** The advertised address; a wildcard where the server has none. */
  readonly address: string;
  /** The address outside the port mapping; empty or absent where there is none. */
  readonly publicAddress?: string | undefined;
}

/** What a server knows about the way on which a connection arrived. */
export interface Arrival {
  /** Null where the server has no public listener; else whether that one accepted the connection. */
  readonly onPublicListener: boolean | null;
  /** The default gateways of the server's network. Docker's proxy connects from one of them. */
  readonly gateways: () => readonly string[];
}

/** A public listener makes the answer exact. Without one, the source address has to tell. */
export function originOf(
  { remote, local = "" }: Pick<Socket, "remote" | "local">,
  { onPublicListener, gateways }: Arrival,
): ClientOrigin {
  const source = hostOf(remote);
  const isForwarded = isLoopbackHost(source) || gateways().includes(source);
  const host = isForwarded || local === "" ? "localhost" : hostOf(local);
  return { isOutside: onPublicListener ?? isForwarded, host };
}

/** The address of `server` for a client of this origin. */
export function announcedAddress(server: ServerAddresses, origin: ClientOrigin): string {
  const { address, publicAddress = "" } = server;
  if (origin.isOutside && publicAddress !== "") return publicAddress;
  return isWildcard(address) ? withHost(address, origin.host) : address;
}

/** A listener on `[::]` reports the addresses of IPv4 connections in their IPv6 form. */
function hostOf(address: string): string {
  return address === "" ? "" : parseAddress(address).hostname.replace(/^::ffff:(?=\d+\.)/, "");
}
