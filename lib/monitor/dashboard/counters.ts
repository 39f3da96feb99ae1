/** PURE. This module derives rates and percentiles from two samples of a server's metrics. */

import { labelOf, type MetricFamily } from "../../base/metrics.ts";
import type { ReplicaLag } from "../explain/evidence.ts";
import { freeBytesOf, replicaLagsOf } from "../explain/collect_evidence.ts";

/** The metrics of one server that the dashboard shows. */
export interface Counters {
  readonly producedMessages: number;
  /** The bytes that consumers fetched, counted in the queue's own batch format. */
  readonly fetchedBytes: number;
  readonly producedBytes: number;
  readonly leaderChanges: number;
  /** Cumulative histogram buckets with upper bounds in seconds. */
  readonly commits: Buckets;
  readonly syncs: Buckets;
  /** Whether the server leads a work group. */
  readonly leadsWorkGroup: boolean;
  /** The server's version, or null if it reports none. */
  readonly version: string | null;
  readonly freeBytes: number | null;
  /** The lagging followers of the Raft groups that the server leads. */
  readonly behind: readonly ReplicaLag[];
}

type Buckets = readonly { readonly bound: number; readonly count: number }[];

export function countersOf(families: readonly MetricFamily[]): Counters {
  const find = (name: string) =>
    families.find((family) => family.name === `trilog_${name}`)?.samples ?? [];
  const sum = (name: string) => find(name).reduce((total, { value }) => total + value, 0);
  const buckets = (name: string) =>
    find(name).filter(({ suffix }) => suffix === "_bucket").map(({ labels, value }) => ({
      bound: Number(labelOf(labels, "le").replace("+Inf", "Infinity")),
      count: value,
    }));
  return {
    producedMessages: sum("produced_messages_total"),
    producedBytes: sum("produced_bytes_total"),
    fetchedBytes: sum("fetched_bytes_total"),
    leaderChanges: sum("leader_changes_total"),
    commits: buckets("commit_seconds"),
    syncs: buckets("disk_sync_seconds"),
    leadsWorkGroup: find("work_workers").length > 0,
    version: find("build_info").map(({ labels }) => labelOf(labels, "version"))[0] ?? null,
    freeBytes: freeBytesOf(families),
    behind: replicaLagsOf(families),
  };
}

/**
 * Returns a percentile, such as 0.99, of the observations between two samples. The result is the
 * upper bound of the bucket in milliseconds, or null if there were no observations.
 */
export function percentileMs(
  samples: readonly { readonly before: Buckets; readonly now: Buckets }[],
  quantile: number,
): number | null {
  const counts = new Map<number, number>();
  for (const { before, now } of samples) {
    now.forEach(({ bound, count }, index) => {
      // A server that has restarted counts from 0 again.
      const earlier = before[index]?.count ?? 0;
      counts.set(bound, (counts.get(bound) ?? 0) + (count >= earlier ? count - earlier : count));
    });
  }
  const total = counts.get(Infinity) ?? 0;
  if (total === 0) return null;
  const bounds = [...counts].sort(([left], [right]) => left - right);
  const [bound] = bounds.find(([, count]) => count >= quantile * total)!;
  const finite = bound === Infinity ? bounds.at(-2)?.[0] ?? 0 : bound;
  return finite * 1_000;
}
