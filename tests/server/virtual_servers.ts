/**
 * This module simulates `trilog server` processes and reads their status as `cluster status` does.
 */

import { type Evidence, evidenceOf } from "../../lib/monitor/explain/evidence.ts";
import { readContacts, readStatus } from "../../lib/monitor/explain/collect_evidence.ts";
import type { DeploymentOptions } from "../../lib/verify/sim/deployment/options.ts";
import type { VirtualCluster } from "../support/virtual_cluster.ts";

/**
 * Returns options with which the first `initialMembers` servers run. {@link startServer} starts the
 * others.
 */
export function serversOptions(initialMembers: number, spares = 0): Partial<DeploymentOptions> {
  return {
    managers: 0,
    spares,
    growth: { initialMembers },
    liveness: { intervalMs: 1_000, timeToDeadMs: 10_000, takeoverMs: 60_000 },
  };
}

export function startServer({ deployment }: VirtualCluster, number: number): void {
  const server = deployment.brokers[number - 1];
  server.lifecycle = "member";
  server.start();
}

export async function readEvidence({ program: { client } }: VirtualCluster): Promise<Evidence> {
  const [status, stale] = await readStatus(client.managers.request.bind(client.managers));
  const contacts = await readContacts(status, client.askServer.bind(client));
  return evidenceOf(status, { stale, contacts });
}
