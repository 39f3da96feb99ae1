/**
 * Finds jobs whose workers are silent, and those that no worker claims: after the lease they wait for
 * others. As leases are in memory only, all jobs that are out begin a new one with each leader.
 */

import type { LaneChanges } from "./changes.ts";
import type { HomeCommand } from "./commands.ts";
import type { HomeLeadership } from "./leadership.ts";
import { longestLeaseMs, type WorkGroup } from "./machine.ts";
import { fateOf } from "./work_rules.ts";
import type { Worker, Workers } from "./workers.ts";

export interface LapsesOptions extends HomeLeadership {
  readonly workers: Workers;
  readonly run: (command: HomeCommand) => Promise<unknown>;
  /** How often {@link Lapses.look} is called. */
  readonly lookEveryMs: number;
}

/** Where so many looks are missed, this process has slept, or was busy. */
const MISSED_LOOKS = 4;
/** How often the coordinator checks whether a group's former lease length is still in use. */
const FORMER_LEASE_CHECK_MS = 1_000;

export class Lapses {
  /**
   * By group, since when jobs may be out of which no worker is known here; null: there are none, left
   * out: since this leader began.
   */
  private readonly orphans = new Map<string, number | null>();
  private startedMs: number;
  private lookedMs: number;
  private isDue = false;
  private formerLeasesCheckedMs = -Infinity;

  constructor(private readonly options: LapsesOptions) {
    this.startedMs = this.lookedMs = options.clock.monotonicMs();
  }

  /** An entry or its answer was lost: the jobs that it took may have no worker. */
  entryLost(): void {
    const nowMs = this.options.clock.monotonicMs();
    for (const { name } of this.options.machine.list()) this.orphans.set(name, nowMs);
  }

  /** Whether a lease is over; {@link collect} then gives the jobs back. */
  look(): boolean {
    const { machine, workers } = this.options;
    const nowMs = this.awake();
    this.lowerFormerLeases(nowMs);
    return this.isDue ||= [...workers.all()].some((worker) => this.isSilent(worker, nowMs)) ||
      machine.list().some((group) => nowMs - this.orphansSinceMs(group) > longestLeaseMs(group));
  }

  /** Whether the worker's shortest lease has expired. */
  private isSilent({ group, heardMs, leaseMs }: Worker, nowMs: number): boolean {
    const settings = this.options.machine.group(group)?.settings;
    return nowMs - heardMs > (settings === undefined ? 0 : leaseMs ?? settings.leaseMs);
  }

  /** Spares the next coordinator the wait for a lease length that no running job has any more. */
  private lowerFormerLeases(nowMs: number): void {
    if (nowMs - this.formerLeasesCheckedMs < FORMER_LEASE_CHECK_MS) return;
    this.formerLeasesCheckedMs = nowMs;
    const { machine, workers, run } = this.options;
    for (const group of machine.list()) {
      if (group.formerLeaseMs === 0) continue;
      const leaseMs = Math.max(group.settings.leaseMs, workers.longestLeaseMs(group.name));
      if (leaseMs >= group.formerLeaseMs) continue;
      // A job that no worker has claimed from this coordinator may have the former length.
      if (this.orphansSinceMs(group) < Infinity && !this.unclaimed(group).next().done) continue;
      // If the entry is lost, the next check proposes it again.
      run({ kind: "lower_longest_lease", group: group.name, leaseMs }).catch(() => {});
    }
  }

  /** Makes the jobs of expired leases wait again. */
  collect(changes: LaneChanges): void {
    if (!this.isDue) return;
    this.isDue = false;
    const { machine, workers, logger } = this.options;
    const nowMs = this.awake();
    for (const worker of [...workers.all()]) {
      if (!this.isSilent(worker, nowMs)) continue;
      const group = machine.group(worker.group);
      const held = workers.expire(worker, group === undefined ? Infinity : nowMs - worker.heardMs);
      if (held.length === 0 || group === undefined) continue;
      logger.info("a worker is silent: its jobs wait for others", {
        group: worker.group,
        worker: worker.id,
        jobs: held.length,
      });
      for (const { lane, offset } of held) this.giveBack(group, lane, offset, changes);
    }
    for (const group of machine.list()) this.collectOrphans(group, nowMs, changes);
  }

  /** Returns the time. A pause of this process does not count against leases. */
  private awake(): number {
    const { clock, workers, lookEveryMs } = this.options;
    const nowMs = clock.monotonicMs();
    const sleptMs = nowMs - this.lookedMs - lookEveryMs;
    this.lookedMs = nowMs;
    if (sleptMs < MISSED_LOOKS * lookEveryMs) return nowMs;
    const later = (sinceMs: number) => Math.min(nowMs, sinceMs + sleptMs);
    for (const worker of workers.all()) worker.heardMs = later(worker.heardMs);
    for (const [group, sinceMs] of this.orphans) {
      if (sinceMs !== null) this.orphans.set(group, later(sinceMs));
    }
    this.startedMs = later(this.startedMs);
    return nowMs;
  }

  private orphansSinceMs({ name }: WorkGroup): number {
    const noted = this.orphans.get(name);
    return noted === undefined ? this.startedMs : noted ?? Infinity;
  }

  /** Jobs that no worker has claimed since this leader began, or since an entry got lost. */
  private collectOrphans(group: WorkGroup, nowMs: number, changes: LaneChanges): void {
    if (nowMs - this.orphansSinceMs(group) <= longestLeaseMs(group)) return;
    this.orphans.set(group.name, null);
    for (const { lane, offset } of this.unclaimed(group)) {
      this.giveBack(group, lane, offset, changes);
    }
  }

  /** The running jobs of the group that no known worker holds. */
  private *unclaimed(group: WorkGroup): Generator<{ lane: number; offset: number }, void, void> {
    for (const { number: lane, table } of group.lanes.values()) {
      if (table.count("taken") === 0) continue;
      for (const { from, to, state } of table.list()) {
        if (state !== "taken") continue;
        for (let offset = from; offset < to; offset += 1) {
          if (!this.options.workers.isHeld({ lane, offset })) yield { lane, offset };
        }
      }
    }
  }

  private giveBack(group: WorkGroup, number: number, offset: number, changes: LaneChanges): void {
    const lane = [...group.lanes.values()].find((lane) => lane.number === number);
    const job = lane?.table.at(offset) ?? null;
    const terms = { settings: group.settings, nowMs: this.options.stampMs(), pauseMs: 0 };
    const fate = fateOf("retry", job, job?.mark ?? 0, terms);
    if (fate !== null) changes.note(number, fate.kind, offset, offset + 1, fate);
  }
}
