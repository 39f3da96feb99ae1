/**
 * This module builds the two lists in a broker's heartbeat, which are the replicas that the broker
 * hosts and the partitions that it leads. While all replicas are quiescent (idle), the previous
 * lists are reused, because scanning thousands of replicas every second would be most of an idle
 * broker's work. Shortly after a full scan, the lists cover only the replicas that have been active.
 */

import type { Clock } from "../../base/time/clock.ts";
import type { LedPartition } from "../../protocol/mod.ts";
import type { Hosting } from "../replicas/hosting.ts";
import { stableMembershipOf } from "./leader_view.ts";
import type { ServedReplica } from "../../partition/replica/served_replica.ts";
import type { ReplicaLists } from "./heartbeat_lists.ts";

/**
 * The maximum interval between full scans. A repair can start, and segments can be deleted, even
 * while a partition is quiescent.
 */
const REPORT_ALL_MS = 15_000;
/** The minimum interval between full scans grows with the number of replicas. */
const SCAN_INTERVAL_MS = { perReplica: 0.3, longest: 900 };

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
    | {
      readonly lists: ReplicaLists;
      readonly atMs: number;
      readonly state: string;
      readonly closedCount: number;
    }
    | null = null;

  /**
   * `activity` returns a counter that changes whenever a partition has been active, or null while a
   * partition is active. `takeRecentlyActive` returns those that were active since its last call.
   */
  constructor(
    private readonly hosting: Hosting,
    private readonly clock: Clock,
    private readonly activity: () => number | null,
    private readonly takeRecentlyActive: () => Iterable<ServedReplica>,
  ) {}

  lists(): ReplicaLists {
    const { hosting, clock, activity } = this;
    const atMs = clock.monotonicMs();
    const active = activity();
    const recentlyActive = this.takeRecentlyActive();
    const { closedCount, size } = hosting;
    const state = [active, closedCount, size].join();
    // The lists are reused only if nothing has changed, because the managers rely on the reported
    // memberships being as recent as the assignment version in the heartbeat.
    const isUnchanged = active !== null && this.last?.state === state &&
      atMs - this.last.atMs < REPORT_ALL_MS;
    if (isUnchanged) return this.last!.lists;
    const intervalMs = Math.min(SCAN_INTERVAL_MS.longest, SCAN_INTERVAL_MS.perReplica * size);
    // Only an active replica changes its leader or its members, and every new replica is active.
    if (this.last?.closedCount === closedCount && atMs - this.last.atMs < intervalMs) {
      const hosted = [...recentlyActive].flatMap((one) => hosting.get(one.raftGroupId) ?? []);
      const led = this.led(hosted.flatMap(({ partition }) => partition ?? []));
      return { led, hosted: hosting.listed(hosted), isPartial: true };
    }
    const lists = { led: this.led(hosting.served()), hosted: hosting.listed() };
    this.last = { lists, atMs, state, closedCount };
    return lists;
  }

  private led(partitions: Iterable<ServedReplica>): LedPartition[] {
    const led: LedPartition[] = [];
    for (const partition of partitions) {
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
