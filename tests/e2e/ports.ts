/**
 * Ports for real processes. Several test files run side by side, and a killed server's port must
 * still be free when it is started again: so each test file has a range of ports of its own, below
 * those that the system hands out by itself, and a lock keeps the others away from it.
 */

import { join } from "@std/path";

/**
 * The servers of tests/releases/RELEASE/stored had the block of ports that begins here. Opened at
 * other addresses, they dial these for a moment, so no test listens there.
 */
export const STORED_PORTS = 11_600;

const FIRST_PORT = 12_000;
const RANGE_PORTS = 2_000;
const RANGES = 10;
/** Ports in a row that `trilog up` may use. */
const BLOCK_PORTS = 400;

// Taken when the file is loaded, outside of any test, and held until it ends.
const first = takeRange();
let next = first;
let end = first + RANGE_PORTS;

/** A port of loopback without a listener now and that was not given out before. */
export function freePort(): number {
  while (next < end) {
    const port = next++;
    if (isFree(port)) return port;
  }
  throw new Error("this test file has used up its ports");
}

/** The same as `host:port`. */
export function freeAddress(): string {
  return `127.0.0.1:${freePort()}`;
}

/** The first of {@link BLOCK_PORTS} ports in a row that are all the caller's. */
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
  // A machine with many cores runs more test files at a time than there are ranges.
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
