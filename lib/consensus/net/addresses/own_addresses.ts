/**
 * This module lets a server connect to itself. Its advertised address may be the external side of a
 * port mapping, which is unreachable from inside, so it connects to its bound address instead.
 */

import { isWildcard, withHost } from "./address.ts";
import type { Sockets } from "../socket.ts";

/**
 * Wraps `sockets`. `boundOf` returns the bound address for one of this server's advertised
 * addresses, and undefined for any other address.
 */
export function bypassingOwnAddresses(
  sockets: Sockets,
  boundOf: (advertised: string) => string | undefined,
): Sockets {
  return {
    listen: (address) => sockets.listen(address),
    connect(address, signal) {
      const bound = boundOf(address);
      if (bound === undefined) return sockets.connect(address, signal);
      return sockets.connect(dialable(bound), signal, address);
    },
  };
}

function dialable(bound: string): string {
  if (!isWildcard(bound)) return bound;
  // Containers often lack ::1. The runtime's listener on [::] accepts IPv4 as well.
  return withHost(bound, "127.0.0.1");
}
