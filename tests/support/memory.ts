/**
 * This module measures the live memory of this process. It forces a garbage collection first,
 * because the runtime collects at unpredictable times.
 */

import { setFlagsFromString } from "node:v8";
import { runInNewContext } from "node:vm";

setFlagsFromString("--expose-gc");
export const collectGarbage: () => void = runInNewContext("gc");

/** Returns the bytes used by buffers and the bytes used by all other values. */
export function heldMemory(): { readonly buffersBytes: number; readonly heapBytes: number } {
  collectGarbage();
  const { external, heapUsed } = Deno.memoryUsage();
  return { buffersBytes: external, heapBytes: heapUsed };
}
