/**
 * PURE. A log on this disk can become larger without its topic growing: its messages may be copies of
 * old ones, may be rewritten by compaction, or may replace a segment that retention has just deleted.
 * The meter tells these apart.
 */

import type { LogChanges, TopicChange } from "../../protocol/cluster/shared_disk.ts";

/** A rise is a copy if it exceeds this multiple of the new messages that should explain it. */
const MAX_BYTES_PER_NEW_BYTE = 2;
/** A smaller rise may consist of commands, so it waits for the next measurement. */
const MIN_COPY_BYTES = 64 * 1024;
/** A trimmed log may return to its earlier peak if that lies within this many of its cycles. */
const MAX_CYCLES_TO_PEAK = 3;

export interface LogSample {
  /** It identifies the open replica. */
  readonly key: object;
  readonly topic: string;
  readonly sizeBytes: number;
  /** The count of `NewMessages`, or null for an internal log, all of whose writes are its own. */
  readonly newBytes: number | null;
  /** The part of `newBytes` that compaction has written. */
  readonly rewrittenBytes: number;
  /** Returns how far the size rises and falls again while the topic stays within its limits. */
  readonly cycleBytes: () => number;
}

interface LogState {
  sizeBytes: number;
  newBytes: number;
  rewrittenBytes: number;
  /** Only a size above this is growth. */
  ceilingBytes: number;
  /** The size of its last fall. */
  fallBytes: number;
  /** What producers have added since that fall without growth. Only this can become growth. */
  uncountedBytes: number;
  /** Whether new messages explained the last rise, so that the next one may still be uncommitted. */
  isWritten: boolean;
}

type Writable<T> = { -readonly [Field in keyof T]: T[Field] };

export class LogMeter {
  private logs = new Map<object, LogState>();
  /** Whether a log that is seen for the first time was on the disk before. */
  private isOpening = true;

  /** `hasUnopened` says whether the disk has further logs, which a later call will include. */
  measure(samples: Iterable<LogSample>, hasUnopened: boolean): LogChanges {
    const topics = new Map<string, Writable<TopicChange>>();
    const logs = new Map<object, LogState>();
    let copiedBytes = 0;
    for (const sample of samples) {
      const { key, topic } = sample;
      const log = this.logs.get(key) ?? firstStateOf(sample, this.isOpening);
      const change = topics.get(topic) ??
        { topic, sizeBytes: 0, addedBytes: 0, removedBytes: 0, grownBytes: 0 };
      change.sizeBytes += sample.sizeBytes;
      copiedBytes += advance(log, sample, change);
      topics.set(topic, change);
      logs.set(key, log);
      this.logs.delete(key);
    }
    const departedBytes = this.logs.values().reduce((sum, log) => sum + log.sizeBytes, 0);
    this.logs = logs;
    this.isOpening &&= hasUnopened;
    return { topics: [...topics.values()], copiedBytes, departedBytes };
  }
}

function firstStateOf(sample: LogSample, wasStored: boolean): LogState {
  const { sizeBytes, newBytes, rewrittenBytes, cycleBytes } = sample;
  const unchanged = { fallBytes: 0, uncountedBytes: 0, isWritten: false };
  if (!wasStored) {
    return { ...unchanged, sizeBytes: 0, newBytes: 0, rewrittenBytes: 0, ceilingBytes: 0 };
  }
  const ceilingBytes = sizeBytes + cycleBytes();
  return { ...unchanged, sizeBytes, newBytes: newBytes ?? 0, rewrittenBytes, ceilingBytes };
}

/** Adds a log's own change to that of its topic, and returns the size of what it has copied. */
function advance(log: LogState, sample: LogSample, change: Writable<TopicChange>): number {
  const { sizeBytes, newBytes, rewrittenBytes, cycleBytes } = sample;
  const riseBytes = sizeBytes - log.sizeBytes;
  const appliedBytes = (newBytes ?? Infinity) - log.newBytes;
  const producedBytes = appliedBytes - (rewrittenBytes - log.rewrittenBytes);
  const isOwn = riseBytes <= MAX_BYTES_PER_NEW_BYTE * appliedBytes;
  if (!isOwn && riseBytes < MIN_COPY_BYTES) return 0;
  if (!isOwn && log.isWritten) {
    log.isWritten = false;
    return 0;
  }
  log.sizeBytes = sizeBytes;
  log.newBytes = newBytes ?? 0;
  log.rewrittenBytes = rewrittenBytes;
  if (!isOwn) {
    log.ceilingBytes = sizeBytes + cycleBytes();
    return riseBytes;
  }
  if (riseBytes < 0) {
    change.removedBytes -= riseBytes;
    lowerCeiling(log, -riseBytes, cycleBytes());
  } else if (riseBytes > 0) {
    change.addedBytes += riseBytes;
    // New keys show only when a round of compaction copies more than the last one has kept.
    log.uncountedBytes += Math.min(riseBytes, MAX_BYTES_PER_NEW_BYTE * producedBytes);
    const grownBytes = Math.min(log.uncountedBytes, Math.max(0, sizeBytes - log.ceilingBytes));
    log.uncountedBytes -= grownBytes;
    change.grownBytes += grownBytes;
    log.ceilingBytes = Math.max(log.ceilingBytes, sizeBytes);
    log.isWritten = true;
  }
  return 0;
}

/**
 * Retention runs only every few seconds, so a busy log rises and falls by several segments. A single
 * large fall, as after a new limit, is no cycle, and must not hide the growth that follows it.
 */
function lowerCeiling(log: LogState, fallBytes: number, cycleBytes: number): void {
  const seenCycleBytes = Math.max(cycleBytes, Math.min(fallBytes, log.fallBytes));
  const peakBytes = Math.min(log.ceilingBytes, log.sizeBytes + MAX_CYCLES_TO_PEAK * seenCycleBytes);
  log.ceilingBytes = Math.max(log.sizeBytes + cycleBytes, peakBytes);
  log.fallBytes = fallBytes;
  log.uncountedBytes = 0;
}
