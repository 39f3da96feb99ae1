/** This module runs a PostgreSQL server for one test. */

import { dirname, join } from "@std/path";
import { freePort, type Harness } from "../../../tools/harness/harness.ts";
import { findProgram } from "../../../tools/harness/programs.ts";

/** PostgreSQL does not run as root, so root runs it as an ordinary user of a new user namespace. */
const AS_USER = ["--map-user=65534", "--map-group=65534"];

/** Returns a function that starts a server and returns its URL, or null if a program is missing. */
export function findPostgres(): ((harness: Harness) => Promise<string>) | null {
  const initdb = findProgram("PostgreSQL", ["initdb"]);
  const prefix = Deno.uid() === 0
    ? [findProgram("unshare, with --map-user", ["unshare"], [...AS_USER, "true"]), ...AS_USER]
    : [];
  if (initdb === null || prefix[0] === null) return null;
  return async (harness) => {
    const data = harness.temporaryPath("data");
    const flags = [
      "-D",
      data,
      "-U",
      "app",
      "-A",
      "trust",
      "-E",
      "UTF8",
      "--no-locale",
      "--no-sync",
    ];
    await harness.startCommand(...prefix, initdb, ...flags).assertExitsWith(0, "");
    const port = freePort();
    const postgres = join(dirname(Deno.realPathSync(initdb)), "postgres");
    const server = harness.startCommand(
      ...prefix,
      postgres,
      "-D",
      data,
      "-F",
      "-h",
      "127.0.0.1",
      "-p",
      `${port}`,
      "-k",
      "",
    );
    await server.line("stderr", /ready to accept connections/);
    return `postgres://app@127.0.0.1:${port}/postgres`;
  };
}
