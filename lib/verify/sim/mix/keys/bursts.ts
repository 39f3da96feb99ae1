/**
 * This module judges which jobs of a debounced group are superseded, and when the others are due.
 * A superseded job always has a successor, so the last job of a key is left to the judge of its
 * workload, which requires that it runs.
 */

import type { DebounceSetting } from "../../../../protocol/jobs/work_features.ts";
import type { Judge } from "../judge.ts";
import type { ChangedJob, GroupView, JobView } from "./group_view.ts";

/** A due time may be rounded up by about this much. */
const ROUNDING_MS = 130;
const ENDING_KINDS = ["cancel", "finish", "complete_late", "lose", "pass", "expire"];

/** A job that was admitted under the current setting. */
interface Member {
  readonly job: JobView;
  /** The log time at which the first job of its burst was admitted. */
  readonly burstBeganMs: number;
  /** Whether the leader may count the burst from an earlier job, which has escaped supersession. */
  readonly mayBeOlder: boolean;
}

/** What one round does, and the log time at which it began. */
export interface DebouncedRound {
  readonly setting: DebounceSetting | null;
  readonly changes: readonly ChangedJob[];
  readonly nowMs: number;
  /** Whether the leader's limits let it remember the newest job of every key. */
  readonly hasRoom: boolean;
}

export class Bursts {
  /** The newest plain job of each partition and key. */
  private readonly newest = new Map<string, Member>();

  /** The jobs that were waiting when the setting was switched on. */
  private backlog: readonly string[] = [];
  /** The partitions and keys that had a running job before the current round. */
  private runningSlots = new Set<string>();

  constructor(private readonly judge: Judge, private readonly view: GroupView) {}

  /** The leader may forget its bursts when the settings change, or when an entry fails. */
  forget(): void {
    if (this.newest.size > 0) this.judge.excuse("split_burst");
    this.newest.clear();
  }

  recordBacklog(): void {
    this.backlog = this.view.openJobs().map(({ name }) => name);
  }

  /** Is called before the entry is proposed. The result must be called when it is committed. */
  judgeRound(round: DebouncedRound): () => void {
    const withKind = (kind: string) => round.changes.filter(({ change }) => change.kind === kind);
    const admitted = withKind("admit").map(({ job }) => job);
    const superseded = withKind("supersede").map(({ job }) => job);
    const open = admitted.length > 0 ? this.view.openJobs() : [];
    this.runningSlots = new Set(
      open.filter(({ stored }) => stored!.state === "leased").map(slotOf),
    );
    return () => {
      // A deletion or a reset may remove a table first, and the entry then has no effect on it.
      const isCurrent = ({ owner }: JobView) =>
        this.view.group?.sharePartitions.get(owner.raftGroupId) === owner;
      for (const job of superseded.filter(isCurrent)) this.judgeSuperseded(job, admitted, round);
      for (const job of admitted.filter(isCurrent)) this.judgeAdmitted(job, superseded, round);
    };
  }

  private judgeSuperseded(job: JobView, admitted: readonly JobView[], round: DebouncedRound): void {
    const { owner, offset, address, message, stored, hasRecord } = job;
    if (this.view.jobAt(owner, offset).stored !== null || isEndedOtherwise(job, round)) return;
    this.judge.require(
      round.setting !== null && message?.isPlain !== false && !hasRecord && !stored?.wasDelivered,
      "Only a plain job of a debounced group is superseded",
      () => `job ${address} was superseded as ${JSON.stringify({ message, stored, hasRecord })}`,
    );
    this.judge.require(
      !this.backlog.includes(job.name),
      "Switching debouncing on never thins a backlog",
      () => `job ${address} was superseded`,
    );
    const hasSuccessor = admitted.some((other) =>
      other.owner === owner && other.offset > offset && other.offset < owner.table.next &&
      other.message?.isPlain && other.message.key === message?.key
    );
    this.judge.require(
      hasSuccessor,
      "The last job of each key runs unless it is cancelled",
      () => `job ${address} of ${message?.key} was superseded without a later job`,
    );
  }

  private judgeAdmitted(job: JobView, superseded: readonly JobView[], round: DebouncedRound): void {
    const { setting, nowMs, hasRoom } = round;
    const { owner, offset, address, message } = job;
    if (setting === null || !message || message.key === null) return;
    const slot = slotOf(job);
    const previous = this.newest.get(slot);
    const { stored, hasRecord } = this.view.jobAt(owner, offset);
    this.newest.delete(slot);
    if (!message.isPlain || hasRecord || offset < owner.table.backlogEnd) return;
    const left = previous && this.view.jobAt(owner, previous.job.offset);
    const continues = superseded.some(({ name }) => name === left?.name) && left!.stored === null;
    const burstBeganMs = continues ? previous!.burstBeganMs : nowMs;
    const mayBeOlder = continues
      ? previous!.mayBeOlder
      : superseded.some((other) => other.offset < offset && other.message?.key === message.key);
    this.newest.set(slot, { job, burstBeganMs, mayBeOlder });
    // A job that is due may keep its place in the queue, unless it waits for its key.
    const isWaiting = left?.stored && !left.stored.wasDelivered && !left.hasRecord &&
      (left.stored.dueAtMs > nowMs || this.runningSlots.has(slot));
    this.judge.require(
      !isWaiting || this.judge.accepts(!hasRoom && "split_burst"),
      "A new job supersedes the waiting job of its key",
      () => `job ${left!.address} of ${message.key} still waits beside ${address}`,
    );
    if (stored === null || stored.wasDelivered) return;
    const dueMs = Math.max(
      nowMs,
      Math.min(nowMs + setting.quietMs, burstBeganMs + setting.longestMs),
    );
    this.judge.require(
      // A job stays behind those that have got a longer quiet time before a change of the setting.
      this.judge.tolerates(stored.dueAtMs - dueMs, ROUNDING_MS) ||
        this.judge.accepts(
          stored.dueAtMs <= this.view.group!.formerQuietEndMs && "former_quiet_time",
        ),
      "A burst is due by its deadline",
      () => `job ${address} is due in ${stored.dueAtMs - nowMs} ms, not in ${dueMs - nowMs} ms`,
    );
    this.judge.require(
      this.judge.tolerates(dueMs - Math.max(nowMs, stored.dueAtMs), ROUNDING_MS) ||
        this.judge.accepts((mayBeOlder || !hasRoom) && "split_burst"),
      "A debounced job waits for its quiet time",
      () => `job ${address} is due in ${stored.dueAtMs - nowMs} ms, not in ${dueMs - nowMs} ms`,
    );
  }
}

/** The state machine skips the supersession of a job that the same entry has ended. */
function isEndedOtherwise({ name }: JobView, { changes }: DebouncedRound): boolean {
  return changes.some(({ job, change: { kind } }) =>
    job.name === name && ENDING_KINDS.includes(kind)
  );
}

function slotOf({ owner, message }: JobView): string {
  return `${owner.number} ${message?.key}`;
}
