/**
 * This module sizes a broker's spare file (`spare_disk.ts`), and decides whether its disk counts as
 * full. That is the case while the file is spent, or while a recent write would not fit beside it.
 * Before that, it refuses one class of writers after the other, to keep its margin.
 * See "Full disks" in DESIGN.md.
 */

import { labelledMetric, metric } from "../../base/metric_catalog.ts";
import type { MetricFamily } from "../../base/metrics.ts";
import type { Replica } from "../../consensus/multiraft/replica.ts";
import type { DiskReport } from "../../consensus/net/reports/disk_report.ts";
import { SpareDisk } from "../../consensus/storage/disks/spare_disk.ts";
import { type DiskUsage, SPARE_SHARE, UNKNOWN_USAGE } from "../../protocol/cluster/disk_room.ts";
import type { Marks } from "../../base/marks.ts";
import {
  isAmongFirst,
  KEPT_MARGIN,
  type Writer,
  WRITERS,
} from "../../protocol/cluster/disk_writers.ts";
import type { BrokerUsage, Grower } from "../../protocol/cluster/shared_disk.ts";
import { DiskDecisions, type DiskDecisionsOptions } from "./disk_decisions.ts";

const MIB = 1024 * 1024;
/** A broker that stores less has too little to free, and needs a spare file only for jobs and keys. */
const MIN_STORED_BYTES = MIB;
/** The space for two segments is at least this much, because job outcomes need room as well. */
const MIN_SEGMENTS_BYTES = 4 * MIB;
/** A broker that stores little reserves at most this share of the free space. */
const AFFORDABLE_SHARE = 1 / 16;
/** The logs are measured again when this fraction of their size has been written. */
const GROWTH_BETWEEN_MEASUREMENTS = 1 / 8;
/** The free space is read again when this fraction of the spare file's size has been admitted. */
const ADMITTED_BETWEEN_READINGS = 1 / 8;
const MIN_ADMITTED_BYTES = 64 * 1024;
/** The time after which a write that did not fit no longer makes the disk count as full. */
const SHORTAGE_MS = 10_000;
/** A reading of the free space is reused for about as long as a write takes to reach the disk. */
const RECENT_READING_MS = 5;
/** Refused streams resume when this share of the margin is free beyond it, so that they do not flap. */
const RESUMING_SHARE = 1 / 16;
/** The free space is compared with the margin whenever this share of it has been written. */
const WRITTEN_BETWEEN_COMPARISONS = 1 / 32;

const REFUSAL_WARNINGS: Readonly<Record<Writer, string>> = {
  streams: "the disk is nearly full; messages that no work group reads are refused",
  jobs: "the disk is nearly full; new messages, jobs and keys are refused",
  steps: "the disk is nearly full; new messages, keys and steps that send messages are refused",
  transit: "the disk is full; new messages and keys are refused until space is freed",
};

export interface DiskSpaceOptions extends DiskDecisionsOptions {
  readonly marks?: Marks | undefined;
  readonly replicas: () => Iterable<Replica>;
  /** Whether the cluster has work groups or keys. */
  readonly needsMargin: () => boolean;
  /** Called when {@link DiskSpace.refusedCount} has changed. */
  readonly onChange: () => void;
}

export class DiskSpace {
  readonly disk: SpareDisk;
  readonly decisions: DiskDecisions;
  /** How many of the {@link WRITERS} are refused. */
  refusedCount = 0;
  /** The number of writes so far. */
  writeCount = 0;
  /** The size of the logs and their newest checkpoints, as last measured. */
  private storedBytes = 0;
  private wantedSpareBytes = 0;
  private writtenBytes = 0;
  private hasChanged = true;
  private protectsWork = false;
  /** The free space as of the last comparison with the margin, and the bytes written since. */
  private compared = { freeBytes: Infinity, writtenBytes: 0 };
  /** What may be admitted without another reading, for writers that leave at most `keptBytes`. */
  private admissible = { bytes: 0, keptBytes: 0 };
  /** The admitted bytes that have not reached the disk, so that its free space still includes them. */
  private unwrittenBytes = 0;
  /** The last write of each class that did not fit. */
  private readonly shortages = new Map<
    Writer,
    { readonly bytes: number; readonly untilMs: number }
  >();
  private recentRoom = { bytes: 0, atMs: -Infinity };
  private state: "starting" | "idle" | "check_scheduled" | "stopped" = "starting";

  constructor(private readonly options: DiskSpaceOptions) {
    this.decisions = new DiskDecisions(options, {
      usage: () => this.ownUsage(),
      reading: () => ({
        nowMs: options.clock.monotonicMs(),
        freeBytes: this.disk.freeBytes(),
        promisedBytes: this.promisedBytes,
      }),
    });
    this.disk = new SpareDisk(options.disk, {
      onWritten: (bytes) => {
        this.writeCount += 1;
        this.writtenBytes += bytes;
        this.decisions.noteWrite(bytes);
        this.recentRoom.bytes -= bytes;
        this.unwrittenBytes = Math.max(0, this.unwrittenBytes - bytes);
        if (this.hasGrown) this.checkSoon();
        // A follower admits nothing, and its leaders must hear of its margin before that is used up.
        this.compared.writtenBytes += bytes;
        const stepBytes = this.marginBytes * WRITTEN_BETWEEN_COMPARISONS;
        if (stepBytes > 0 && this.compared.writtenBytes > stepBytes) this.updateRefusals();
      },
      onRemoved: () => {
        this.hasChanged = true;
        this.decisions.expireMeasurement();
        // The spare file takes the freed space before other writes do.
        if (this.disk.isSpent) this.checkSoon();
      },
      onFull: (bytes) => this.recordShortage(bytes),
    });
  }

  /** Whether every writer is refused. */
  get isFull(): boolean {
    return this.refusedCount === WRITERS.length;
  }

  /** Whether any writer is refused. */
  get isShort(): boolean {
    return this.refusedCount > 0;
  }

  get hasMargin(): boolean {
    return this.marginBytes > 0;
  }

  get isNearMargin(): boolean {
    return this.hasMargin && (this.isShort || this.compared.freeBytes < 3 * this.marginBytes);
  }

  get isInMargin(): boolean {
    return this.compared.freeBytes < this.marginBytes;
  }

  /** Call it once the replicas are open, because their size determines that of the spare file. */
  start(): void {
    this.state = "idle";
    this.check();
  }

  stop(): void {
    this.state = "stopped";
    this.decisions.stop();
  }

  /** Adjusts the spare file, and notices space that has become free. Call it regularly. */
  check(): void {
    if (this.state === "stopped") return;
    const { clock, needsMargin } = this.options;
    const protectsWork = needsMargin() || this.hasMargin;
    this.hasChanged ||= protectsWork !== this.protectsWork;
    this.protectsWork = protectsWork;
    if (this.hasChanged || this.hasGrown) this.measure();
    try {
      if (this.disk.resize(this.allowedSpareBytes())) this.checkSoon();
      this.decisions.update();
    } catch (thrown) {
      return this.options.onFailed(thrown);
    }
    const nowMs = clock.monotonicMs();
    for (const [writer, { bytes, untilMs }] of this.shortages) {
      if (this.roomFor(writer) >= bytes || nowMs >= untilMs) this.shortages.delete(writer);
    }
    this.admissible.bytes = 0;
    // A proposal that has failed is never written.
    this.unwrittenBytes = 0;
    this.updateRefusals();
  }

  /**
   * Reserves space for `bytes` of new data. If they do not fit beside the spare file and the writer's
   * part of the margin, it refuses that class and returns false. Each of the group's `voters` may be
   * admitting data for this disk at the same time, so this broker gets only its share of the space.
   */
  tryReserve(bytes: number, voters: number, writer: Writer): boolean {
    if (isAmongFirst(this.refusedCount, writer)) return false;
    const keptBytes = this.keptBytes(writer);
    this.admissible.bytes -= bytes;
    if (this.admissible.bytes < 0 || keptBytes > this.admissible.keptBytes) {
      const leftBytes = this.roomFor(writer) / voters - this.unwrittenBytes - bytes;
      if (leftBytes < 0) {
        this.recordShortage(bytes * voters, this.hasMargin ? writer : "transit");
        return false;
      }
      const stepBytes = Math.max(
        MIN_ADMITTED_BYTES,
        this.disk.sizeBytes * ADMITTED_BETWEEN_READINGS,
      );
      this.admissible = { bytes: Math.min(leftBytes, stepBytes), keptBytes };
    }
    this.unwrittenBytes += bytes;
    return true;
  }

  report(): DiskReport {
    // Under a quota, the file system reports space that the spare file could not get.
    const freeBytes = this.disk.isSpent ? 0 : this.freeBytes();
    return { isFull: this.isFull, roomBytes: freeBytes + this.disk.sizeBytes };
  }

  /** Everything written since the last measurement counts as stored, so the result errs on the high side. */
  usage(): DiskUsage {
    const freeBytes = this.disk.isSpent ? 0 : this.disk.freeBytes();
    if (freeBytes === null) return UNKNOWN_USAGE;
    return { usedBytes: this.storedBytes + this.writtenBytes + this.disk.sizeBytes, freeBytes };
  }

  /** Returns the room that {@link report} shows, without a system call for each of many steps. */
  recentRoomBytes(): number {
    const atMs = this.options.clock.monotonicMs();
    if (atMs - this.recentRoom.atMs >= RECENT_READING_MS) {
      this.recentRoom = { bytes: this.report().roomBytes, atMs };
    }
    return this.recentRoom.bytes;
  }

  metricFamilies(): MetricFamily[] {
    const { firstBroker, current } = this.decisions;
    const { marginBytes, marginMissingBytes, grower } = current;
    const usedBytes = this.options.sharing ? current.usedBytes : this.exactUsedBytes();
    const forecast = this.isShort ? null : current.forecast;
    return [
      metric("trilog_disk_used_ratio", usedBytes / Math.max(1, usedBytes + this.freeBytes())),
      metric("trilog_disk_spare_bytes", this.disk.sizeBytes),
      metric("trilog_disk_full", Number(this.isShort)),
      labelledMetric(
        "trilog_disk_refuses",
        WRITERS.map((writer) => [[writer], Number(isAmongFirst(this.refusedCount, writer))]),
      ),
      metric("trilog_disk_margin_bytes", marginBytes),
      metric("trilog_disk_margin_missing_bytes", marginMissingBytes),
      ...firstBroker === null
        ? []
        : [labelledMetric("trilog_disk_shared_info", [[[firstBroker], 1]])],
      ...forecast === null
        ? []
        : [labelledMetric("trilog_disk_full_in_seconds", [[[forecast.topic], forecast.seconds]])],
      ...grower === null ? [] : this.growthMetrics(grower),
    ];
  }

  /** Once a limit has freed space, `explain` must not offer to cut the topic again. */
  private growthMetrics({ topic, bytes, freeBytes }: Grower): MetricFamily[] {
    const growth = labelledMetric("trilog_disk_recent_growth_bytes", [[[topic], bytes]]);
    const isRelieved = !this.isShort && this.freeBytes() > freeBytes;
    if (isRelieved) return [growth];
    return [growth, labelledMetric("trilog_disk_growing_topic_info", [[[topic], 1]])];
  }

  private exactUsedBytes(): number {
    return sizesOf(this.options.replicas()).storedBytes + this.disk.sizeBytes;
  }

  /** An estimate suffices for the margin, but the sum of shared disks is also exported. */
  private ownUsage(): BrokerUsage {
    const logBytes = this.options.sharing
      ? sizesOf(this.options.replicas()).storedBytes
      : this.storedBytes + this.writtenBytes;
    return {
      usedBytes: logBytes + this.disk.targetBytes,
      spareBytes: this.disk.sizeBytes,
      needsMargin: this.options.needsMargin(),
      isShort: this.isShort,
    };
  }

  private get marginBytes(): number {
    return this.decisions.current.marginBytes;
  }

  private freeBytes(): number {
    return this.disk.freeBytes() ?? Infinity;
  }

  private keptBytes(writer: Writer): number {
    return this.marginBytes * KEPT_MARGIN[writer];
  }

  private roomFor(writer: Writer): number {
    const keptBytes = this.keptBytes(writer);
    return keptBytes === 0 ? this.freeBytes() : this.freeBesideSpare() - keptBytes;
  }

  /** The spare file grows in steps, so some of the free space may be meant for it. */
  private get promisedBytes(): number {
    return Math.max(0, this.disk.targetBytes - this.disk.sizeBytes);
  }

  private freeBesideSpare(): number {
    return Math.max(0, this.freeBytes() - this.promisedBytes);
  }

  /** The file's target rises after the data has, and must not take the margin that the data has left. */
  private allowedSpareBytes(): number {
    const { wantedSpareBytes, disk: { targetBytes } } = this;
    if (!this.hasMargin || wantedSpareBytes <= targetBytes) return wantedSpareBytes;
    const roomBytes = Math.max(0, this.roomFor("streams") - this.unwrittenBytes);
    return Math.min(wantedSpareBytes, targetBytes + roomBytes);
  }

  private get hasGrown(): boolean {
    const stepBytes = Math.max(MIN_STORED_BYTES, this.storedBytes) * GROWTH_BETWEEN_MEASUREMENTS;
    return this.writtenBytes > stepBytes;
  }

  private measure(): void {
    const { storedBytes, segmentBytes, checkpointBytes } = sizesOf(this.options.replicas());
    const neededBytes = Math.max(MIN_SEGMENTS_BYTES, 2 * segmentBytes) + checkpointBytes;
    // The coordinators need their room however little is stored, and keep it while the disk fills.
    const shareBytes = Math.floor((this.disk.freeBytes() ?? 0) * AFFORDABLE_SHARE);
    const affordableBytes = Math.min(
      MIN_SEGMENTS_BYTES,
      Math.max(this.disk.targetBytes, shareBytes),
    );
    // Even a few jobs cannot finish without a write, and another program may fill the disk.
    const leastBytes = this.protectsWork ? affordableBytes : 0;
    const allowedBytes = Math.max(
      Math.floor(storedBytes * SPARE_SHARE),
      affordableBytes === MIN_SEGMENTS_BYTES ? affordableBytes : leastBytes,
    );
    this.wantedSpareBytes = storedBytes < MIN_STORED_BYTES
      ? leastBytes
      : Math.min(neededBytes, allowedBytes);
    this.storedBytes = storedBytes;
    this.writtenBytes = 0;
    this.hasChanged = false;
    if (this.wantedSpareBytes < this.disk.targetBytes && this.options.hasUnopened()) {
      // The measurement is incomplete, and another program would keep whatever the file releases.
      this.wantedSpareBytes = this.disk.targetBytes;
      this.hasChanged = true;
    }
  }

  private checkSoon(): void {
    if (this.state !== "idle") return;
    this.state = "check_scheduled";
    this.options.clock.nextTurn(() => {
      if (this.state === "check_scheduled") this.state = "idle";
      this.check();
    });
  }

  /** Refuses a writer and those before it until `bytes` fit, or for a few seconds. */
  recordShortage(bytes: number, writer: Writer = "transit"): void {
    this.shortages.set(writer, { bytes, untilMs: this.options.clock.monotonicMs() + SHORTAGE_MS });
    this.updateRefusals();
  }

  private updateRefusals(): void {
    if (this.state === "starting") return;
    const freeBytes = this.hasMargin ? this.freeBesideSpare() : Infinity;
    this.compared = { freeBytes, writtenBytes: 0 };
    const resumingBytes = this.isShort ? this.marginBytes * RESUMING_SHARE : 0;
    const last = WRITERS.findLastIndex((writer) =>
      this.disk.isSpent || this.shortages.has(writer) ||
      freeBytes < this.keptBytes(writer) + (writer === "streams" ? resumingBytes : 0)
    );
    if (last + 1 === this.refusedCount) return;
    this.refusedCount = last + 1;
    // The growth up to the first refusal must be measured before anything is written into the margin.
    this.decisions.expireMeasurement();
    this.decisions.update();
    const { logger, marks, onChange } = this.options;
    if (this.isShort) {
      if (this.isFull) marks?.reach("disk_full");
      else marks?.reach("margin_reached");
      logger.warn(REFUSAL_WARNINGS[WRITERS[last]]);
    } else logger.info("the disk has space for new messages and keys again");
    onChange();
  }
}

/** Returns the size of all logs and checkpoints, and of the largest segment and checkpoint. */
function sizesOf(replicas: Iterable<Replica>) {
  let [storedBytes, segmentBytes, checkpointBytes] = [0, 0, 0];
  for (const { store, checkpoints } of replicas) {
    storedBytes += store.bytes() + checkpoints.newestBytes;
    checkpointBytes = Math.max(checkpointBytes, checkpoints.newestBytes);
    for (const { bytes } of store.segmentStarts()) segmentBytes = Math.max(segmentBytes, bytes);
  }
  return { storedBytes, segmentBytes, checkpointBytes };
}
