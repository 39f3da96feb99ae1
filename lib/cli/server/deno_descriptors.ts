/** This module divides a process's file descriptor limit between files and connections. */

import { displayText } from "../../base/bytes.ts";
import { TrilogError } from "../../base/errors.ts";
import { limits } from "../../base/limits.ts";

/** A limit of at least this value is enough for thousands of partitions. */
const LARGE_LIMIT = 16_384;

/**
 * The descriptor budget of a process. Descriptors that are not in the budget are reserved for the
 * runtime and for outgoing connections.
 */
export interface DescriptorShares {
  /** The maximum number of open files in the data directory. */
  readonly files: number;
  /** The maximum number of connections from peers and clients. */
  readonly connections: number;
  /** The maximum number of connections to the HTTP API. */
  readonly httpConnections: number;
}

/**
 * Returns this process's descriptor limit (`ulimit -n`). Deno raises the soft limit to the hard
 * limit at startup. Reading `/proc/self/limits` requires all Deno permissions, so there are two
 * other sources. The self-extracting launcher passes the limit in an environment variable, and a
 * compiled binary gets it from a shell.
 */
export function descriptorLimit(): number {
  const shell = () => new Deno.Command("sh", { args: ["-c", "ulimit -n"] }).outputSync().stdout;
  const sources = [
    () => parseNumber(Deno.env.get("TRILOG_OPEN_FILES") ?? ""),
    () => parseLimit(Deno.readTextFileSync("/proc/self/limits")),
    () => parseNumber(displayText(shell())),
  ];
  for (const readLimit of sources) {
    try {
      const limit = readLimit();
      if (limit !== null) return limit;
    } catch {
      // This source is not permitted or does not exist, so try the next one.
    }
  }
  // The limit is unknown, so a safe default is used. On macOS, Deno raises the limit to at least
  // twice this default.
  return 4_096;
}

function parseNumber(text: string): number | null {
  return /^\s*\d+\s*$/.test(text) ? Number(text) : null;
}

/**
 * Returns the soft limit on open files from the text of `/proc/PID/limits`, or null if there is
 * none.
 */
export function parseLimit(text: string): number | null {
  const limit = /^Max open files\s+(\d+)\s/m.exec(text);
  return limit === null ? null : Number(limit[1]);
}

/**
 * Divides the limit. Files take priority, because a refused connection is retried, whereas a file
 * that cannot be opened stops a partition. `withHttp` is true if the process also serves the HTTP
 * API. Throws `usage` if the limit is too low for a server.
 */
export function shareDescriptors(limit: number, withHttp: boolean): DescriptorShares {
  const minLimit = 128;
  if (limit < minLimit) {
    const reason = `this process may open only ${limit} files, but it needs at least ${minLimit}`;
    throw new TrilogError("usage", `Cannot start: ${reason} (ulimit -n)`);
  }
  const outgoingConnections = Math.floor(limit / 16);
  // Each partition needs one open file. If more than `files` files are needed, they are closed and
  // reopened on demand.
  const files = limit < LARGE_LIMIT
    ? Math.min(Math.floor(limit / 4), 4_096)
    : Math.min(Math.floor(limit * 0.6), limits.defaultPartitions * 1.2);
  // The runtime needs descriptors for its own files, timers and signals.
  const remaining = limit - 48 - outgoingConnections - files;
  const httpShare = Math.max(Math.floor(remaining / 3), remaining - limits.connections);
  const http = withHttp ? Math.min(httpShare, limits.httpConnections) : 0;
  return {
    files,
    connections: Math.min(remaining - http, limits.connections),
    httpConnections: http,
  };
}
