/**
 * This module turns the smallest memory budget among the replicas of a coordinator partition into
 * the limits by which its leader decides. The coordinator partitions of its members divide each share
 * among themselves by need. See `../../broker/memory/DESIGN.md`.
 */

import type { Clock } from "../../base/time/clock.ts";
import {
  MEMORY_SHARES,
  type MemoryBudget,
  type TableReport,
} from "../../base/load/memory_budget.ts";
import { FAIR_SPANS_FACTOR, type LeaderLimits, MAX_LINE_BYTES } from "../../base/server_limits.ts";
import { COORDINATOR_PARTITIONS } from "../../protocol/mod.ts";
import type { GroupMachine } from "../machine.ts";
import { isFair } from "../jobs/keys/fair_groups.ts";
import { type CoordinatorPartition, SPAN_BYTES } from "../coordinator_partition.ts";
import { bytesIn, type DividedShare, latestReports } from "../table_reports.ts";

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

/** Everything that can change the limits of one leader. */
interface Usage {
  readonly budget: MemoryBudget;
  /** The reports of the other replicas, on this broker and on the other members. */
  readonly reports: readonly TableReport[];
  /** The sums over the partitions that this broker leads. */
  readonly counts: Pick<Measurement, "busyCount" | "debouncedCount" | "fairCount">;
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
    let lastUsage: Usage | null = null;
    let spans = 0;
    const refresh = () => {
      const nowMs = this.clock.monotonicMs();
      if (nowMs - refreshedAtMs < REUSE_MS) return;
      refreshedAtMs = nowMs;
      const usage = this.usageOf(partition, nowMs);
      if (lastUsage === null || !isSameUsage(usage, lastUsage)) {
        const next = this.limitsOf(partition, usage);
        Object.assign(limits, next.lowered);
        spans = next.spans;
        lastUsage = usage;
      }
      const { tables, fairCount } = this.measured(partition, nowMs);
      const changesSpans = fairCount > 0 ||
        spans - bytesIn(tables, "job_states") / SPAN_BYTES < limits.tableSpans;
      if (changesSpans || hasChangedSpans) divideSpans(partition.machine, spans);
      hasChangedSpans = changesSpans;
    };
    refresh();
    return { limits, refresh };
  }

  private usageOf(partition: CoordinatorPartition, nowMs: number): Usage {
    const { memory } = partition;
    const reports: TableReport[] = [];
    const counts = { busyCount: 0, debouncedCount: 0, fairCount: 0 };
    for (const hosted of this.partitions()) {
      const { tables, busyCount, debouncedCount, fairCount } = this.measured(hosted, nowMs);
      if (hosted !== partition) reports.push(tables);
      // After a restart the elections end one by one, and a window that has been read does not shrink.
      if (!hosted.replica.isLeader && hosted.replica.raft.leader) continue;
      counts.busyCount += busyCount;
      counts.debouncedCount += debouncedCount;
      counts.fairCount += fairCount;
    }
    return {
      budget: memory.smallestBudget(),
      reports: reports.concat(memory.reportedTables()),
      counts,
    };
  }

  private limitsOf(partition: CoordinatorPartition, usage: Usage) {
    const { limits } = partition.machine;
    const { budget, reports, counts: { busyCount, debouncedCount, fairCount } } = usage;
    const others = latestReports(reports).filter((report) =>
      report.partition !== partition.partition && report.sizes.some((bytes) => bytes > 0)
    );
    const otherSizes = (name: DividedShare) => others.map((report) => bytesIn(report, name));
    const partOf = (name: DividedShare) =>
      partOfShare(name, budget.shareBytes(name), otherSizes(name));
    const keysBytes = budget.shareBytes("debounced_keys") / Math.max(1, debouncedCount);
    const cacheBytes = budget.shareBytes("read_ahead") / Math.max(1, busyCount);
    const maxWindowBytes = Math.max(MIN_WINDOW_BYTES, Math.floor(cacheBytes / WINDOWS_PER_CACHE));
    const recordsShare = budget.shareBytes("job_records");
    const otherRecords = otherSizes("job_records");
    const lowered = {
      resultsBytes: Math.min(limits.resultsBytes, partOf("results")),
      failuresBytes: Math.min(limits.failuresBytes, partOf("failures")),
      openIdsBytes: Math.min(limits.openIdsBytes, partOf("open_ids")),
      jobRecordsBytes: Math.min(limits.jobRecordsBytes, partOf("job_records")),
      projectRecordsBytes: (ownBytes: number) =>
        proportionalPart(recordsShare, otherRecords, ownBytes),
      outboxBytes: Math.min(limits.outboxBytes, partOf("outbox")),
      groupsBytes: Math.min(limits.groupsBytes, budget.shareBytes("groups")),
      debouncedKeysBytes: keysBytes,
      scanBytes: Math.min(limits.scanBytes, maxWindowBytes),
      windowBytes: Math.min(limits.windowBytes, maxWindowBytes),
      maxWindowBytes,
      lineBytes: Math.min(MAX_LINE_BYTES, budget.shareBytes("key_lines") / Math.max(1, fairCount)),
    };
    return { lowered, spans: partOf("job_states") / SPAN_BYTES };
  }

  private measured(partition: CoordinatorPartition, atMs: number): Measurement {
    const { machine, machine: { revision } } = partition;
    const last = this.measurements.get(partition);
    if (last && (last.revision === revision || atMs - last.atMs < REUSE_MS)) return last;
    const busyCount = machine.allSharePartitions()
      .reduce((count, { table }) => count + Number(table.first < table.next), 0);
    let debouncedCount = 0;
    let fairCount = 0;
    for (const group of machine.allGroups()) {
      const { settings, sharePartitions } = group;
      if (settings.debounce) debouncedCount += sharePartitions.size;
      if (isFair(group) && sharePartitions.values().some(({ table }) => table.first < table.next)) {
        fairCount += 1;
      }
    }
    const tables = partition.tableReport();
    const measurement = { atMs, revision, tables, busyCount, debouncedCount, fairCount };
    this.measurements.set(partition, measurement);
    return measurement;
  }
}

function isSameUsage(left: Usage, right: Usage): boolean {
  return left.budget === right.budget &&
    left.counts.busyCount === right.counts.busyCount &&
    left.counts.debouncedCount === right.counts.debouncedCount &&
    left.counts.fairCount === right.counts.fairCount &&
    left.reports.length === right.reports.length &&
    left.reports.every((report, at) => report === right.reports[at]);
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
  let leftBytes = bytesOfAll;
  let claimants = otherSizes.length + 1;
  // Usually every table is below an equal part, and their order does not matter.
  if (Math.max(...otherSizes) <= bytesOfAll / claimants) {
    return Math.floor(otherSizes.reduce((left, bytes) => left - bytes, bytesOfAll));
  }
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
