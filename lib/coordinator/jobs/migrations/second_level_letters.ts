/**
 * This module finds the dead letters that were sent at feature level 2, for jobs that are still
 * dead. A letter's identity includes the time of death only from level 3 on, so the partition
 * would not recognise such a letter if it were sent again. The table does not store the level at
 * which a job died, so the coordinator looks for the earlier identity in the dead-letter topic.
 */

import { limits } from "../../../base/limits.ts";
import type { PartitionRef } from "../../../protocol/coordinators.ts";
import { sqsGroupOf } from "../../../protocol/sqs/sqs.ts";
import type { CoordinatorLeadership } from "../../leadership.ts";
import type { SharePartition } from "../table/work_group.ts";
import type { MessageSource } from "../message_source.ts";
import { classesOf, type JobRange } from "../table/job_states.ts";
import { letterIdentity } from "../failures/dead_letter_message.ts";

/** A letter has the timestamp of its sender's clock, which may be behind the time of death. */
const CLOCK_TOLERANCE_MS = 60_000;

export interface SecondLevelLettersOptions
  extends Pick<CoordinatorLeadership, "machine" | "logTimeMs"> {
  readonly messages: MessageSource;
}

/** A coordinator creates this object at its start, when its log has left level 2. */
export class SecondLevelLetters {
  private readonly createdAtMs: number;
  /** The recent identities in each partition of the dead-letter topic, by its Raft group id. */
  private readonly found = new WeakMap<SharePartition, Map<string, ReadonlySet<number>>>();

  constructor(private readonly options: SecondLevelLettersOptions) {
    this.createdAtMs = options.logTimeMs();
  }

  /** Returns whether `target` has a letter of the job under the identity of level 2. */
  async has(target: PartitionRef, source: SharePartition, job: JobRange): Promise<boolean> {
    if (!this.mayHaveDiedAtSecondLevel(source, job)) return false;
    const found = this.found.getOrInsert(source, new Map());
    let identities = found.get(target.raftGroupId);
    if (identities === undefined) {
      // The search goes back as far as the partition itself would recognise a repeated letter.
      const sinceMs = Math.max(
        source.table.earliestMs(classesOf("dead")),
        this.createdAtMs - limits.requestMemoryMs,
      );
      identities = await this.options.messages
        .identitiesSince(target, Math.max(0, Math.floor(sinceMs - CLOCK_TOLERANCE_MS)));
      found.set(target.raftGroupId, identities);
    }
    return identities.has(letterIdentity(source, job.from, null));
  }

  /** Releases the memory for a share partition that has no dead jobs left. */
  forget(source: SharePartition): void {
    this.found.delete(source);
  }

  /** Level 2 stores no errors and has no SQS queues, so nearly all later deaths need no search. */
  private mayHaveDiedAtSecondLevel(source: SharePartition, { from, diedAtMs }: JobRange): boolean {
    const { machine } = this.options;
    const isQueue = source.group === sqsGroupOf(source.topic) &&
      machine.group(source.group)?.settings.keepDeadMs === 0;
    return diedAtMs <= this.createdAtMs && !isQueue &&
      machine.failures.of(source, from).length === 0;
  }
}
