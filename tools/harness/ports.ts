/**
 * This module allocates ports for real processes. Several test files run in parallel, and the port
 * of a killed server must still be free when it restarts. Each test file therefore locks its own
 * range of ports, below the system's ephemeral ports.
 */

/**
 * The first port of the block that the servers in tests/releases/RELEASE/stored used. When their
 * data is opened at other addresses, they briefly connect to the old ones, so no test may listen
 * there.
 */
export const STORED_PORTS = 11_600;

const FIRST_PORT = 12_000;
/** A range has room for five blocks, beside the port that locks it. */
const RANGE_PORTS = 2_010;
const RANGES = 10;
/** The number of consecutive ports that `trilog up` may use. */
const BLOCK_PORTS = 400;
const RETRY_MS = 200;

// The range is locked when the test file is loaded, and stays locked until the file finishes.
const first = takeRange();
let next = first + 1;
let end = first + RANGE_PORTS;

/** Returns a free loopback port that has not been returned before. */
export function freePort(): number {
  while (next < end) {
    const port = next++;
    if (isFree(port)) return port;
  }
  throw new Error("this test file has used up its ports");
}

/** Returns a free address as `host:port`. */
export function freeAddress(): string {
  return `127.0.0.1:${freePort()}`;
}

/** Reserves {@link BLOCK_PORTS} consecutive ports and returns the first. */
export function portBlock(): number {
  end -= BLOCK_PORTS;
  if (next > end) throw new Error("this test file has used up its ports");
  return end;
}

/**
 * Locks a range by listening on its first port. Unlike a lock file, that works between the users of
 * a machine and leaves nothing behind. If all ranges are taken, this waits for one.
 */
function takeRange(): number {
  for (;;) {
    for (let range = RANGES - 1; range >= 0; range -= 1) {
      const port = FIRST_PORT + range * RANGE_PORTS;
      try {
        Deno.listen({ hostname: "127.0.0.1", port });
        return port;
      } catch (thrown) {
        // A script that has just entered a network namespace has no loopback address yet, and no
        // other test to compete with.
        if (thrown instanceof Deno.errors.AddrNotAvailable) return port;
        if (!(thrown instanceof Deno.errors.AddrInUse)) throw thrown;
      }
    }
    Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, RETRY_MS);
  }
}

export function isFree(port: number): boolean {
  try {
    Deno.listen({ hostname: "127.0.0.1", port }).close();
    return true;
  } catch {
    return false;
  }
}
