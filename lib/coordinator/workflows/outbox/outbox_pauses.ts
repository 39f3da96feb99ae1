/**
 * This module holds the leases under which backups pause the outbox of a coordinator partition, and
 * the views that they take meanwhile. Both exist only in the leader's memory.
 */

import { ignoreBecause } from "../../../base/async/ignored_failures.ts";
import type { Timer } from "../../../base/time/clock.ts";
import { type BackupLease, BackupLeases } from "../../backup_leases.ts";
import type { CoordinatorLeadership } from "../../leadership.ts";
import { BackupView } from "../backup_view.ts";
import type { RoundWrites } from "../round_writes.ts";

/** A view that no request has used for this long is dropped. */
const VIEW_IDLE_MS = 60_000;

export interface OutboxPausesOptions extends
  Pick<
    CoordinatorLeadership,
    "clock" | "afterBackupDelay" | "machine" | "term" | "logTimeMs" | "time"
  > {
  readonly writes: RoundWrites;
}

export class OutboxPauses {
  /** The leases and the views are keyed by the id of their cut. */
  readonly leases: BackupLeases;
  private readonly views = new Map<string, { view: BackupView; timer: Timer }>();
  private readonly requestedViews = new WeakMap<BackupLease, Promise<BackupView | null>>();

  constructor(private readonly options: OutboxPausesOptions) {
    this.leases = new BackupLeases(options);
  }

  /**
   * Takes the view of a lease, which includes every write that was queued before the lease. Returns
   * null if the lease has ended.
   */
  async takeView(cutId: string, groups: readonly string[]): Promise<BackupView | null> {
    const { writes, machine, time, logTimeMs } = this.options;
    const lease = this.leases.get(cutId);
    if (lease === undefined) return null;
    const take = () => this.keep(cutId, new BackupView(machine, groups, time, logTimeMs));
    // A repeated request must not replace the view, because it could arrive after the cut.
    const request = () =>
      writes.submit(1, () => take).catch(ignoreBecause("the backup takes another cut", null));
    return await this.requestedViews.getOrInsertComputed(lease, request);
  }

  /** Returns a view, or null if it is lost. */
  view(cutId: string): BackupView | null {
    const kept = this.views.get(cutId);
    return kept === undefined ? null : this.keep(cutId, kept.view);
  }

  stop(): void {
    this.leases.stop();
    for (const { timer } of this.views.values()) timer.cancel();
    this.views.clear();
  }

  private keep(cutId: string, view: BackupView): BackupView {
    this.views.get(cutId)?.timer.cancel();
    const timer = this.options.clock.after(VIEW_IDLE_MS, () => this.views.delete(cutId));
    this.views.set(cutId, { view, timer });
    return view;
  }
}
