/**
 * This module allocates ports for real processes. Several test files run in parallel, and the port
 * of a killed server must still be free when it restarts. Each test file therefore locks its own
 * range of ports, below the system's ephemeral ports.
 */

import { join } from "@std/path";

/**
 * The first port of the block that the servers in tests/releases/RELEASE/stored used. When their
 * data is opened at other addresses, they briefly connect to the old ones, so no test may listen
 * there.
 */
export const STORED_PORTS = 11_600;

const FIRST_PORT = 12_000;
const RANGE_PORTS = 2_000;
const RANGES = 10;
/** The number of consecutive ports that `trilog up` may use. */
const BLOCK_PORTS = 400;

// The range is locked when the test file is loaded, and stays locked until the file finishes.
const first = takeRange();
let next = first;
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

function takeRange(): number {
  const directory = join(Deno.env.get("TMPDIR") ?? "/tmp", "trilog-test-ports");
  Deno.mkdirSync(directory, { recursive: true });
  const open = (range: number) =>
    Deno.openSync(join(directory, String(range)), { create: true, write: true });
  for (let range = 0; range < RANGES; range += 1) {
    const file = open(range);
    if (file.tryLockSync(true)) return FIRST_PORT + range * RANGE_PORTS;
    file.close();
  }
  // All ranges are in use, which happens on a machine with many cores. Wait for one of them.
  const range = Deno.pid % RANGES;
  open(range).lockSync(true);
  return FIRST_PORT + range * RANGE_PORTS;
}

export function isFree(port: number): boolean {
  try {
    Deno.listen({ hostname: "127.0.0.1", port }).close();
    return true;
  } catch {
    return false;
  }
}
