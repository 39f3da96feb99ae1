/** PURE. Rates and percentiles from two looks at the counters of one server. */

import { labelOf, type MetricFamily } from "../../base/metrics.ts";
import type { ReplicaLag } from "../explain/evidence.ts";
import { freeBytesOf, replicaLagsOf } from "../explain/reading.ts";

/** What one server counted, reduced to what the page shows. */
export interface Counters {
  readonly producedMessages: number;
  /** Messages that consumers took, as far as the server counts them: batches of the queue's own. */
  readonly fetchedBytes: number;
  readonly producedBytes: number;
  readonly leaderChanges: number;
  /** Cumulative buckets by their upper bound in seconds. */
  readonly commits: Buckets;
  readonly syncs: Buckets;
  /** Whether it leads a work group. */
  readonly hasWork: boolean;
  /** Of the program; null where the server does not say. */
  readonly version: string | null;
  readonly freeBytes: number | null;
  /** Followers that are behind in groups that the server leads. */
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
    hasWork: find("work_workers").length > 0,
    version: find("build_info").map(({ labels }) => labelOf(labels, "version"))[0] ?? null,
    freeBytes: freeBytesOf(families),
    behind: replicaLagsOf(families),
  };
}

/**
 * Milliseconds that `share` (such as 0.99) of the observations between two looks did not exceed, by
 * the bound of their bucket; null where there were none.
 */
export function percentileMs(
  looks: readonly { readonly before: Buckets; readonly now: Buckets }[],
  share: number,
): number | null {
  const counts = new Map<number, number>();
  for (const { before, now } of looks) {
    now.forEach(({ bound, count }, at) => {
      // A server that has started again counts from 0.
      const earlier = before[at]?.count ?? 0;
      counts.set(bound, (counts.get(bound) ?? 0) + (count >= earlier ? count - earlier : count));
    });
  }
  const total = counts.get(Infinity) ?? 0;
  if (total === 0) return null;
  const bounds = [...counts].sort(([left], [right]) => left - right);
  const [bound] = bounds.find(([, count]) => count >= share * total)!;
  const finite = bound === Infinity ? bounds.at(-2)?.[0] ?? 0 : bound;
  return finite * 1_000;
}
