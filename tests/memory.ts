/** What this process holds in memory: without garbage, which is collected when the runtime likes. */

import { setFlagsFromString } from "node:v8";
import { runInNewContext } from "node:vm";

setFlagsFromString("--expose-gc");
export const collectGarbage: () => void = runInNewContext("gc");

/** Bytes of all buffers, and those of all other values. */
export function heldMemory(): { readonly buffersBytes: number; readonly heapBytes: number } {
  collectGarbage();
  const { external, heapUsed } = Deno.memoryUsage();
  return { buffersBytes: external, heapBytes: heapUsed };
}
