/**
 * This module finds the keys whose jobs still wait for a former, longer quiet time. The new jobs of
 * those keys must wait as long, and those of all other keys need not.
 */

import type { OffsetRange } from "../../../protocol/batch/record_selection.ts";
import { xxHash32 } from "../../../protocol/batch/xxhash32.ts";
import { NOT_BEFORE_HEADER } from "../../../protocol/jobs/work.ts";
import type { SharePartition } from "../table/work_group.ts";
import type { MessageSource } from "../message_source.ts";
import { classesOfQueues } from "../table/job_states.ts";
import { timeIn } from "./job_headers.ts";
import { contentBytes } from "./message_cache.ts";

/** No job is admitted during the read, so it must be short. */
export const MAX_LATE_JOBS = 50_000;
export const MAX_LATE_BYTES: number = 64 * 1024 * 1024;
/** The memory of one entry of the map. */
export const LATE_KEY_BYTES = 50;
const RANGES_PER_READ = 1_024;
const FRESH = classesOfQueues("fresh");

export interface LateJobs {
  readonly dueAfterMs: number;
  readonly dueByMs: number;
  readonly maxJobs: number;
  readonly pageBytes: number;
}

export class LateKeys {
  /** The latest due times by the hashes of the keys. A collision only makes another key wait. */
  private dueTimes = new Map<number, number>();
  private latestMs = 0;

  constructor(private readonly sharePartition: SharePartition) {}

  get bytes(): number {
    return this.dueTimes.size * LATE_KEY_BYTES;
  }

  /** Returns 0 if the key has no late job. */
  dueTimeOf(key: Uint8Array, nowMs: number): number {
    if (this.dueTimes.size === 0) return 0;
    if (nowMs >= this.latestMs) this.dueTimes.clear();
    const readMs = this.dueTimes.get(xxHash32(key));
    if (readMs === undefined) return 0;
    // An operator may have cancelled the late jobs, or made them due at once.
    const dueMs = this.sharePartition.table.dueAt(FRESH, readMs).latestMs;
    return dueMs > nowMs ? dueMs : 0;
  }

  /** Returns false, and changes nothing, if the jobs are too many or too large. */
  async read(messages: MessageSource, jobs: LateJobs): Promise<boolean> {
    const { sharePartition, sharePartition: { table } } = this;
    const { count, latestMs } = table.dueAt(FRESH, jobs.dueByMs);
    if (count - table.dueAt(FRESH, jobs.dueAfterMs).count > jobs.maxJobs) return false;
    const dueTimes = new Map<number, number>();
    let bytes = 0;
    for (let ranges = this.rangesFrom(0, jobs); ranges.length > 0;) {
      if (bytes > MAX_LATE_BYTES) return false;
      const { records, readTo } = await messages.readRanges(sharePartition, ranges, jobs.pageBytes);
      bytes += contentBytes(records);
      for (const record of records) {
        // A job with a delay of its own holds back no other.
        if (record.key === null || timeIn(record, NOT_BEFORE_HEADER)) continue;
        const hash = xxHash32(record.key);
        const dueMs = table.at(record.offset)?.dueAtMs ?? 0;
        dueTimes.set(hash, Math.max(dueMs, dueTimes.get(hash) ?? 0));
      }
      ranges = this.rangesFrom(Math.min(readTo, ranges.at(-1)!.to), jobs);
    }
    this.dueTimes = dueTimes;
    this.latestMs = latestMs;
    return true;
  }

  private rangesFrom(offset: number, { dueAfterMs, dueByMs }: LateJobs): OffsetRange[] {
    const filter = { classes: FRESH, dueAfterMs, dueByMs };
    const ranges: OffsetRange[] = [];
    while (ranges.length < RANGES_PER_READ) {
      const jobs = this.sharePartition.table.find(filter, ranges.at(-1)?.to ?? offset);
      if (jobs === null) break;
      ranges.push({ from: jobs.from, to: jobs.to });
    }
    return ranges;
  }
}
