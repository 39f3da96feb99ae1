/**
 * This module turns off Nagle's algorithm for the connections that `Deno.listenTls` accepts, for
 * which Deno has no call. They inherit the option from their listener, on which the C library sets it.
 */

const SYMBOLS = {
  getsockname: { parameters: ["i32", "buffer", "buffer"], result: "i32" },
  getpeername: { parameters: ["i32", "buffer", "buffer"], result: "i32" },
  getsockopt: { parameters: ["i32", "i32", "i32", "buffer", "buffer"], result: "i32" },
  setsockopt: { parameters: ["i32", "i32", "i32", "buffer", "u32"], result: "i32" },
} as const;

type SocketCalls = Deno.DynamicLibrary<typeof SYMBOLS>["symbols"];

const LIBRARIES: Readonly<Record<string, string>> = {
  linux: "libc.so.6",
  darwin: "/usr/lib/libSystem.B.dylib",
};

const [IPPROTO_TCP, TCP_NODELAY, OPTION_BYTES] = [6, 1, 4];
/** The size of `sockaddr_storage`, and the position of the port in both IPv4's and IPv6's form. */
const [ADDRESS_BYTES, PORT_OFFSET] = [128, 2];
const MAX_DESCRIPTORS = 2 ** 20;

let loaded: SocketCalls | null = null;

/**
 * Loads the C library, and returns whether {@link setNoDelayOnListener} can work. Call it once before
 * the permission to load libraries is revoked.
 */
export function loadSocketCalls(): boolean {
  if (loaded !== null) return true;
  // The client library loads this module in Node.js too, so it cannot import `deno_os.ts`.
  const library = LIBRARIES[Deno.build.os];
  const mayLoad = Deno.permissions.querySync({ name: "ffi" }).state === "granted";
  if (library === undefined || !mayLoad) return false;
  try {
    loaded = Deno.dlopen(library, SYMBOLS).symbols;
  } catch {
    // The system has another C library.
  }
  return loaded !== null;
}

/**
 * Sets `TCP_NODELAY` on the listener that this process has just opened on a port, and returns whether
 * it could. Deno does not reveal the descriptor, but the system has assigned the lowest free one, so
 * the search for it is short.
 */
export function setNoDelayOnListener(port: number): boolean {
  if (loaded === null) return false;
  for (let descriptor = 0; descriptor < MAX_DESCRIPTORS; descriptor += 1) {
    if (!usesNagle(loaded, descriptor) || listeningPortOf(loaded, descriptor) !== port) continue;
    loaded.setsockopt(descriptor, IPPROTO_TCP, TCP_NODELAY, Int32Array.of(1), OPTION_BYTES);
    return !usesNagle(loaded, descriptor);
  }
  return false;
}

/** It is false for a descriptor that is no TCP socket. */
function usesNagle({ getsockopt }: SocketCalls, descriptor: number): boolean {
  const [value, size] = [new Int32Array(1), Uint32Array.of(OPTION_BYTES)];
  return getsockopt(descriptor, IPPROTO_TCP, TCP_NODELAY, value, size) === 0 && value[0] === 0;
}

/** A listener is recognised by having no peer, because macOS lacks `SO_ACCEPTCONN`. */
function listeningPortOf(calls: SocketCalls, descriptor: number): number | null {
  const address = new Uint8Array(ADDRESS_BYTES);
  if (calls.getpeername(descriptor, address, Uint32Array.of(ADDRESS_BYTES)) === 0) return null;
  calls.getsockname(descriptor, address, Uint32Array.of(ADDRESS_BYTES));
  return new DataView(address.buffer).getUint16(PORT_OFFSET);
}
