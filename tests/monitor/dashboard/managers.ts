/** This module provides a fake client whose servers give the responses that a test specifies. */

import type { MetricFamily } from "../../../lib/base/metrics.ts";
import { Client } from "../../../lib/client/client.ts";
import {
  type ClusterStatus,
  clusterStatusMethod,
  leadersMethod,
  listGroupsMethod,
  metadataMethod,
  metricsMethod,
} from "../../../lib/protocol/mod.ts";

export function gauge(name: string, value: number, labels: string[] = []): MetricFamily {
  return { name, type: "gauge", help: "", samples: [{ suffix: "", labels, value }] };
}

/**
 * Returns the fake client. `familiesAt` returns a server's metrics, or throws if the server is
 * down.
 */
export function clientOf(
  status: () => ClusterStatus,
  familiesAt: (address: string) => MetricFamily[] = () => [],
): Client {
  const metadata = { clusterId: "c", version: 1, topics: [], brokers: [], managers: [] };
  const answer = (address: string, method: string) => {
    const families = familiesAt(address);
    if (method === clusterStatusMethod.name) return clusterStatusMethod.answer.encode(status());
    if (method === listGroupsMethod.name) return listGroupsMethod.answer.encode({ groups: [] });
    if (method === leadersMethod.name) return leadersMethod.answer.encode({ leaders: [] });
    if (method === metadataMethod.name) return metadataMethod.answer.encode(metadata);
    return metricsMethod.answer.encode({ families });
  };
  const call = (address: string, method: string) => Promise.try(answer, address, method);
  return Client.unconnected({ bootstrap: ["m1:9001"], caller: { call } });
}
