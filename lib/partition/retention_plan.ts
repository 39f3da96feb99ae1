/**
 * This module computes which segments retention may delete from the start of a partition's log, by
 * size and by age. Its functions are pure and return a plan, from which the leader proposes a
 * `trim` command.
 *
 * The age of a segment is determined by the log append time of its last entry. Producer timestamps
 * are ignored. Segments roll by age as well as by size (`rollAfterMs`). The active segment is never
 * deleted. When all its messages have expired, the leader appends an empty entry
 * (`isRollEntryDue`), which starts the next segment.
 *
 * A wrong clock could delete all messages at once, so retention by age is suspended for a while
 * after the clock jumps forward. Log append times never decrease. If the clock of an earlier leader
 * jumped forward, they therefore stay ahead of the real time. Entries that were written before that
 * jump would then expire too early, so their age is measured with the current leader's wall clock.
 */

import type { CompactedBatch } from "./compacted_batches.ts";

/**
 * The retention limits of a partition, in which 0 means no limit. A topic's settings have these
 * fields.
 */
export interface RetentionSettings {
  readonly retentionBytes: number;
  readonly retentionMs: number;
}

export const NO_RETENTION_LIMITS: RetentionSettings = { retentionBytes: 0, retentionMs: 0 };

/**
 * A segment of the log. Lists of segments start with the oldest and end with the active segment.
 */
export interface RetainedSegment {
  /** The index of its first entry. */
  readonly first: number;
  readonly bytes: number;
  /**
   * The log append time of the entry before `first`, taken from the checkpoint at that entry. It is
   * null if there is no such checkpoint, in which case the log cannot start at this segment.
   */
  readonly previousAppendMs: number | null;
}

/** The segments to delete, and the limit that requires it. */
export interface RetentionPlan {
  /** The entry at which the log should start, or null if nothing is to be deleted. */
  readonly trimTo: number | null;
  readonly reason: "size" | "age" | null;
}

/**
 * Returns the latest segment boundary at which the limits allow the log to start. The size limit
 * keeps at least `retentionBytes`, and the age limit keeps everything newer than `retentionMs`. A
 * limit of 0 is ignored. `nowMs` is the log append time that a new entry would get, or null while
 * the clock is not trusted. `wallMs` is the leader's own clock.
 */
export function retentionPlan(
  segments: readonly RetainedSegment[],
  settings: RetentionSettings,
  nowMs: number | null,
  wallMs: number = nowMs ?? 0,
): RetentionPlan {
  let plan: RetentionPlan = { trimTo: null, reason: null };
  let bytesLeft = segments.reduce((sum, segment) => sum + segment.bytes, 0);
  for (let at = 0; at + 1 < segments.length; at += 1) {
    bytesLeft -= segments[at].bytes;
    const { first, previousAppendMs } = segments[at + 1];
    // The log cannot start at this segment, but it may be able to start at a later one.
    if (previousAppendMs === null) continue;
    const reason = reasonToDrop(bytesLeft, previousAppendMs, settings, nowMs, wallMs);
    if (reason === null) break;
    plan = { trimTo: first, reason };
  }
  return plan;
}

/**
 * Returns the largest size limit with which {@link retentionPlan} deletes a quarter of the log, or
 * else as much as it can. Returns 0 if no size limit deletes anything.
 *
 * A follower's segment may end just after the leader's, and is then deleted only by a trim at the
 * leader's next boundary. With followers, a limit must therefore delete two segments.
 */
export function freeingLimitBytes(
  segments: readonly RetainedSegment[],
  hasFollowers: boolean,
): number {
  const totalBytes = segments.reduce((sum, { bytes }) => sum + bytes, 0);
  let [freedBytes, limitBytes] = [0, 0];
  for (const [at, { bytes, previousAppendMs }] of segments.entries()) {
    const mayStartHere = previousAppendMs !== null && (at >= 2 || !hasFollowers);
    if (mayStartHere && isWorthATrim(0, freedBytes) && freedBytes < totalBytes) {
      limitBytes = totalBytes - freedBytes;
      if (freedBytes >= totalBytes / 4) break;
    }
    freedBytes += bytes;
  }
  return limitBytes;
}

/**
 * Does the same as {@link retentionPlan} for compacted batches. `laterBytes` is the size of the
 * uncompacted batches that follow them. Returns the offset at which the partition may start, or 0.
 * The age of a batch is that of its newest message.
 */
export function compactedRetentionOffset(
  compactedBatches: Iterable<Pick<CompactedBatch, "to" | "sizeBytes" | "newestMs">>,
  laterBytes: number,
  settings: RetentionSettings,
  nowMs: number | null,
  wallMs: number = nowMs ?? 0,
): number {
  const all = [...compactedBatches];
  let bytesLeft = all.reduce((sum, { sizeBytes }) => sum + sizeBytes, laterBytes);
  let offset = 0;
  for (const { to, sizeBytes, newestMs } of all) {
    bytesLeft -= sizeBytes;
    if (reasonToDrop(bytesLeft, newestMs, settings, nowMs, wallMs) === null) break;
    offset = to;
  }
  return offset;
}

/**
 * Returns the limit that requires some messages to be deleted, or null if they are kept.
 * `timestampMs` is the timestamp of those messages, and `bytesLeft` is the size of the log after
 * them.
 */
function reasonToDrop(
  bytesLeft: number,
  timestampMs: number,
  { retentionBytes, retentionMs }: RetentionSettings,
  nowMs: number | null,
  wallMs: number,
): "size" | "age" | null {
  const bySize = retentionBytes > 0 && bytesLeft >= retentionBytes;
  if (bySize) return "size";
  if (retentionMs === 0 || nowMs === null) return null;
  return ageOf(timestampMs, nowMs, wallMs) > retentionMs ? "age" : null;
}

/** Returns the age of an entry, which a forward jump of the log append time does not raise. */
export function ageOf(timestampMs: number, nowMs: number, wallMs: number): number {
  const currentMs = timestampMs > wallMs ? nowMs : Math.min(nowMs, wallMs);
  return currentMs - timestampMs;
}

/** The minimum total size at which segments without any message are deleted. */
export const MIN_TRIM_BYTES = 64 * 1024;

/**
 * Returns whether the segments to delete justify a `trim` command. The command is itself a log
 * entry and may start a new segment. Without this rule, an idle partition would endlessly append
 * `trim` commands that delete only the previous one.
 */
export function isWorthATrim(messages: number, bytes: number): boolean {
  return messages > 0 || bytes >= MIN_TRIM_BYTES;
}

/**
 * The number of segments per retention period. Messages outlive the period by at most the time span
 * of one segment.
 */
const SEGMENTS_IN_RETENTION = 8;
/** The minimum age at which a segment is rolled. */
export const MIN_ROLL_MS = 1_000;

/**
 * Returns the span of log append time after which a segment is rolled, so that it can be deleted.
 * Returns 0 if segments roll only by size.
 */
export function rollAfterMs({ retentionMs }: RetentionSettings): number {
  if (retentionMs === 0) return 0;
  return Math.max(MIN_ROLL_MS, Math.floor(retentionMs / SEGMENTS_IN_RETENTION));
}

/**
 * Returns whether the leader should append an empty entry to roll the active segment. That is the
 * case if the segment contains messages and its last entry, appended at `lastAppendMs`, has expired.
 */
export function isRollEntryDue(
  holdsMessages: boolean,
  lastAppendMs: number,
  { retentionMs }: RetentionSettings,
  nowMs: number | null,
): boolean {
  return retentionMs > 0 && holdsMessages && nowMs !== null && lastAppendMs < nowMs - retentionMs;
}

/** The state that the leader keeps in memory between two checks of its clock. */
export interface ClockCheck {
  readonly wallMs: number;
  readonly monotonicMs: number;
  /**
   * The monotonic time until which retention by age is suspended, or null if it is not suspended.
   */
  readonly distrustUntilMs: number | null;
}

export interface ClockCheckSettings {
  /** The largest forward jump of the wall clock that is still trusted, in milliseconds. */
  readonly largestJumpMs: number;
  /**
   * The time for which the clock is distrusted after a jump, so that an operator can correct it.
   */
  readonly distrustMs: number;
}

const clockCheckDefaults: ClockCheckSettings = {
  largestJumpMs: 3_600_000,
  distrustMs: 3_600_000,
};

/**
 * Checks the wall clock against the monotonic clock. Both should have advanced equally since the
 * previous check. In a new leader's first check `previous` is null, and the wall clock is compared
 * with the log append time of the last entry instead. A backward jump ends the distrust, because it
 * means that the clock has been corrected.
 */
export function checkClock(
  previous: ClockCheck | null,
  now: { readonly wallMs: number; readonly monotonicMs: number },
  lastAppendMs: number,
  settings: ClockCheckSettings = clockCheckDefaults,
): ClockCheck {
  const { wallMs, monotonicMs } = now;
  const expectedMs = previous === null
    ? lastAppendMs
    : previous.wallMs + (monotonicMs - previous.monotonicMs);
  const jumpMs = wallMs - expectedMs;
  let distrustUntilMs = previous?.distrustUntilMs ?? null;
  if (jumpMs > settings.largestJumpMs) distrustUntilMs = monotonicMs + settings.distrustMs;
  else if (jumpMs < -settings.largestJumpMs) distrustUntilMs = null;
  else if (distrustUntilMs !== null && monotonicMs >= distrustUntilMs) distrustUntilMs = null;
  return { wallMs, monotonicMs, distrustUntilMs };
}

/**
 * Looks for a forward jump of the log append time between two leaders within the last `distrustMs`,
 * and returns the timestamp before the jump. Returns null if there was no such jump, or if the
 * leader's own clock `wallMs` is far behind the latest timestamp. `timestamps` holds timestamps
 * along the log, ending with the current one.
 */
export function timeBeforeJump(
  timestamps: readonly { readonly term: number; readonly timeMs: number }[],
  wallMs: number,
  { largestJumpMs, distrustMs }: ClockCheckSettings = clockCheckDefaults,
): number | null {
  const nowMs = timestamps[timestamps.length - 1].timeMs;
  if (nowMs - wallMs > largestJumpMs) return null;
  for (
    let at = timestamps.length - 1;
    at > 0 && nowMs - timestamps[at].timeMs < distrustMs;
    at -= 1
  ) {
    const [before, after] = [timestamps[at - 1], timestamps[at]];
    const isJump = after.timeMs - before.timeMs > largestJumpMs && after.term !== before.term;
    if (isJump) return before.timeMs;
  }
  return null;
}

/** Returns the wall clock time for `retentionPlan`, or null while the clock is distrusted. */
export function trustedNowMs(clockCheck: ClockCheck): number | null {
  return clockCheck.distrustUntilMs === null ? clockCheck.wallMs : null;
}
