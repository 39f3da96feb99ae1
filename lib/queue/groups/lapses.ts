/**
 * Finds jobs whose workers are silent, and those that no worker claims: after the lease they wait for
 * others. As leases are in memory only, all jobs that are out begin a new one with each leader.
 */

import type { LaneChanges } from "./changes.ts";
import type { HomeLeadership } from "./leadership.ts";
import type { WorkGroup } from "./machine.ts";
import { fateOf } from "./work_rules.ts";
import type { Workers } from "./workers.ts";

export interface LapsesOptions extends HomeLeadership {
  readonly workers: Workers;
  /** How often {@link Lapses.look} is called. */
  readonly lookEveryMs: number;
}

/** Where so many looks are missed, this process has slept, or was busy. */
const MISSED_LOOKS = 4;

export class Lapses {
  /**
   * By group, since when jobs may be out of which no worker is known here; null: there are none, left
   * out: since this leader began.
   */
  private readonly orphans = new Map<string, number | null>();
  private startedMs: number;
  private lookedMs: number;
  private isDue = false;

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
    const isSilent = [...workers.all()].some(({ group, heardMs }) =>
      nowMs - heardMs > (machine.group(group)?.settings.leaseMs ?? 0)
    );
    return this.isDue ||= isSilent ||
      machine.list().some((group) => nowMs - this.orphansSinceMs(group) > group.settings.leaseMs);
  }

  /** Makes the jobs of expired leases wait again. */
  collect(changes: LaneChanges): void {
    if (!this.isDue) return;
    this.isDue = false;
    const { machine, workers, logger } = this.options;
    const nowMs = this.awake();
    for (const worker of [...workers.all()]) {
      const group = machine.group(worker.group);
      const leaseMs = group?.settings.leaseMs ?? 0;
      if (nowMs - worker.heardMs <= leaseMs) continue;
      const held = workers.remove(worker);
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
    if (nowMs - this.orphansSinceMs(group) <= group.settings.leaseMs) return;
    this.orphans.set(group.name, null);
    for (const { number: lane, table } of group.lanes.values()) {
      if (table.count("taken") === 0) continue;
      for (const { from, to, state } of table.list()) {
        if (state !== "taken") continue;
        for (let offset = from; offset < to; offset += 1) {
          const isHeld = this.options.workers.isHeld({ lane, offset });
          if (!isHeld) this.giveBack(group, lane, offset, changes);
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
