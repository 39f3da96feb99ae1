/**
 * Lets a server reach itself. Its advertised address may be the outer side of a port mapping, which
 * leads nowhere from the inside, so it connects to the address on which it listens instead.
 */

import { isWildcard, withHost } from "./address.ts";
import type { Sockets } from "./socket.ts";

/** `boundOf` gives the listening address for an advertised one of this machine, else undefined. */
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
