/**
 * SQS requests are served in the dispatch rounds of a work group coordinator. Each message of a
 * queue is a job, which a receive makes invisible and a deletion finishes.
 *
 * A poll is a receive request that may wait for messages. With each message it gets a receipt
 * (Amazon's receipt handle), with which the receiver can delete the message or change its
 * visibility timeout. The end of that timeout is replicated, so the dispatcher needs to track only
 * the requests in progress.
 */

import { TrilogError } from "../../base/errors.ts";
import type { DeliveredMessage, MessageChange, ReceiptResult } from "../../protocol/sqs/sqs.ts";
import type { CoordinatorLeadership } from "../leadership.ts";
import type { SharePartition, WorkGroup } from "../jobs/table/work_group.ts";
import type { ResultTracker } from "../jobs/results/result_tracker.ts";
import type { GroupLimits } from "../jobs/limits/group_limits.ts";
import { currentSharePartitions } from "../jobs/search/job_search.ts";
import type { JobSupply } from "../jobs/dispatch/job_supply.ts";
import type { PartitionJobs } from "../jobs/dispatch/partition_jobs.ts";
import type { Round } from "../jobs/dispatch/round.ts";
import { FirstReceives } from "./first_receives.ts";
import {
  type HiddenMessage,
  MessagePicker,
  type PickedMessage,
  type PickOptions,
} from "./message_picker.ts";
import { applyReceipt } from "./receipts.ts";
import type { ReceivedRange, ServedReceive } from "./recent_receives.ts";
import { MIN_CHECK_INTERVAL_MS, RELAXED_CHECK_MS } from "../jobs/check_timer.ts";

export interface SqsDispatcherOptions extends Pick<CoordinatorLeadership, "clock" | "machine"> {
  readonly supply: JobSupply;
  readonly limits: GroupLimits;
  readonly results: ResultTracker;
  /** Requests a dispatch round. */
  readonly schedule: () => void;
}

export interface PollRequest extends PickOptions {
  readonly group: string;
  readonly topic: string;
  /** The Raft group id of the topic's first partition. The poll fails when that is deleted. */
  readonly partitionId: string;
  readonly requestId: string;
  readonly maxWaitMs: number;
  readonly isCancelled: () => boolean;
}

interface Poll {
  readonly request: PollRequest;
  readonly arrivedMs: number;
  /** Whether the scan knows the end offsets that the partitions had when the poll arrived. */
  ends: "unknown" | "requested" | "known";
  /** Whether a round has found that the queue has nothing for the poll. */
  hasSeenAll: boolean;
  hasGivenUp: boolean;
  picked: PickedMessage[];
  readonly resolve: (picked: PickedMessage[]) => void;
  readonly reject: (reason: unknown) => void;
}

interface PendingChanges {
  readonly group: string;
  readonly changes: readonly MessageChange[];
  readonly supersedes: string | null;
  results: ReceiptResult[];
  readonly resolve: (results: ReceiptResult[]) => void;
  readonly reject: (reason: unknown) => void;
}

/** The longest time for which a poll waits to see the messages that were sent before it. */
const CATCH_UP_MS = 1_000;
/**
 * The maximum number of requests with receipts in one round. It limits the size of the round's log
 * entry.
 */
const MAX_ROUND_REQUESTS = 1_000;

export class SqsDispatcher {
  /** The waiting polls of each group, oldest first. No list is empty. */
  private readonly waiting = new Map<string, Poll[]>();
  private readonly queuedChanges: PendingChanges[] = [];
  /** The requests whose changes are in the entry of the current round. */
  private servedPolls: Poll[] = [];
  private servedChanges: PendingChanges[] = [];
  private readonly firstReceives = new FirstReceives();
  private stopReason: TrilogError | null = null;

  constructor(private readonly options: SqsDispatcherOptions) {}

  /** Whether the current round responds to requests with receipts, which only the leader may do. */
  get hasJudgedReceipts(): boolean {
    return this.servedChanges.length > 0;
  }

  isAwaited(group: string): boolean {
    return this.waiting.has(group);
  }

  /**
   * Resolves with the picked messages once they are invisible, or with an empty list if the poll
   * ends without a message.
   */
  receive(request: PollRequest): Promise<PickedMessage[]> {
    if (this.stopReason !== null) return Promise.reject(this.stopReason);
    return new Promise((resolve, reject) => {
      const arrivedMs = this.options.clock.monotonicMs();
      // If another poll is already waiting, the scan is at the end of the queue, so this one need
      // not look up the end offsets.
      const isFollowed = request.maxWaitMs > 0 && this.waiting.get(request.group)?.[0].hasSeenAll;
      const state = { hasSeenAll: false, hasGivenUp: false, picked: [] };
      const ends = isFollowed ? "known" : "unknown";
      this.enqueue({ request, arrivedMs, ends, ...state, resolve, reject });
    });
  }

  /** Ends a poll, unless it has already been served. */
  end(group: string, requestId: string): void {
    this.removePolls(group, ({ request, resolve }) => {
      if (request.requestId === requestId) resolve([]);
      return request.requestId === requestId;
    });
  }

  /**
   * `supersedes` is the id of an earlier receive request. After this change, a retry of that
   * request no longer returns the same messages.
   */
  change(
    group: string,
    changes: readonly MessageChange[],
    supersedes: string | null = null,
  ): Promise<ReceiptResult[]> {
    if (this.stopReason !== null) return Promise.reject(this.stopReason);
    return new Promise((resolve, reject) => {
      this.queuedChanges.push({ group, changes, supersedes, results: [], resolve, reject });
      this.options.schedule();
    });
  }

  /** Returns a picked message in the form of a response. `receivedAtMs` is a log time. */
  messageOf(
    { sharePartition, record, attempt }: HiddenMessage,
    receivedAtMs: number,
  ): DeliveredMessage {
    const { offset, timestampMs, key, value, headers } = record;
    const receipt = { partitionId: sharePartition.raftGroupId, offset, attempt, receivedAtMs };
    const firstReceivedAtMs = this.firstReceives.of(sharePartition, offset) ??
      Math.max(0, timestampMs);
    return { receipt, timestampMs, firstReceivedAtMs, key, value, headers };
  }

  /** Adds the changes of the pending requests to a round. */
  serve(round: Round): void {
    const { machine, schedule, results } = this.options;
    this.servedChanges = this.queuedChanges.splice(0, MAX_ROUND_REQUESTS);
    if (this.queuedChanges.length > 0) schedule();
    for (const pending of this.servedChanges) {
      const group = machine.group(pending.group);
      pending.results = pending.changes.map((change) =>
        applyReceipt(group, change, round, results)
      );
    }
    for (const [name, polls] of this.waiting) {
      const group = machine.group(name);
      if (group !== undefined) this.serveGroup(group, polls, round);
    }
  }

  /** Returns what the entry of the current round records about its polls, or null without any. */
  servedReceives(): ServedReceive[] | null {
    if (this.servedPolls.length + this.servedChanges.length === 0) return null;
    const receives = this.servedPolls.map(({ request: { requestId }, picked }) => (
      { requestId, ranges: rangesOf(picked) }
    ));
    for (const { supersedes } of this.servedChanges) {
      if (supersedes !== null) receives.push({ requestId: supersedes, ranges: [] });
    }
    return receives.length === 0 ? null : receives;
  }

  /** Responds to the requests of the round that has just been committed. */
  onCommitted(): void {
    for (const pending of this.servedChanges.splice(0)) {
      this.forgetDeleted(pending);
      pending.resolve(pending.results);
    }
    const wallMs = Math.floor(this.options.clock.wallMs());
    for (const poll of this.servedPolls.splice(0)) {
      // An earlier change in the same entry may have deleted or hidden a message.
      const picked = poll.picked.filter(isConfirmed);
      for (const { sharePartition, record, attempt } of picked) {
        if (attempt === 1) this.firstReceives.record(sharePartition, record.offset, wallMs);
      }
      poll.picked = [];
      if (picked.length > 0) poll.resolve(picked);
      else if (this.stopReason !== null) poll.reject(this.stopReason);
      else this.enqueue(poll);
    }
  }

  /** Rejects the requests of a round whose entry may not have been committed. */
  onFailed(thrown: unknown): void {
    for (const { reject } of [...this.servedPolls.splice(0), ...this.servedChanges.splice(0)]) {
      reject(thrown);
    }
    // The coordinator has discarded its supply of jobs, so the waiting polls must examine their
    // partitions again.
    for (const poll of [...this.waiting.values()].flat()) poll.hasSeenAll = false;
  }

  /**
   * Rejects all waiting and later requests. A round in progress still responds to the requests that
   * it has served.
   */
  stop(reason: TrilogError): void {
    this.stopReason = reason;
    for (const { reject } of [...this.waiting.values(), this.queuedChanges.splice(0)].flat()) {
      reject(reason);
    }
    this.waiting.clear();
  }

  /** Ends the polls whose time is over, or whose caller or queue is gone. */
  check(): void {
    if (!this.arePollsCaughtUp) this.options.schedule();
    for (const name of this.waiting.keys()) this.endFinishedPolls(name);
  }

  /** Polls are checked periodically, because no event reports that a caller has disconnected. */
  dueInMs(): number {
    if (this.waiting.size === 0) return Infinity;
    return this.arePollsCaughtUp ? RELAXED_CHECK_MS : MIN_CHECK_INTERVAL_MS;
  }

  private get arePollsCaughtUp(): boolean {
    return this.waiting.values().every((polls) => polls.every(({ hasSeenAll }) => hasSeenAll));
  }

  private enqueue(poll: Poll): void {
    const polls = this.waiting.get(poll.request.group);
    if (polls === undefined) this.waiting.set(poll.request.group, [poll]);
    else polls.push(poll);
    this.options.schedule();
  }

  private removePolls(group: string, isRemoved: (poll: Poll) => boolean): void {
    const polls = this.waiting.get(group)?.filter((poll) => !isRemoved(poll)) ?? [];
    if (polls.length === 0) this.waiting.delete(group);
    else this.waiting.set(group, polls);
  }

  private endFinishedPolls(name: string): void {
    const { clock, machine } = this.options;
    const nowMs = clock.monotonicMs();
    const sharePartitions = machine.group(name)?.sharePartitions;
    const isCopying = () => sharePartitions!.values().some(({ table }) => table.count("dead") > 0);
    this.removePolls(name, ({ request, arrivedMs, hasSeenAll, hasGivenUp, resolve, reject }) => {
      if (!sharePartitions?.has(request.partitionId)) {
        const message = `Cannot receive from ${request.topic}: the queue was deleted`;
        reject(new TrilogError("topic_replaced", message));
        return true;
      }
      // If the poll has found a message that was received too often, it waits while that message is
      // copied to the dead-letter queue, because the caller may look for the message there next.
      const isSettled = hasSeenAll && !(hasGivenUp && isCopying());
      const waitMs = Math.max(request.maxWaitMs, isSettled ? 0 : CATCH_UP_MS);
      if (nowMs - arrivedMs < waitMs && !request.isCancelled()) return false;
      resolve([]);
      return true;
    });
  }

  private serveGroup(group: WorkGroup, polls: readonly Poll[], round: Round): void {
    const { supply, limits, results, clock } = this.options;
    const partitions = queuePartitions(group, polls[0].request.topic)
      .map((sharePartition) => supply.jobsOf(group, sharePartition));
    const isIdle = ({ hasChanges, sharePartition }: PartitionJobs) =>
      !hasChanges && sharePartition.table.earliestMs() > round.nowMs;
    if (partitions.every(isIdle) && polls.every(({ hasSeenAll }) => hasSeenAll)) {
      for (const { scan } of partitions) scan.read(false);
      return;
    }
    const rotation = supply.open(group, partitions, round);
    const picker = new MessagePicker(partitions, group.settings, rotation, round);
    const hasBacklog = partitions.some(({ scan, sharePartition: { table } }) =>
      scan.hasBacklog && !table.isFull
    );
    const nowMs = clock.monotonicMs();
    let mayHaveMore = true;
    for (const poll of polls) {
      const { request } = poll;
      // A new poll waits briefly for the scan to catch up. One that has already waited takes the
      // messages that are available, to keep its latency low.
      const isBehind = !poll.hasSeenAll && (poll.ends !== "known" || hasBacklog) &&
        nowMs - poll.arrivedMs < CATCH_UP_MS / 2;
      if (isBehind && !(mayHaveMore && picker.has(request.maxMessages))) continue;
      const maxMessages = Math.min(request.maxMessages, limits.allowance(group));
      if (mayHaveMore && !request.isCancelled()) {
        poll.picked = picker.pick({ ...request, maxMessages });
        limits.recordDeliveries(group, poll.picked.length);
        results.addDeliveries(group.name, poll.picked.map(deliveredJobOf), round);
        poll.hasGivenUp ||= picker.hasGivenUp;
        mayHaveMore = poll.picked.length > 0;
      }
      if (poll.picked.length > 0) this.servedPolls.push(poll);
      else poll.hasSeenAll ||= maxMessages === 0 || (!hasBacklog && picker.isExhausted);
    }
    this.removePolls(group.name, ({ picked }) => picked.length > 0);
    this.endFinishedPolls(group.name);
    this.lookUpEnds(group.name, partitions);
  }

  /** Looks up the ends of a queue's partitions once for all polls that need them. */
  private lookUpEnds(group: string, partitions: readonly PartitionJobs[]): void {
    const polls = this.waiting.get(group)?.filter(({ ends }) => ends === "unknown") ?? [];
    if (polls.length === 0) return;
    for (const poll of polls) poll.ends = "requested";
    void Promise.allSettled(partitions.map(({ scan }) => scan.refreshEnd())).then(() => {
      for (const poll of polls) poll.ends = "known";
      this.options.schedule();
    });
  }

  private forgetDeleted({ group, changes, results }: PendingChanges): void {
    const sharePartitions = this.options.machine.group(group)?.sharePartitions;
    for (const [at, { receipt, visibilityMs }] of changes.entries()) {
      const sharePartition = sharePartitions?.get(receipt.partitionId);
      if (sharePartition === undefined || visibilityMs !== null || results[at] !== "done") continue;
      this.firstReceives.forget(sharePartition, receipt.offset);
    }
  }
}

/** Returns the share partitions of a queue, without those of a deleted topic of the same name. */
export function queuePartitions(group: WorkGroup, queue: string): SharePartition[] {
  return currentSharePartitions(group).filter(({ topic }) => topic === queue);
}

function rangesOf(picked: readonly PickedMessage[]): ReceivedRange[] {
  const ranges: (ReceivedRange & { to: number })[] = [];
  for (const { sharePartition: { number }, record: { offset }, attempt } of picked) {
    const last = ranges.at(-1);
    const isNext = last?.to === offset && last.sharePartition === number &&
      last.attempt === attempt;
    if (isNext) last.to += 1;
    else ranges.push({ sharePartition: number, from: offset, to: offset + 1, attempt });
  }
  return ranges;
}

function isConfirmed({ sharePartition, record, attempt, untilMs }: PickedMessage): boolean {
  const job = sharePartition.table.at(record.offset);
  return job?.state === "invisible" && job.attempts === attempt && job.dueAtMs >= untilMs;
}

function deliveredJobOf(
  { sharePartition, record: { offset, timestampMs, headers } }: PickedMessage,
) {
  return { sharePartition: sharePartition.number, offset, timestampMs, headers };
}
