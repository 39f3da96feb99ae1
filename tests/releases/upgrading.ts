/** This module replaces the servers of a running cluster with those of another build. */

import { assertEquals } from "@std/assert";
import type { Harness } from "../../tools/harness/harness.ts";
import type { QueueCluster, Server } from "../../tools/harness/queue_cluster.ts";

/** Stops a server and restarts it with another build. */
export async function replace(
  harness: Harness,
  server: Pick<Server, "args" | "process">,
  build: string,
  isKilled: boolean,
): Promise<void> {
  if (isKilled) await server.process.kill();
  else assertEquals(await server.process.terminate(), 0, server.process.text("stderr"));
  server.process = harness.startCommand(build, ...server.args);
  await server.process.line("stderr", /listening|serving|started/).catch(() => {});
}

export async function settled(cluster: QueueCluster): Promise<void> {
  await cluster.ready();
  await cluster.allOk();
}
