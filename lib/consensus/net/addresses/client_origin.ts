/**
 * This module chooses which address of a server to announce to a client that cannot discover one
 * itself, such as a Kafka client. A server behind a port mapping has two addresses: the advertised
 * address inside its network and the public address outside. The choice depends on the connection
 * over which the client asks.
 */

import { isLoopbackHost, isWildcard, parseAddress, withHost } from "./address.ts";
import type { Socket } from "../socket.ts";

/** The origin of a connection, as far as the server can determine it. */
export interface ClientOrigin {
  /** Whether the connection came through a port mapping or a tunnel. */
  readonly isOutside: boolean;
  /** The host at which the client reaches a server of this machine that advertises no address. */
  readonly host: string;
}

export interface ServerAddresses {
  /** The advertised address. It is a wildcard if the server advertises none. */
  readonly address: string;
  /** The address outside the port mapping. It is empty or absent if there is none. */
  readonly publicAddress?: string | undefined;
}

/** The facts that a server knows about how a connection arrived. */
export interface Arrival {
  /**
   * Whether the public listener accepted the connection. It is null if the server has no public
   * listener.
   */
  readonly onPublicListener: boolean | null;
  /** The default gateways of the server's network. Docker's proxy connects from one of them. */
  readonly gateways: () => readonly string[];
}

/**
 * Returns the origin of a connection. The result is exact if the server has a public listener, and
 * is otherwise inferred from the source address.
 */
export function originOf(
  { remote, local = "" }: Pick<Socket, "remote" | "local">,
  { onPublicListener, gateways }: Arrival,
): ClientOrigin {
  const source = hostOf(remote);
  const isForwarded = isLoopbackHost(source) || gateways().includes(source);
  const host = isForwarded || local === "" ? "localhost" : hostOf(local);
  return { isOutside: onPublicListener ?? isForwarded, host };
}

/** Returns the address of `server` to announce to a client of this origin. */
export function announcedAddress(server: ServerAddresses, origin: ClientOrigin): string {
  const { address, publicAddress = "" } = server;
  if (origin.isOutside && publicAddress !== "") return publicAddress;
  return isWildcard(address) ? withHost(address, origin.host) : address;
}

/**
 * Returns the host of an address. A listener on `[::]` reports IPv4 addresses in IPv6 form, which
 * is converted back.
 */
function hostOf(address: string): string {
  return address === "" ? "" : parseAddress(address).hostname.replace(/^::ffff:(?=\d+\.)/, "");
}
