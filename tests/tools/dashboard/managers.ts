/** A client whose servers answer what a test says. */

import type { MetricFamily } from "../../../lib/base/metrics.ts";
import { Client } from "../../../lib/queue/client/client.ts";
import {
  type ClusterStatus,
  clusterStatusMethod,
  leadersMethod,
  listGroupsMethod,
  metadataMethod,
  metricsMethod,
} from "../../../lib/queue/protocol/mod.ts";

export function gauge(name: string, value: number, labels: string[] = []): MetricFamily {
  return { name, type: "gauge", help: "", samples: [{ suffix: "", labels, value }] };
}

/** `familiesAt`: the metrics of a server; it throws for one that is gone. */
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
