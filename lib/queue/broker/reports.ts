/**
 * What heartbeats say of a broker's replicas. While all of them rest it is what was said before: to
 * look through thousands every second would be most of an idle broker's work.
 */

import type { Clock } from "../../base/clock.ts";
import type { LedPartition } from "../protocol/mod.ts";
import type { Hosting } from "./hosting.ts";
import { settledOf } from "./leading.ts";
import type { ServedPartition } from "./served_partition.ts";
import type { Lists } from "./heartbeat_lists.ts";

/** All are looked through at least so often: a repair begins, and segments go, while partitions rest. */
const REPORT_ALL_MS = 15_000;

export class Reports {
  /** What was said of a partition that is led here, and since when it has been awake then. */
  private readonly atRest = new WeakMap<
    ServedPartition,
    { readonly report: LedPartition; readonly awakeSinceMs: number }
  >();
  private last: { readonly lists: Lists; readonly atMs: number; readonly state: string } | null =
    null;

  /** `activity`: changes where a partition has not rested; null while one does not. */
  constructor(
    private readonly hosting: Hosting,
    private readonly clock: Clock,
    private readonly activity: () => number | null,
  ) {}

  lists(): Lists {
    const { hosting, clock, activity } = this;
    const atMs = clock.monotonicMs();
    const active = activity();
    const state = [active, hosting.closings, hosting.size].join();
    // The managers rely on a membership that is as new as the assignments that a heartbeat names.
    const isKnown = active !== null && this.last?.state === state &&
      atMs - this.last.atMs < REPORT_ALL_MS;
    if (!isKnown) {
      this.last = { lists: { led: this.led(), hosted: hosting.listed() }, atMs, state };
    }
    return this.last!.lists;
  }

  private led(): LedPartition[] {
    const led: LedPartition[] = [];
    for (const partition of this.hosting.served()) {
      const { replica } = partition;
      if (!replica.isLeader) continue;
      const { quiescent, awakeSinceMs } = replica;
      const known = quiescent ? this.atRest.get(partition) : undefined;
      // Segments may be dropped while a partition rests.
      const isSame = known?.awakeSinceMs === awakeSinceMs &&
        known.report.sizeBytes === replica.store.bytes();
      if (isSame) {
        led.push(known.report);
        continue;
      }
      const status = replica.status();
      if (!status.readReady) continue;
      const { index: membershipIndex = 0, voters = [] } = settledOf(status) ?? {};
      const { groupId, epoch, machine: { startOffset, endOffset } } = partition;
      const extent = { startOffset, endOffset, sizeBytes: replica.store.bytes() };
      const report = { groupId, epoch, term: status.term, membershipIndex, voters, ...extent };
      if (quiescent) this.atRest.set(partition, { report, awakeSinceMs });
      led.push(report);
    }
    return led;
  }
}
