/**
 * PURE. One disk has one margin, one forecast and one growing topic. They follow from the sums of
 * all brokers that share the disk, of which there is usually one.
 */

import { KEPT_MARGIN } from "../../protocol/cluster/disk_writers.ts";
import type {
  BrokerUsage,
  DiskDecision,
  Grower,
  LogChanges,
} from "../../protocol/cluster/shared_disk.ts";
import { COORDINATOR_TOPIC } from "../../protocol/mod.ts";
import { DiskGrowth } from "./disk_growth.ts";
import { MarginSize } from "./margin_size.ts";
import { RecentGrowth, sumOf } from "./recent_growth.ts";

/** The logs are measured again when this share of a step has been written, taken or freed. */
const CHANGE_BETWEEN_MEASUREMENTS = 1 / 4;
/** The stored free space may be a step out of date, and another step makes other files the cause. */
const STEPS_LOST_WHILE_STOPPED = 2;

export interface DiskReading {
  readonly nowMs: number;
  /** It is null on a disk without a fixed size. */
  readonly freeBytes: number | null;
  /** The free space that the spare file of the deciding broker will still take. */
  readonly promisedBytes: number;
}

export class DiskAccount {
  private readonly margin: MarginSize;
  private forecasts = new DiskGrowth();
  private readonly recent: RecentGrowth;
  /** The last reports of the brokers. One that restarts still has its files. */
  private readonly usages = new Map<string, BrokerUsage>();
  private readonly sizesByBroker = new Map<string, ReadonlyMap<string, number>>();
  private sizes = new Map<string, number>();
  /** The change of each topic's size without its copies, and that of all copies, since the start. */
  private readonly ownBytes = new Map<string, number>();
  private copiedBytes = 0;
  /** The growth that has not been recorded yet, and the state of the disk at the last record. */
  private grownBytes = new Map<string, number>();
  private cycledBytes = new Map<string, number>();
  private recorded: { freeBytes: number; topicBytes: number; copiedBytes: number } | null = null;
  /** The space that the last record found in the logs, but not yet missing from the free space. */
  private earlyBytes = 0;
  private measuredFreeBytes = Infinity;
  private hasNewChanges = false;
  private wasShort = false;
  private readonly storedGrower: Grower | null;

  constructor(
    stored: Pick<DiskDecision, "marginBytes" | "grower">,
    configuredBytes: number | undefined,
    nowMs: number,
  ) {
    this.margin = new MarginSize(stored.marginBytes, configuredBytes, nowMs);
    this.storedGrower = stored.grower;
    this.recent = new RecentGrowth(stored.grower);
  }

  /** The decision that holds until the first call of {@link decide}. */
  get storedDecision(): DiskDecision {
    const nothing = { marginMissingBytes: 0, usedBytes: 0, forecast: null, grower: null };
    return { ...nothing, marginBytes: this.margin.bytes };
  }

  /** Returns whether the next decision needs the changes of the logs, which are costly to measure. */
  needsChanges({ nowMs, freeBytes }: DiskReading, writtenBytes: number): boolean {
    const movedBytes = Math.abs(this.withSpares(freeBytes) - this.measuredFreeBytes);
    const dueBytes = this.recent.stepBytes * CHANGE_BETWEEN_MEASUREMENTS;
    return Math.max(writtenBytes, movedBytes) >= dueBytes ||
      (!this.wasShort && freeBytes !== null && this.forecasts.isDue(nowMs));
  }

  note(broker: string, usage: BrokerUsage, changes: LogChanges | null): void {
    this.usages.set(broker, usage);
    if (changes === null) return;
    this.hasNewChanges = true;
    this.copiedBytes += changes.copiedBytes - changes.departedBytes;
    for (const { topic, addedBytes, removedBytes, grownBytes } of changes.topics) {
      add(this.ownBytes, topic, addedBytes - removedBytes);
      if (topic === COORDINATOR_TOPIC) continue;
      if (grownBytes > 0) add(this.grownBytes, topic, grownBytes);
      add(this.cycledBytes, topic, addedBytes - removedBytes - grownBytes);
    }
    const sizes = new Map(changes.topics.map(({ topic, sizeBytes }) => [topic, sizeBytes]));
    this.sizesByBroker.set(broker, sizes);
  }

  decide(reading: DiskReading): DiskDecision {
    const { margin } = this;
    const usages = [...this.usages.values()];
    const usedBytes = usages.reduce((sum, usage) => sum + usage.usedBytes, 0);
    const isShort = usages.some((usage) => usage.isShort);
    const freeBytes = Math.max(0, (reading.freeBytes ?? Infinity) - reading.promisedBytes);
    margin.update(reading.nowMs, usages.some((usage) => usage.needsMargin), usedBytes, freeBytes);
    // A peak that has filled the disk would hide all growth until the disk is full again.
    if (isShort) this.forecasts = new DiskGrowth();
    if (this.hasNewChanges) this.record(reading, isShort);
    this.wasShort = isShort;
    const roomBytes = freeBytes - margin.bytes * KEPT_MARGIN.streams;
    const forecast = roomBytes === Infinity ? null : this.forecasts.forecast(roomBytes);
    return {
      marginBytes: margin.bytes,
      marginMissingBytes: Math.ceil(margin.missingBytes),
      usedBytes,
      forecast: forecast && {
        topic: forecast.topic,
        seconds: Math.min(Number.MAX_SAFE_INTEGER, Math.round(forecast.fullInMs / 1_000)),
      },
      grower: this.recent.grower(this.sizes),
    };
  }

  private record(reading: DiskReading, isShort: boolean): void {
    const freeBytes = this.measuredFreeBytes = this.withSpares(reading.freeBytes);
    this.hasNewChanges = false;
    this.sumSizes();
    if (this.recorded === null) this.checkStoredGrower(freeBytes);
    // A refusal ends with the first deleted segment, when the topic is still near its peak.
    const hasRoom = !isShort && !this.wasShort;
    if (hasRoom && reading.freeBytes !== null && this.forecasts.isDue(reading.nowMs)) {
      this.forecasts.record(reading.nowMs, freeBytes, this.ownBytes, this.copiedBytes);
    }
    const topicBytes = sumOf(this.ownBytes) - (this.ownBytes.get(COORDINATOR_TOPIC) ?? 0);
    const now = { freeBytes, topicBytes, copiedBytes: this.copiedBytes };
    const before = this.recorded ?? now;
    const copiedBytes = now.copiedBytes - before.copiedBytes;
    const ownBytes = now.topicBytes - before.topicBytes;
    const unexplainedBytes = before.freeBytes - freeBytes - ownBytes - copiedBytes;
    const otherBytes = unexplainedBytes - this.earlyBytes;
    this.earlyBytes = Math.max(0, Math.min(-otherBytes, ownBytes + copiedBytes));
    // What is written into the margin has not filled the disk.
    if (!this.wasShort) {
      const { grownBytes, cycledBytes } = this;
      this.recent.record({ grownBytes, cycledBytes, copiedBytes, otherBytes }, freeBytes);
    }
    this.recorded = now;
    this.grownBytes = new Map();
    this.cycledBytes = new Map();
  }

  private sumSizes(): void {
    this.sizes = new Map();
    for (const sizes of this.sizesByBroker.values()) {
      for (const [topic, bytes] of sizes) add(this.sizes, topic, bytes);
    }
    for (const [topic, bytes] of this.ownBytes) {
      if (this.sizes.has(topic)) continue;
      // The departure of its replicas has subtracted these bytes from the copies.
      this.copiedBytes += bytes;
      this.ownBytes.delete(topic);
      this.grownBytes.delete(topic);
      this.recent.forget(topic);
    }
    this.recent.resize(sumOf(this.sizes) + this.measuredFreeBytes);
  }

  /** Another program may have filled the disk while the brokers were stopped. */
  private checkStoredGrower(freeBytes: number): void {
    const { storedGrower: grower, recent, margin } = this;
    if (grower === null) return;
    const explainedBytes = margin.bytes * KEPT_MARGIN.streams +
      STEPS_LOST_WHILE_STOPPED * recent.stepBytes;
    const isOutdated = grower.freeBytes - freeBytes > explainedBytes;
    if (isOutdated || !this.sizes.has(grower.topic)) recent.forget(grower.topic);
  }

  private withSpares(freeBytes: number | null): number {
    return this.usages.values().reduce((sum, usage) => sum + usage.spareBytes, freeBytes ?? 0);
  }
}

function add(sizes: Map<string, number>, topic: string, bytes: number): void {
  sizes.set(topic, (sizes.get(topic) ?? 0) + bytes);
}
