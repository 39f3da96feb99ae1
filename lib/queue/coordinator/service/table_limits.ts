/**
 * This module turns the smallest memory budget among the replicas of a coordinator partition into
 * the limits by which its leader decides. The coordinator partitions of its members divide each share
 * among themselves by need. See `../../broker/memory/DESIGN.md`.
 */

import type { Clock } from "../../../base/time/clock.ts";
import { MEMORY_SHARES, type TableReport } from "../../../base/load/memory_budget.ts";
import {
  FAIR_SPANS_FACTOR,
  type LeaderLimits,
  MAX_LINE_BYTES,
} from "../../../base/server_limits.ts";
import { COORDINATOR_PARTITIONS } from "../../protocol/mod.ts";
import type { GroupMachine } from "../machine.ts";
import { isFair } from "../work_groups/keys/fair_groups.ts";
import { type CoordinatorPartition, SPAN_BYTES } from "./coordinator_partition.ts";
import { bytesIn, type DividedShare, latestReports } from "./table_reports.ts";

/** Measuring visits every group, so sizes and limits are reused for this long. */
const REUSE_MS = 25;
/** A message cache holds a window and the scanned pages, and doubles between two evictions. */
const WINDOWS_PER_CACHE = 4;
const MIN_WINDOW_BYTES = 32 * 1024;

interface Measurement {
  readonly atMs: number;
  readonly revision: number;
  readonly tables: TableReport;
  /** The number of share partitions with unfinished jobs, each of which has a message cache. */
  readonly busyCount: number;
  /** The number of share partitions whose groups are debounced. */
  readonly debouncedCount: number;
  /** The number of groups with the setting `perKey` that have unfinished jobs. */
  readonly fairCount: number;
}

/** The limits of one leader. `refresh` changes `limits` in place, because many parts refer to it. */
export interface LeaderBudget {
  readonly limits: LeaderLimits;
  refresh(): void;
}

export class TableLimits {
  private readonly measurements = new WeakMap<CoordinatorPartition, Measurement>();

  /** `partitions` returns the coordinator partitions that have a replica on this broker. */
  constructor(
    private readonly clock: Clock,
    private readonly partitions: () => Iterable<CoordinatorPartition>,
  ) {}

  budgetOf(partition: CoordinatorPartition): LeaderBudget {
    const limits = { ...partition.machine.limits, maxWindowBytes: Infinity };
    let refreshedAtMs = -Infinity;
    let hasChangedSpans = true;
    const refresh = () => {
      const nowMs = this.clock.monotonicMs();
      if (nowMs - refreshedAtMs < REUSE_MS) return;
      refreshedAtMs = nowMs;
      const { spans, ...lowered } = this.limitsOf(partition);
      Object.assign(limits, lowered);
      const { tables, fairCount } = this.measured(partition);
      const changesSpans = fairCount > 0 ||
        spans - bytesIn(tables, "job_states") / SPAN_BYTES < limits.tableSpans;
      if (changesSpans || hasChangedSpans) divideSpans(partition.machine, spans);
      hasChangedSpans = changesSpans;
    };
    refresh();
    return { limits, refresh };
  }

  private limitsOf(partition: CoordinatorPartition) {
    const { limits } = partition.machine;
    const budget = partition.memory.smallestBudget();
    const hosted = [...this.partitions()];
    const reports = hosted.map((one) => this.measured(one).tables);
    const others = latestReports([...reports, ...partition.memory.reportedTables()])
      .filter((report) => report.partition !== partition.partition);
    const otherSizes = (name: DividedShare) => others.map((report) => bytesIn(report, name));
    const partOf = (name: DividedShare) =>
      partOfShare(name, budget.shareBytes(name), otherSizes(name));
    // After a restart the elections end one by one, and a window that has been read does not shrink.
    const led = hosted.filter(({ replica }) => replica.isLeader || !replica.raft.leader)
      .map((one) => this.measured(one));
    const busyCount = led.reduce((sum, one) => sum + one.busyCount, 0);
    const debouncedCount = led.reduce((sum, one) => sum + one.debouncedCount, 0);
    const keysBytes = budget.shareBytes("debounced_keys") / Math.max(1, debouncedCount);
    const fairCount = led.reduce((sum, one) => sum + one.fairCount, 0);
    const cacheBytes = budget.shareBytes("read_ahead") / Math.max(1, busyCount);
    const maxWindowBytes = Math.max(MIN_WINDOW_BYTES, Math.floor(cacheBytes / WINDOWS_PER_CACHE));
    return {
      resultsBytes: Math.min(limits.resultsBytes, partOf("results")),
      failuresBytes: Math.min(limits.failuresBytes, partOf("failures")),
      openIdsBytes: Math.min(limits.openIdsBytes, partOf("open_ids")),
      jobRecordsBytes: Math.min(limits.jobRecordsBytes, partOf("job_records")),
      projectedRecordsBytes: proportionalPart(
        budget.shareBytes("job_records"),
        otherSizes("job_records"),
        partition.machine.records.bytes,
      ),
      outboxBytes: Math.min(limits.outboxBytes, partOf("outbox")),
      groupsBytes: Math.min(limits.groupsBytes, budget.shareBytes("groups")),
      debouncedKeysBytes: keysBytes,
      scanBytes: Math.min(limits.scanBytes, maxWindowBytes),
      windowBytes: Math.min(limits.windowBytes, maxWindowBytes),
      maxWindowBytes,
      lineBytes: Math.min(MAX_LINE_BYTES, budget.shareBytes("key_lines") / Math.max(1, fairCount)),
      spans: partOf("job_states") / SPAN_BYTES,
    };
  }

  private measured(partition: CoordinatorPartition): Measurement {
    const { machine, machine: { revision } } = partition;
    const atMs = this.clock.monotonicMs();
    const last = this.measurements.get(partition);
    if (last && (last.revision === revision || atMs - last.atMs < REUSE_MS)) return last;
    const busyCount = machine.allSharePartitions()
      .reduce((count, { table }) => count + Number(table.first < table.next), 0);
    let debouncedCount = 0;
    for (const { settings, sharePartitions } of machine.list()) {
      if (settings.debounce) debouncedCount += sharePartitions.size;
    }
    const fairCount = machine.list().filter((group) =>
      isFair(group) &&
      group.sharePartitions.values().some(({ table }) => table.first < table.next)
    ).length;
    const tables = partition.tableReport();
    const measurement = { atMs, revision, tables, busyCount, debouncedCount, fairCount };
    this.measurements.set(partition, measurement);
    return measurement;
  }
}

/**
 * Returns the part of a share that one coordinator partition may use, given the sizes of the same
 * table in the other partitions. It is never less than an equal part.
 */
export function partOfShare(
  name: DividedShare,
  shareBytes: number,
  otherSizes: readonly number[],
): number {
  const partBytes = MEMORY_SHARES[name].whenFull === "evict"
    ? fairPart(shareBytes, otherSizes)
    : otherSizes.reduce((left, bytes) => left - bytes, shareBytes);
  return Math.max(1, Math.floor(shareBytes / COORDINATOR_PARTITIONS), partBytes);
}

function proportionalPart(
  shareBytes: number,
  otherSizes: readonly number[],
  ownBytes: number,
): number {
  const allBytes = otherSizes.reduce((sum, bytes) => sum + bytes, ownBytes);
  return shareBytes *
    Math.max(1 / COORDINATOR_PARTITIONS, allBytes === 0 ? 1 : ownBytes / allBytes);
}

/** The larger tables shrink to the same limit, which makes the division max-min fair. */
function fairPart(bytesOfAll: number, otherSizes: readonly number[]): number {
  let [leftBytes, claimants] = [bytesOfAll, otherSizes.length + 1];
  for (const bytes of otherSizes.toSorted((left, right) => left - right)) {
    if (bytes > leftBytes / claimants) break;
    leftBytes -= bytes;
    claimants -= 1;
  }
  return Math.floor(leftBytes / claimants);
}

/** Lets each table of jobs grow into the unused spans, and at least to an equal part of all spans. */
function divideSpans(machine: GroupMachine, spans: number): void {
  const all = [...machine.allSharePartitions()];
  const unused = all.reduce((left, { table }) => left - table.spanCount, spans);
  for (const { group, table } of all) {
    const allowed = Math.ceil(Math.max(spans / all.length, table.spanCount + unused));
    const factor = isFair(machine.group(group)!) ? FAIR_SPANS_FACTOR : 1;
    table.maxSpans = Math.min(factor * machine.limits.tableSpans, allowed);
  }
}
