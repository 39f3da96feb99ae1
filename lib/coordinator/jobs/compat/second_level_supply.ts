/**
 * This module supplies the dispatch rounds of a coordinator with jobs at feature level 2, where the
 * log cannot record a job before it is delivered or delayed. It reads messages only for waiting
 * workers, and supports neither priorities nor suspects.
 */

import type { SharePartition, WorkGroup } from "../table/work_group.ts";
import type { JobChanges } from "../table/changes.ts";
import {
  type JobSource,
  type JobSourceOptions,
  requestedPartitions,
  warnOfFullTable,
} from "../dispatch/job_supply.ts";
import { READ_RETRY_DELAY_MS } from "../dispatch/partition_scan.ts";
import { ReadyJobs } from "./ready_jobs.ts";
import { fits, hasRoom, type JobRequest, type Round, sizeOfJob } from "../dispatch/round.ts";
import { jobOf } from "../dispatch/workers.ts";
import { MIN_CHECK_INTERVAL_MS } from "../check_timer.ts";

interface BufferedPartition {
  readonly group: string;
  readonly ordered: boolean;
  readonly ready: ReadyJobs;
}

export class SecondLevelSupply implements JobSource {
  private readonly partitions = new Map<number, BufferedPartition>();
  private rotationCounter = 0;

  constructor(private readonly options: JobSourceOptions) {}

  assign(group: WorkGroup, pending: JobRequest, maxJobs: number, round: Round): boolean {
    const { changes, nowMs } = round;
    const sharePartitions = requestedPartitions(group, pending.request);
    // Rotate the starting share partition, so that none of them starves.
    const first = this.rotationCounter++ % Math.max(1, sharePartitions.length);
    const rotated = [...sharePartitions.slice(first), ...sharePartitions.slice(0, first)];
    for (const sharePartition of rotated) {
      const ready = this.readyJobsOf(group, sharePartition);
      while (hasRoom(pending, maxJobs)) {
        const record = ready.take(nowMs, (kind, from, to, untilMs = 0) => {
          changes.add(sharePartition.number, kind, from, to, { untilMs });
        }, (next) => fits(pending, next));
        if (record === null) break;
        pending.bytes += sizeOfJob(record);
        pending.jobs.push(jobOf(sharePartition, record, false));
      }
      ready.fill(nowMs);
    }
    return false;
  }

  /** Every change at this feature level is caused by a request. */
  endRound(): void {}

  onCommitted(changes: JobChanges): void {
    for (const [number, list] of changes.sharePartitions) {
      for (const change of list) this.partitions.get(number)?.ready.onCommitted(change);
    }
  }

  check(): void {
    const { machine, logTimeMs, isAwaited, schedule } = this.options;
    for (const [number, { group, ready }] of this.partitions) {
      if (!machine.hasSharePartition(number)) this.partitions.delete(number);
      else if ((ready.dueMs ?? Infinity) <= logTimeMs() && isAwaited(group)) schedule();
    }
  }

  dueInMs(): number {
    return MIN_CHECK_INTERVAL_MS;
  }

  clear(): void {
    this.partitions.clear();
  }

  private readyJobsOf(
    { name: group, settings: { ordered } }: WorkGroup,
    sharePartition: SharePartition,
  ): ReadyJobs {
    const existing = this.partitions.get(sharePartition.number);
    if (existing?.ordered === ordered) return existing.ready;
    const { clock, messages, isAwaited, schedule, onReadFailed } = this.options;
    const onReady = () => isAwaited(group) && schedule();
    const ready = new ReadyJobs({
      table: sharePartition.table,
      ordered,
      time: this.options.time,
      read: (offset) => messages.read(sharePartition, offset),
      onReady,
      onFailed: (thrown) => {
        onReadFailed(sharePartition, thrown);
        clock.after(READ_RETRY_DELAY_MS, onReady);
      },
      onFull: () => warnOfFullTable(this.options, sharePartition),
    });
    this.partitions.set(sharePartition.number, { group, ordered, ready });
    return ready;
  }
}
