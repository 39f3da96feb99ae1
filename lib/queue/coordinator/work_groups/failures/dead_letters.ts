/**
 * This module copies dead jobs to their group's dead-letter topic. From feature level 3 on, a job
 * then enters the state `copied`, in which users can still list and retry it for a limited time.
 * Below that level, the job is finished once it has been copied. After a crash, the copy is sent
 * again to the same partition under the same producer identity, and that partition detects the
 * duplicate. A job that cannot be copied stays dead and does not block other jobs.
 */

import { toTrilogError } from "../../../../base/errors.ts";
import { JOB_MANAGEMENT_LEVEL } from "../../../../base/levels.ts";
import type { CoordinatorCommand } from "../../commands.ts";
import type { JobChanges } from "../table/changes.ts";
import { classesOf, type JobRange } from "../table/job_states.ts";
import { endOf, type MessageSource } from "../message_source.ts";
import type { CoordinatorLeadership } from "../../leadership.ts";
import type { SharePartition } from "../../machine.ts";
import type { WorkSettings } from "../../../protocol/work.ts";

export interface DeadLettersOptions extends CoordinatorLeadership {
  readonly messages: MessageSource;
  /** Returns the feature level of the coordinator partition. */
  readonly level: () => number;
  readonly run: (command: CoordinatorCommand) => Promise<unknown>;
  /** Calls `record` at the start of the next round, and resolves when its changes are committed. */
  readonly changeInRound: (record: (changes: JobChanges) => void) => Promise<void>;
}

/** The delay before a share partition is tried again after a failure. */
const RETRY_DELAY_MS = 5_000;
/** The interval at which copied jobs are checked against their limits. */
const DROP_INTERVAL_MS = 1_000;

export class DeadLetters {
  private readonly busy = new WeakSet<SharePartition>();
  /** For each share partition, the offset after the last job that was attempted. */
  private readonly resumeOffsets = new WeakMap<SharePartition, number>();
  private nextDropMs = 0;
  /** Whether the last check found dead jobs to copy. */
  hasWork = false;

  constructor(private readonly options: DeadLettersOptions) {}

  /** Starts copying the next dead jobs of each share partition that has no copy in progress. */
  check(): void {
    const { machine, clock, logger } = this.options;
    if (clock.monotonicMs() >= this.nextDropMs) void this.dropOldCopies();
    this.hasWork = false;
    for (const { settings: { deadLetters }, sharePartitions } of machine.list()) {
      if (deadLetters === null) continue;
      for (const sharePartition of sharePartitions.values()) {
        if (sharePartition.table.count("dead") === 0) continue;
        this.hasWork = true;
        if (this.busy.has(sharePartition)) continue;
        this.busy.add(sharePartition);
        const markIdle = () => void this.busy.delete(sharePartition);
        this.copyNext(deadLetters, sharePartition).then(markIdle, (thrown) => {
          const reason = toTrilogError(thrown).message;
          logger.warn("Cannot copy dead jobs to the dead-letter topic yet", {
            group: sharePartition.group,
            reason,
          });
          clock.after(RETRY_DELAY_MS, markIdle);
        });
      }
    }
  }

  private async dropOldCopies(): Promise<void> {
    const { machine, clock, logTimeMs, changeInRound } = this.options;
    const overdue = () =>
      machine.list().flatMap(({ settings, sharePartitions }) =>
        [...sharePartitions.values()].filter((one) => hasOldCopies(one, settings, logTimeMs()))
          .map((sharePartition) => ({ sharePartition, settings }))
      );
    this.nextDropMs = Infinity;
    try {
      // A round drops the jobs of one share partition, which bounds the size of its entry.
      while (overdue().length > 0) {
        await changeInRound((changes) => {
          const [next] = overdue();
          if (next) dropOldCopies(next.sharePartition, next.settings, logTimeMs(), changes);
        });
      }
    } catch {
      // The entry may be lost, in which case the next check finds the same jobs.
    }
    this.nextDropMs = clock.monotonicMs() + DROP_INTERVAL_MS;
  }

  /** Copies the next dead jobs, as many as one read returns. */
  private async copyNext(topic: string, sharePartition: SharePartition): Promise<void> {
    const { machine, messages, level, run, changeInRound } = this.options;
    const { table, number } = sharePartition;
    const nextDeadRange = (from: number) => table.listIn(["dead"], from).next().value;
    const { from, to } = nextDeadRange(this.resumeOffsets.get(sharePartition) ?? 0) ??
      nextDeadRange(0)!;
    const fetched = await messages.read(sharePartition, from);
    const firstRetained = fetched.records[0]?.offset ?? endOf(fetched);
    // Retention or compaction has deleted the messages of the first jobs, so those jobs are
    // recorded as lost.
    if (firstRetained > from) {
      const end = Math.min(to, firstRetained);
      return await changeInRound((changes) => changes.add(number, "lose", from, end));
    }
    const partitions = await messages.partitions(topic);
    if (table.deadLetterPartitions === 0) {
      await run({ kind: "spread_letters", sharePartition: number, partitions: partitions.length });
    }
    const copied: JobRange[] = [];
    try {
      for (const record of fetched.records) {
        const job = table.at(record.offset);
        if (job?.state !== "dead" || table.deadLetterPartitions === 0) continue;
        this.resumeOffsets.set(sharePartition, record.offset + 1);
        // The group may since have switched to a dead-letter topic with fewer partitions.
        const target = partitions[record.offset % table.deadLetterPartitions % partitions.length];
        await messages.sendDeadLetter(target, sharePartition, record, {
          attempts: job.attempts,
          diedAtMs: level() >= JOB_MANAGEMENT_LEVEL ? job.diedAtMs : null,
          errors: machine.failures.of(sharePartition, record.offset),
        });
        copied.push(job);
      }
    } finally {
      if (copied.length > 0) {
        await changeInRound((changes) => this.markCopied(sharePartition, copied, changes));
      }
    }
  }

  private markCopied(
    { number, group, table }: SharePartition,
    copied: readonly JobRange[],
    changes: JobChanges,
  ): void {
    const { machine, level } = this.options;
    const kind = level() >= JOB_MANAGEMENT_LEVEL ? "copy" : "finish";
    // A job may have been retried while its copy was being sent. If the job has died again, it
    // needs another copy.
    const unchanged = copied.filter(({ from, diedAtMs }) => {
      const job = table.at(from);
      return job?.state === "dead" && job.diedAtMs === diedAtMs;
    });
    for (const { from, to } of unchanged) changes.add(number, kind, from, to);
    if (kind === "finish" || machine.group(group)?.settings.keepDeadMs !== 0) return;
    for (const { from, to } of unchanged) changes.add(number, "drop", from, to);
  }
}

/** The number of copied jobs that one share partition keeps. */
export const MAX_COPIED_JOBS = 100_000;
/** The number of ranges that one round drops. */
const MAX_DROPPED_RANGES = 2_000;
const COPIED = classesOf("copied");

/** Returns whether {@link dropOldCopies} would drop any job. */
function hasOldCopies(
  { table }: SharePartition,
  { keepDeadMs }: WorkSettings,
  nowMs: number,
): boolean {
  return table.count("copied") > MAX_COPIED_JOBS || table.earliestMs(COPIED) + keepDeadMs <= nowMs;
}

/** Drops the copied jobs that are too old, and the oldest of those beyond the limit. */
function dropOldCopies(
  { number, table }: SharePartition,
  { keepDeadMs }: WorkSettings,
  nowMs: number,
  changes: JobChanges,
): void {
  let excess = table.count("copied") - MAX_COPIED_JOBS;
  const oldest = table.oldest({ classes: COPIED }, MAX_DROPPED_RANGES);
  for (const { from, to, diedAtMs } of oldest) {
    const count = diedAtMs + keepDeadMs <= nowMs ? to - from : Math.min(to - from, excess);
    if (count <= 0) return;
    changes.add(number, "drop", from, from + count);
    excess -= count;
  }
}
