/** Tests and benchmarks that need no replication share this way to start a server. */

import type { Harness } from "./harness.ts";

/** Starts a server, and returns its address once its broker has registered. */
export async function startServer(harness: Harness, ...flags: string[]): Promise<string> {
  const data = harness.temporaryDirectory();
  const server = harness.start(
    "server",
    "--data",
    data,
    "--listen",
    "127.0.0.1:0",
    "--json",
    ...flags,
  );
  await server.line("stderr", /registered/);
  return JSON.parse((await server.line("stdout", /./)).text).address;
}
