/**
 * This module asks brokers whether their disks are full. Any manager may need that, and only the
 * leader receives their heartbeats.
 */

import type { MetricFamily } from "../base/metrics.ts";
import type { Client } from "../client/client.ts";
import type { MetadataView } from "./metadata/state.ts";
import { metricsMethod } from "../protocol/mod.ts";

const METRICS_MS = 2_000;
/** A broker with little data has no spare file, so only its free space shows a full disk. */
const MIN_FREE_BYTES = 1024 * 1024;

export type BrokerRequests = Pick<Client, "askServer">;

/** Returns whether a broker with a replica of the topic reports a full disk. */
export function isOnFullDisk(
  client: BrokerRequests,
  state: MetadataView,
  topic: string,
): Promise<boolean> {
  const replicas = new Set(state.topics.get(topic)?.partitions.flatMap(({ placed }) => placed));
  const brokers = [...state.brokers.values()].filter(({ replicaId }) => replicas.has(replicaId));
  // The first such report decides, so that a silent broker does not use up the caller's time.
  return new Promise((resolve) => {
    const requests = brokers.map(async ({ address }) => {
      const { families } = await client.askServer(
        address,
        metricsMethod,
        { asker: "manager" },
        METRICS_MS,
      );
      if (showsFullDisk(families)) resolve(true);
    });
    void Promise.allSettled(requests).then(() => resolve(false));
  });
}

function showsFullDisk(families: readonly MetricFamily[]): boolean {
  const valueOf = (metric: string) =>
    families.find(({ name }) => name === metric)?.samples[0]?.value;
  // Coordinators and dead letters still have space while a broker only keeps its margin.
  const acceptsSome = families.find(({ name }) => name === "trilog_disk_refuses")?.samples
    .some(({ value }) => value === 0);
  return (valueOf("trilog_disk_full") === 1 && !acceptsSome) ||
    (valueOf("trilog_disk_free_bytes") ?? Infinity) < MIN_FREE_BYTES;
}
