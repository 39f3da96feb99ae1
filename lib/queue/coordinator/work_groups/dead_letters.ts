/**
 * This module copies dead jobs to their group's dead-letter topic and then marks them as finished.
 * A dead job is a job that was rejected or has used up its retries. After a crash, the copy is sent
 * again to the same partition under the same producer identity, and that partition detects the
 * duplicate. A job that cannot be copied stays dead and does not block other jobs.
 */

import { toTrilogError } from "../../../base/errors.ts";
import type { CoordinatorCommand } from "../commands.ts";
import { endOf, type MessageSource } from "./ready_jobs.ts";
import type { CoordinatorLeadership } from "../leadership.ts";
import type { SharePartition } from "../machine.ts";

export interface DeadLettersOptions extends CoordinatorLeadership {
  readonly messages: MessageSource;
  readonly run: (command: CoordinatorCommand) => Promise<unknown>;
  readonly changeJobs: (
    sharePartition: SharePartition,
    kind: "finish" | "lose",
    from: number,
    to: number,
  ) => Promise<void>;
}

/** The delay before a share partition is tried again after a failure. */
const RETRY_DELAY_MS = 5_000;

export class DeadLetters {
  private readonly busy = new WeakSet<SharePartition>();
  /** For each share partition, the offset after the last job that was attempted. */
  private readonly resumeOffsets = new WeakMap<SharePartition, number>();

  constructor(private readonly options: DeadLettersOptions) {}

  /** Starts copying the next dead jobs of each share partition that has no copy in progress. */
  check(): void {
    const { machine, clock, logger } = this.options;
    for (const { settings: { deadLetters }, sharePartitions } of machine.list()) {
      if (deadLetters === null) continue;
      for (const sharePartition of sharePartitions.values()) {
        if (sharePartition.table.count("dead") === 0 || this.busy.has(sharePartition)) continue;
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

  /** Copies the next dead jobs, as many as one read returns. */
  private async copyNext(topic: string, sharePartition: SharePartition): Promise<void> {
    const { messages, run, changeJobs } = this.options;
    const { table } = sharePartition;
    const nextDeadRange = (from: number) => table.list(from).find(({ state }) => state === "dead");
    const { from, to } = nextDeadRange(this.resumeOffsets.get(sharePartition) ?? 0) ??
      nextDeadRange(0)!;
    const fetched = await messages.read(sharePartition, from);
    const firstRetained = fetched.records[0]?.offset ?? endOf(fetched);
    // Retention or compaction has deleted the messages of the first jobs, so those jobs are
    // recorded as lost.
    if (firstRetained > from) {
      return await changeJobs(sharePartition, "lose", from, Math.min(to, firstRetained));
    }
    const partitions = await messages.partitions(topic);
    if (table.deadLetterPartitions === 0) {
      await run({
        kind: "spread_letters",
        sharePartition: sharePartition.number,
        partitions: partitions.length,
      });
    }
    const copied: number[] = [];
    try {
      for (const record of fetched.records) {
        const job = table.at(record.offset);
        if (job?.state !== "dead" || table.deadLetterPartitions === 0) continue;
        this.resumeOffsets.set(sharePartition, record.offset + 1);
        // The group may since have switched to a dead-letter topic with fewer partitions.
        const target = partitions[record.offset % table.deadLetterPartitions % partitions.length];
        await messages.sendDeadLetter(target, sharePartition, record, job.attempts);
        copied.push(record.offset);
      }
    } finally {
      await Promise.all(
        copied.map((offset) => changeJobs(sharePartition, "finish", offset, offset + 1)),
      );
    }
  }
}
