/** Simulated `trilog server` processes, and what `cluster status` reads from them. */

import { type Evidence, evidenceOf } from "../../lib/tools/explain/evidence.ts";
import { readContacts, readStatus } from "../../lib/tools/explain/reading.ts";
import type { DeploymentOptions } from "../../lib/tools/sim/deployment/options.ts";
import type { VirtualCluster } from "../virtual_cluster.ts";

/** The first `founders` servers run; {@link startServer} starts the others. */
export function serversOptions(founders: number, spares = 0): Partial<DeploymentOptions> {
  return {
    managers: 0,
    spares,
    growth: { founders, joinsAtMs: [], secondIsLostAtMs: null },
    liveness: { intervalMs: 1_000, timeToDeadMs: 10_000, takeoverMs: 60_000 },
  };
}

export function startServer({ deployment }: VirtualCluster, number: number): void {
  const server = deployment.brokers[number - 1];
  server.part = "member";
  server.start();
}

export async function readEvidence({ program: { client } }: VirtualCluster): Promise<Evidence> {
  const [status, stale] = await readStatus(client.managers.request.bind(client.managers));
  const contacts = await readContacts(status, client.askServer.bind(client));
  return evidenceOf(status, { stale, contacts });
}
