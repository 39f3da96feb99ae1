/**
 * This module shows the judges of keys a group's jobs and a round's changes, one job at a time. It
 * uses only the replicated tables and the messages, and none of the leader's state for keys.
 */

import { displayText } from "../../../../base/encoding/bytes.ts";
import type { BatchRecord } from "../../../../protocol/batch/batch_reader.ts";
import type { GroupMachine } from "../../../../coordinator/machine.ts";
import type { SharePartition, WorkGroup } from "../../../../coordinator/jobs/table/work_group.ts";
import type { Round } from "../../../../coordinator/jobs/dispatch/round.ts";
import type { Change } from "../../../../coordinator/jobs/table/changes.ts";
import { type JobRange, queueKindOf } from "../../../../coordinator/jobs/table/job_states.ts";
import { PARENT_HEADER } from "../../../../protocol/jobs/parent_link.ts";
import { EXPIRES_HEADER, NOT_BEFORE_HEADER } from "../../../../protocol/jobs/work.ts";

/** The kinds of changes that give a job to a worker. */
export const DELIVERY_KINDS: readonly string[] = ["lease", "prefetch"];

/** What the judges need of a job's message. */
export interface MessageFacts {
  readonly key: string | null;
  readonly hasDelay: boolean;
  readonly hasExpiry: boolean;
  /** Whether it has a key, and neither a delay, an expiry nor a parent. */
  readonly isPlain: boolean;
}

export interface JobView {
  /** A name that no job of a later topic or a reset group has. */
  readonly name: string;
  readonly address: string;
  readonly owner: SharePartition;
  readonly offset: number;
  /** It is null if the job is finished, or has not been admitted. */
  readonly stored: JobRange | null;
  readonly hasRecord: boolean;
  /** It is null if no coordinator has read the message. */
  readonly message: MessageFacts | null;
}

export interface ChangedJob {
  readonly change: Change;
  /** The job before the round. */
  readonly job: JobView;
}

/** A change of more offsets than this is the gap of a recovery, which has no jobs. */
const MAX_CHANGED_OFFSETS = 10_000;

/** The messages that any coordinator has read. */
export class ReadMessages {
  private readonly facts = new Map<string, MessageFacts>();

  add(raftGroupId: string, { offset, key, headers }: BatchRecord): void {
    const has = (name: string) => headers.some(({ key }) => key === name);
    this.facts.set(`${raftGroupId}/${offset}`, {
      key: key === null ? null : displayText(key),
      hasDelay: has(NOT_BEFORE_HEADER),
      hasExpiry: has(EXPIRES_HEADER),
      isPlain: key !== null && ![EXPIRES_HEADER, NOT_BEFORE_HEADER, PARENT_HEADER].some(has),
    });
  }

  at(raftGroupId: string, offset: number): MessageFacts | null {
    return this.facts.get(`${raftGroupId}/${offset}`) ?? null;
  }
}

export class GroupView {
  constructor(
    private readonly machine: GroupMachine,
    private readonly messages: ReadMessages,
    readonly name: string,
  ) {}

  get group(): WorkGroup | undefined {
    return this.machine.group(this.name);
  }

  /** Returns the jobs that are waiting, blocked or leased. */
  openJobs(): JobView[] {
    return this.machine.sharePartitionsOf(this.name).flatMap((owner) =>
      [...owner.table.listIn(["waiting", "blocked", "leased"])]
        .flatMap((range) => offsetsOf(range).map((offset) => this.jobAt(owner, offset)))
    );
  }

  /** Returns the changes of a round, which are in their order within each partition. */
  changesOf({ changes }: Round): ChangedJob[] {
    return this.machine.sharePartitionsOf(this.name).flatMap((owner) =>
      (changes.sharePartitions.get(owner.number) ?? []).flatMap((change) =>
        offsetsOf(change).map((offset) => ({ change, job: this.jobAt(owner, offset) }))
      )
    );
  }

  jobAt(owner: SharePartition, offset: number): JobView {
    const { number, topic, partition, raftGroupId, table } = owner;
    const stored = table.at(offset);
    return {
      name: `${number} ${raftGroupId}/${offset}`,
      address: `${topic}/${partition}/${offset}`,
      owner,
      offset,
      stored: stored?.state === "finished" ? null : stored,
      hasRecord: Boolean(this.machine.records.get(number, offset)),
      message: this.messages.at(raftGroupId, offset),
    };
  }
}

/** Returns the name of the queue in which a job waits. A round may deliver a job that it admits. */
export function queueOf({ stored, name }: JobView, changes: readonly ChangedJob[]): string {
  const admission = changes.find(({ change, job }) => change.kind === "admit" && job.name === name);
  const kind = stored === null ? "fresh" : queueKindOf(stored);
  return `${kind} ${stored?.priority ?? admission?.change.priority}`;
}

function offsetsOf({ from, to }: Pick<Change, "from" | "to">): number[] {
  const length = to - from > MAX_CHANGED_OFFSETS ? 0 : to - from;
  return Array.from({ length }, (_, at) => from + at);
}
