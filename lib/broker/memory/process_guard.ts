/**
 * This module watches the real memory of a process, which the shares only estimate. V8 does not know
 * the budget, so the guard collects garbage near it. If too much survives, the process counts as full.
 */

import type { Clock, Timer } from "../../base/time/clock.ts";
import { every } from "../../base/async/periodic.ts";

export interface MemoryUsage {
  readonly residentBytes: number;
  /** The size of the objects and buffers, including garbage. */
  readonly allocatedBytes: number;
}

export interface RuntimeMemory {
  readonly usage: () => MemoryUsage;
  /** It is null if the runtime offers none. `shrink` also returns free pages to the system. */
  readonly collector: { collectYoung(): void; collectAll(): void; shrink(): void } | null;
}

/** The fractions of the budget that are resident when the guard collects, shrinks and refuses. */
const RESIDENT = { collect: 0.75, shrink: 0.85, full: 0.9 } as const;
/** From this resident fraction on, a collection does not wait, because the alternative is a kill. */
const URGENT_FRACTION = 0.95;
/**
 * A process is full only if this fraction of the budget has survived a collection. The allocator may
 * keep free pages for ever, but reuses them, so they must not make the server refuse work.
 */
const FULL_LIVE_FRACTION = 0.45;
/** A collection is due when this fraction of the budget has been allocated since the last one. */
const GARBAGE_FRACTION = 0.05;
/** Below the level of shrinking, it also needs this much growth. Garbage in resident pages is harmless. */
const GROWTH_FRACTION = 0.02;
/** A full process collects this often even without new garbage, to notice what has been freed. */
const RECHECK_MS = 5_000;
/** The process runs at least this many times as long as its last collection has paused it. */
const RUN_TO_PAUSE_RATIO = 3;
/** The next check comes before a process that grows at this rate could need a collection. */
const FASTEST_GROWTH_BYTES_PER_MS = 200 * 1024;
const CHECK_INTERVALS_MS = [2_000, 500, 100] as const;
const SHORTEST_INTERVAL_MS = 50;

export class ProcessGuard {
  /** How near the process is to refusing new work, which it does from 1 on. */
  fillRatio = 0;
  private residentBytes = 0;
  /** The allocated bytes after the last collection, or fewer if V8 has freed more since. */
  private liveBytes = 0;
  /** The lowest resident size since the last collection. */
  private lowestResidentBytes = 0;
  private collectedAtMs = -Infinity;
  private pauseMs = 0;
  private timer: Timer | null = null;

  constructor(
    private readonly runtime: RuntimeMemory,
    private readonly budgetBytes: number,
    private readonly clock: Clock,
  ) {}

  start(onChecked: () => void): void {
    this.check();
    this.timer = every(this.clock, () => this.intervalMs(), () => {
      this.check();
      onChecked();
    });
  }

  stop(): void {
    this.timer?.cancel();
  }

  private intervalMs(): number {
    const roomBytes = this.budgetBytes * RESIDENT.collect - this.residentBytes;
    return CHECK_INTERVALS_MS.find((ms) => ms * FASTEST_GROWTH_BYTES_PER_MS <= roomBytes) ??
      SHORTEST_INTERVAL_MS;
  }

  private check(): void {
    const { budgetBytes } = this;
    let usage = this.runtime.usage();
    if (this.isCollectionDue(usage)) {
      // Most garbage is young, and collecting only that takes a hundredth of the time.
      this.runtime.collector!.collectYoung();
      usage = this.runtime.usage();
    }
    if (this.isCollectionDue(usage)) usage = this.collect();
    this.residentBytes = usage.residentBytes;
    this.lowestResidentBytes = Math.min(this.lowestResidentBytes, usage.residentBytes);
    this.liveBytes = Math.min(this.liveBytes, usage.allocatedBytes);
    this.fillRatio = Math.min(
      this.residentBytes / (budgetBytes * RESIDENT.full),
      this.liveBytes / (budgetBytes * FULL_LIVE_FRACTION),
    );
  }

  private isCollectionDue({ residentBytes, allocatedBytes }: MemoryUsage): boolean {
    const { budgetBytes } = this;
    if (this.runtime.collector === null || residentBytes < budgetBytes * RESIDENT.collect) {
      return false;
    }
    const sinceMs = this.clock.monotonicMs() - this.collectedAtMs;
    const hasRun = sinceMs >= this.pauseMs * RUN_TO_PAUSE_RATIO;
    if (!hasRun && residentBytes < budgetBytes * URGENT_FRACTION) return false;
    if (hasRun && this.fillRatio >= 1 && sinceMs >= RECHECK_MS) return true;
    const isGrowing = residentBytes - this.lowestResidentBytes >= budgetBytes * GROWTH_FRACTION;
    return allocatedBytes - this.liveBytes >= budgetBytes * GARBAGE_FRACTION &&
      (isGrowing || residentBytes >= budgetBytes * RESIDENT.shrink);
  }

  private collect(): MemoryUsage {
    const { clock, runtime: { collector, usage } } = this;
    const startMs = clock.monotonicMs();
    if (usage().residentBytes < this.budgetBytes * RESIDENT.shrink) collector!.collectAll();
    else collector!.shrink();
    this.collectedAtMs = clock.monotonicMs();
    this.pauseMs = this.collectedAtMs - startMs;
    const after = usage();
    this.liveBytes = after.allocatedBytes;
    this.lowestResidentBytes = after.residentBytes;
    return after;
  }
}
