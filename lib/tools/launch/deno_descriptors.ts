/** How many files and connections a server may have open, by the limit of its process. */

import { displayText } from "../../base/bytes.ts";
import { TrilogError } from "../../base/errors.ts";
import { limits } from "../../base/limits.ts";

/** From here on there is enough for thousands of partitions. */
const LARGE_LIMIT = 16_384;

/** What a process's descriptors are for; the rest is the runtime's and that of calls to others. */
export interface DescriptorShares {
  /** Files of the data directory that are open at a time. */
  readonly files: number;
  /** Connections of peers and clients. */
  readonly connections: number;
  /** Connections of the HTTP API. */
  readonly httpConnections: number;
}

/**
 * Descriptors that this process may have (`ulimit -n`; Deno has raised the soft limit to the hard
 * one when the program starts). The system's own table may be read with all permissions only; the
 * single file's shell part asks before it starts Deno, and a compiled program asks a shell.
 */
export function descriptorLimit(): number {
  const shell = () => new Deno.Command("sh", { args: ["-c", "ulimit -n"] }).outputSync().stdout;
  const sources = [
    () => parseNumber(Deno.env.get("TRILOG_OPEN_FILES") ?? ""),
    () => parseLimit(Deno.readTextFileSync("/proc/self/limits")),
    () => parseNumber(displayText(shell())),
  ];
  for (const ask of sources) {
    try {
      const limit = ask();
      if (limit !== null) return limit;
    } catch {
      // Not permitted, or not there: the next one may have it.
    }
  }
  // The system does not say: what Deno raises the limit to on macOS is at least twice this.
  return 4_096;
}

function parseNumber(text: string): number | null {
  return /^\s*\d+\s*$/.test(text) ? Number(text) : null;
}

/** The soft limit of open files in the text of `/proc/PID/limits`; null where it says none. */
export function parseLimit(text: string): number | null {
  const limit = /^Max open files\s+(\d+)\s/m.exec(text);
  return limit === null ? null : Number(limit[1]);
}

/**
 * Divides the limit. Files come before connections: a connection that is refused comes again, a
 * file that cannot be opened stops a partition. `withHttp`: the process serves the HTTP API, too.
 * Throws `usage` where the limit is too low for a server.
 */
export function shareDescriptors(limit: number, withHttp: boolean): DescriptorShares {
  const least = 128;
  if (limit < least) {
    const state = `it may open ${limit} files, at least ${least} are needed`;
    throw new TrilogError("usage", `Cannot start: ${state} (ulimit -n)`);
  }
  const calls = Math.floor(limit / 16);
  // A partition has one file; beyond this number they are closed and opened again.
  const files = limit < LARGE_LIMIT
    ? Math.min(Math.floor(limit / 4), 4_096)
    : Math.min(Math.floor(limit * 0.6), limits.usualPartitions * 1.2);
  // The runtime has files, timers and signals of its own.
  const left = limit - 48 - calls - files;
  const http = withHttp ? Math.min(Math.floor(left / 3), limits.httpConnections) : 0;
  return { files, connections: Math.min(left - http, limits.connections), httpConnections: http };
}
