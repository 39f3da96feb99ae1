/**
 * This module counts the bytes that a server of any build allocates on V8's heap. It adds up V8's
 * trace, which has a line for each collection. `total_allocated_bytes` of the heap's statistics is
 * several times too high in a process that forces collections, as servers do.
 */

import { join } from "@std/path";
import type { RunningProcess } from "../../harness/harness.ts";

/** These words precede the server's command. Without `stdbuf`, the trace would arrive late. */
export const WITH_ALLOCATIONS = [
  "env",
  "DENO_V8_FLAGS=--trace-gc-nvp",
  `NODE_OPTIONS=--require "${join(import.meta.dirname!, "allocations.cjs")}"`,
  ...["stdbuf", "-oL"],
];

/** Returns the bytes since the start of the process. */
export async function allocatedBy(server: RunningProcess): Promise<number> {
  const from = server.lines("stdout").length;
  server.signal("SIGWINCH");
  await server.line("stdout", /^collected$/, { from });
  const counts = [...server.text("stdout").matchAll(/"allocated": ?(\d+)/g)];
  const bytes = counts.reduce((sum, [, count]) => sum + Number(count), 0);
  if (bytes > 0 && Number.isSafeInteger(bytes)) return bytes;
  throw new Error(`Cannot count allocations: V8's trace adds up to ${bytes}. Check its format`);
}
