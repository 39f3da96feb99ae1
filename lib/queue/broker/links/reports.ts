/**
 * This module builds the two lists in a broker's heartbeat, which are the replicas that the broker
 * hosts and the partitions that it leads. While all replicas are quiescent (idle), the previous
 * lists are reused, because scanning thousands of replicas every second would be most of an idle
 * broker's work.
 */

import type { Clock } from "../../../base/time/clock.ts";
import type { LedPartition } from "../../protocol/mod.ts";
import type { Hosting } from "../replicas/hosting.ts";
import { stableMembershipOf } from "./leader_view.ts";
import type { ServedReplica } from "../../replica/served_replica.ts";
import type { ReplicaLists } from "./heartbeat_lists.ts";

/**
 * The maximum interval between full scans. A repair can start, and segments can be deleted, even
 * while a partition is quiescent.
 */
const REPORT_ALL_MS = 15_000;

export class ReplicaReports {
  /**
   * The last report of each quiescent partition that this broker leads, and the time at which the
   * partition had last become active, and the last entry that it had applied.
   */
  private readonly quiescentReports = new WeakMap<
    ServedReplica,
    { readonly report: LedPartition; readonly awakeSinceMs: number; readonly appliedIndex: number }
  >();
  private last:
    | { readonly lists: ReplicaLists; readonly atMs: number; readonly state: string }
    | null = null;

  /**
   * `activity` returns a counter that changes whenever a partition has been active, or null while a
   * partition is active.
   */
  constructor(
    private readonly hosting: Hosting,
    private readonly clock: Clock,
    private readonly activity: () => number | null,
  ) {}

  lists(): ReplicaLists {
    const { hosting, clock, activity } = this;
    const atMs = clock.monotonicMs();
    const active = activity();
    const state = [active, hosting.closedCount, hosting.size].join();
    // The lists are reused only if nothing has changed, because the managers rely on the reported
    // memberships being as recent as the assignment version in the heartbeat.
    const isUnchanged = active !== null && this.last?.state === state &&
      atMs - this.last.atMs < REPORT_ALL_MS;
    if (!isUnchanged) {
      this.last = { lists: { led: this.led(), hosted: hosting.listed() }, atMs, state };
    }
    return this.last!.lists;
  }

  private led(): LedPartition[] {
    const led: LedPartition[] = [];
    for (const partition of this.hosting.served()) {
      const { replica } = partition;
      if (!replica.isLeader) continue;
      const { quiescent, awakeSinceMs, appliedIndex } = replica;
      const cached = quiescent ? this.quiescentReports.get(partition) : undefined;
      // Messages may be written and segments deleted while a partition is quiescent.
      const isSame = cached?.awakeSinceMs === awakeSinceMs &&
        cached.appliedIndex === appliedIndex &&
        cached.report.sizeBytes === replica.store.bytes();
      if (isSame) {
        led.push(cached.report);
        continue;
      }
      const status = replica.status();
      if (!status.readReady) continue;
      const { index: membershipIndex = 0, voters = [] } = stableMembershipOf(status) ?? {};
      const { raftGroupId, epoch, offsetRange } = partition;
      const extent = { ...offsetRange, sizeBytes: replica.store.bytes() };
      const report = { raftGroupId, epoch, term: status.term, membershipIndex, voters, ...extent };
      if (quiescent) this.quiescentReports.set(partition, { report, awakeSinceMs, appliedIndex });
      led.push(report);
    }
    return led;
  }
}
