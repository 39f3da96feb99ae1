/**
 * This module compares the tables of a broker's replicas with the shares of its budget, and reports
 * the result to its peers and in its metrics. See DESIGN.md.
 */

import type { Clock } from "../../base/time/clock.ts";
import { limits } from "../../base/limits.ts";
import type { Logger } from "../../base/logging/logger.ts";
import {
  MEMORY_SHARES,
  MemoryBudget,
  SHARE_NAMES,
  type ShareName,
} from "../../base/load/memory_budget.ts";
import { MetricCollector } from "../../base/metric_catalog.ts";
import type { MetricFamily } from "../../base/metrics.ts";
import { TurnBudget } from "../../base/load/turn_budget.ts";
import { type MemoryReport, WHOLE_PROCESS } from "../../consensus/net/reports/disk_report.ts";
import type { ServedReplica } from "../../partition/replica/served_replica.ts";
import { DetailsPool, MAX_DETAILS_BYTES } from "../../coordinator/jobs/history/details_buffer.ts";
import { CoordinatorPartition } from "../../coordinator/coordinator_partition.ts";
import { ProcessGuard, type RuntimeMemory } from "./process_guard.ts";

export interface MemoryOptions {
  readonly budget: MemoryBudget;
  /** The memory of the process, which a simulation lacks. */
  readonly runtime?: RuntimeMemory | undefined;
}

export interface BrokerMemoryOptions {
  /** The default is an unlimited budget. */
  readonly memory?: MemoryOptions | undefined;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly replicas: () => Iterable<ServedReplica>;
  /** Returns a number that changes whenever a log has been written. */
  readonly writeCount: () => number;
  /** Called when {@link BrokerMemory.usedUp} has changed. */
  readonly onChange: () => void;
}

/** Tables grow without a write while a log is replayed, so they are also measured this often. */
const IDLE_MEASUREMENT_MS = 10_000;
/** The reads of one turn of the event loop may leave this fraction of the share for garbage. */
const READ_FRACTION = 1 / 8;
/** If that allows this many bytes, each partition keeps its own budget. */
const AMPLE_READ_BYTES = 8 * 1024 * 1024;
/** The shares whose use makes leaders act. Coordinators measure the other tables themselves. */
const REPORTED_SHARES: readonly ShareName[] = [
  ...SHARE_NAMES.filter((name) => MEMORY_SHARES[name].whenFull === "refuse"),
  "senders",
];

export class BrokerMemory {
  readonly budget: MemoryBudget;
  readonly detailsPool: DetailsPool;
  /**
   * Limits the batches that all partitions read in one turn for searches and workers, because the
   * guard runs only between turns. It is null if memory is ample.
   */
  readonly readBudget: TurnBudget | null;
  /** The size of the entries that one leader may cache for a lagging follower. */
  entryCacheBytes: number = limits.entryCacheBytes;
  /** The names of the shares that are used up, and `WHOLE_PROCESS` if the process is full. */
  usedUp: readonly string[] = [];
  private readonly guard: ProcessGuard | null;
  private usedBytes = new Map<ShareName, number>();
  private coordinatorPartitions: CoordinatorPartition[] = [];
  private measured = { atMs: -Infinity, writeCount: 0 };

  constructor(private readonly options: BrokerMemoryOptions) {
    const { budget = MemoryBudget.UNLIMITED, runtime } = options.memory ?? {};
    this.budget = budget;
    const detailsBytes = Math.min(MAX_DETAILS_BYTES, budget.shareBytes("history_details"));
    this.detailsPool = new DetailsPool(detailsBytes);
    const readBytes = budget.shareBytes("garbage") * READ_FRACTION;
    this.readBudget = readBytes < AMPLE_READ_BYTES
      ? new TurnBudget(options.clock, readBytes)
      : null;
    this.guard = runtime ? new ProcessGuard(runtime, budget.bytes, options.clock) : null;
  }

  start(): void {
    this.guard?.start(() => this.updateUsedUp());
  }

  stop(): void {
    this.guard?.stop();
  }

  /** Measures the tables if they may have changed. Call it regularly. */
  check(): void {
    const { measured, options: { clock, writeCount } } = this;
    if (this.budget.bytes === Infinity) return;
    const isOld = clock.monotonicMs() - measured.atMs >= IDLE_MEASUREMENT_MS;
    if (isOld || writeCount() !== measured.writeCount) this.measure();
  }

  report(): MemoryReport | undefined {
    const { budget: { bytes: budgetBytes }, usedUp } = this;
    if (budgetBytes === Infinity) return undefined;
    const open = this.coordinatorPartitions.filter(({ hasClosed }) => !hasClosed);
    return { budgetBytes, usedUp, tables: open.map((partition) => partition.tableReport()) };
  }

  metricFamilies(): MetricFamily[] {
    const { budget, options: { memory } } = this;
    if (budget.bytes === Infinity) return [];
    const usedBytes = this.currentUse();
    const collector = new MetricCollector();
    collector.add("trilog_memory_budget_bytes", [], budget.bytes);
    if (memory?.runtime) {
      collector.add("trilog_memory_resident_bytes", [], memory.runtime.usage().residentBytes);
    }
    for (const [name, bytes] of usedBytes) {
      if (budget.shareBytes(name) === Infinity) continue;
      collector.add("trilog_memory_share_bytes", [name], budget.shareBytes(name));
      collector.add("trilog_memory_share_used_bytes", [name], bytes);
    }
    for (const [name, ratio] of this.fillRatios(usedBytes)) {
      if (isRefusing(name)) collector.add("trilog_memory_fill_ratio", [name], ratio);
    }
    return collector.families();
  }

  private measure(): void {
    const { clock, replicas, writeCount } = this.options;
    let leaders = 0;
    this.coordinatorPartitions = [];
    for (const served of replicas()) {
      if (served instanceof CoordinatorPartition) this.coordinatorPartitions.push(served);
      if (served.replica.isLeader) leaders += 1;
    }
    this.usedBytes = this.currentUse();
    this.measured = { atMs: clock.monotonicMs(), writeCount: writeCount() };
    const cacheBytes = this.budget.shareBytes("entry_caches") / Math.max(1, leaders);
    this.entryCacheBytes = Math.min(limits.entryCacheBytes, cacheBytes);
    this.updateUsedUp();
  }

  private currentUse(): Map<ShareName, number> {
    const usedBytes = new Map<ShareName, number>();
    for (const served of this.options.replicas()) {
      const tables = served.tableBytes();
      let name: ShareName;
      for (name in tables) {
        usedBytes.set(name, (usedBytes.get(name) ?? 0) + tables[name]!);
      }
    }
    return usedBytes;
  }

  private fillRatios(usedBytes: ReadonlyMap<ShareName, number>): (readonly [string, number])[] {
    const ratioOf = (name: ShareName) => (usedBytes.get(name) ?? 0) / this.budget.shareBytes(name);
    return [
      [WHOLE_PROCESS, this.guard?.fillRatio ?? 0],
      ...REPORTED_SHARES.map((name) => [name, ratioOf(name)] as const),
    ];
  }

  private updateUsedUp(): void {
    const { usedUp: before, options: { logger, onChange } } = this;
    const usedUp = this.fillRatios(this.usedBytes).filter(([, ratio]) => ratio >= 1).map(([name]) =>
      name
    );
    if (usedUp.join() === before.join()) return;
    this.usedUp = usedUp;
    for (const share of usedUp.filter((name) => isRefusing(name) && !before.includes(name))) {
      logger.warn("the memory is full; new work is refused until memory is freed", { share });
    }
    for (const share of before.filter((name) => isRefusing(name) && !usedUp.includes(name))) {
      logger.info("the memory has room for new work again", { share });
    }
    onChange();
  }
}

function isRefusing(name: string): boolean {
  return name === WHOLE_PROCESS || MEMORY_SHARES[name as ShareName].whenFull === "refuse";
}
