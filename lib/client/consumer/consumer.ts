/**
 * This module implements the consumer, which reads topics as a member of a consumer group. The
 * partitions are assigned among the members, so each message goes to one of them. Delivery is at
 * least once. If a member dies, the next owner of its partitions receives the messages that it had
 * not committed.
 */

import { ignoreBecause } from "../../base/async/ignored_failures.ts";
import type { Timer } from "../../base/time/clock.ts";
import { awaitedLater } from "../../base/async/awaited_later.ts";
import { type ErrorCode, isTemporary, toTrilogError, TrilogError } from "../../base/errors.ts";
import { every } from "../../base/async/periodic.ts";
import { ApplicationCalls } from "../application_calls.ts";
import { inWordsOf } from "../application_wording.ts";
import type { EarlyStops } from "../early_stops.ts";
import type { BatchRecord } from "../../protocol/batch/batch_reader.ts";
import type { PartitionRequests } from "../connection/access.ts";
import { ConsumedPartition } from "./consumed_partition.ts";
import {
  type ConsumerOptions,
  type ConsumerSettings,
  consumerSettings,
  type StopOptions,
  type TopicPartition,
} from "./consumer_options.ts";
import { type GroupAccess, GroupMembership } from "./group_membership.ts";
import { GroupWatch } from "./group_watch.ts";
import { HandlerCalls } from "./handler_calls.ts";
import { type Message, type MessageBatch, messageOf } from "./message.ts";
import { integerOption, nameOption } from "../options.ts";
import {
  type AssignedPartition,
  byTopicPartition,
  type GroupAssignment,
} from "../../protocol/mod.ts";
import { OldestFirst } from "./oldest_first.ts";
import { RebalanceListeners } from "./rebalance_listeners.ts";
import { RepeatedExpulsions } from "./repeated_expulsions.ts";
import { requireFinishedWork } from "../values/unfinished_work.ts";
import { requireKnownFields } from "../known_fields.ts";
import { warnOnce } from "../warnings.ts";

/** The codes with which a commit fails when the member has lost the partition or the topic. */
const ENDING_CODES: readonly ErrorCode[] = [
  "fenced",
  "no_such_member",
  "no_such_topic",
  "topic_replaced",
];

/** The part of the client that a consumer uses. Tests implement it with a fake cluster. */
export type ConsumerAccess = PartitionRequests & GroupAccess & {
  /** @internal */
  readonly earlyStops?: EarlyStops;
};

/**
 * The view of a consumed partition that a transaction uses. It is declared separately so that the
 * package's type declarations do not refer to the protocol.
 */
export interface UncommittedPartition extends TopicPartition {
  readonly raftGroupId: string;
  /**
   * The offset after the last delivered message, and the member that owns the partition. `born` is
   * the generation in which the group was created, which distinguishes the group from a deleted one
   * of the same name.
   */
  readonly handedOut: {
    readonly generation: number;
    readonly member: string;
    readonly born: number;
    readonly offset: number;
  };
  markCommitted(offset: number): void;
  redeliver(): void;
  end(): void;
}

/** The uncommitted progress of a consumer, which a transaction can commit. */
export interface Uncommitted {
  /** The partitions that have delivered but uncommitted messages. */
  readonly partitions: readonly UncommittedPartition[];
  /**
   * The error to report if a partition with uncommitted messages has moved to another member. That
   * member will deliver the messages again.
   */
  readonly lost: TrilogError | null;
}

interface PartitionRecords extends TopicPartition {
  /** One or more records. */
  readonly records: readonly BatchRecord[];
}

/**
 * A member of a consumer group. Call {@link Consumer.each}, iterate over it, or call
 * {@link Consumer.next}, from one place only, and call {@link Consumer.stop} when you are finished.
 * The consumer joins its group when you request the first message.
 */
export class Consumer implements AsyncIterable<Message> {
  private readonly membership: GroupMembership;
  private readonly partitions = new Map<string, ConsumedPartition>();
  private readonly ready = new Set<ConsumedPartition>();
  private readonly stopped = new AbortController();
  private readonly hasEnd: boolean;
  private readonly oldestFirst: OldestFirst | null;
  private readonly settings: ConsumerSettings;
  private readonly listeners: RebalanceListeners;
  private readonly calls: ApplicationCalls;
  private readonly expulsions: RepeatedExpulsions;
  private member = "";
  private started = false;
  private stopping: Promise<void> | null = null;
  /** The fatal error that ended the consumer. */
  private failure: TrilogError | null = null;
  /** Errors of partitions and listeners that have not been reported to the application yet. */
  private readonly pendingErrors: unknown[] = [];
  /**
   * The error that the next {@link commit} throws because a partition with uncommitted messages was
   * lost.
   */
  private lost: TrilogError | null = null;
  /** The partition of the most recently delivered messages. */
  private lastDelivered: ConsumedPartition | null = null;
  /** Whether a loop has asked for the last delivery, whose processing may then have thrown. */
  private isInLoop = false;
  /** It is null unless the application uses `each`. */
  private handlerCalls: HandlerCalls | null = null;
  private wake: (() => void) | null = null;
  private timer: Timer | null = null;
  private readonly otherMembers: GroupWatch;
  /** The time at which the consumer last delivered a message, or started. */
  private idleSinceMs = 0;
  /** Whether the application has finished its messages without a stall, and waits for more. */
  private isCaughtUp = false;

  /** @internal */
  constructor(
    private readonly access: ConsumerAccess,
    readonly group: string,
    readonly topics: readonly string[],
    options: ConsumerOptions = {},
  ) {
    nameOption("group", group);
    for (const topic of topics) nameOption("topics", topic);
    this.hasEnd = options.until !== undefined;
    this.settings = consumerSettings(options);
    const { revokeMs, sessionTimeoutMs, oldestFirst } = this.settings;
    this.oldestFirst = oldestFirst ? new OldestFirst(access.clock, () => this.wakeUp()) : null;
    this.expulsions = new RepeatedExpulsions(group, sessionTimeoutMs);
    const onThrown = (thrown: unknown) => this.queueError(thrown);
    this.calls = new ApplicationCalls(access.clock, access.earlyStops);
    this.listeners = new RebalanceListeners(options, onThrown, access.clock, revokeMs, this.calls);
    const ownsPartition = (topic: string, partition: number) =>
      this.assignedPartition(topic, partition) !== undefined;
    this.otherMembers = new GroupWatch(access, {
      group,
      topics,
      until: this.settings.until,
      ownsPartition,
    });
    this.membership = new GroupMembership(access, {
      ...this.settings,
      group,
      topics,
      onAssigned: (assignment, member) => this.applyAssignment(assignment, member),
      onExpelled: () => this.endAll(),
      onConfirmed: () => this.wakeUp(),
      onFailed: (error) => this.fail(error),
    });
  }

  /**
   * The partitions that are currently assigned to this consumer, sorted by topic and partition
   * number.
   */
  get assigned(): readonly TopicPartition[] {
    return sortedTopicPartitions(this.ownedPartitions);
  }

  /** The assigned partitions that are paused. */
  get paused(): readonly TopicPartition[] {
    return sortedTopicPartitions(this.ownedPartitions.filter(({ isPaused }) => isPaused));
  }

  /**
   * A human-readable reason why the consumer has no partitions or is waiting for those of another
   * member. It is null if the consumer has partitions and is not waiting.
   */
  get waiting(): string | null {
    const { otherMembers: { waitReason }, membership: { assignment }, group } = this;
    if (waitReason !== null || this.partitions.size > 0) return waitReason;
    if (assignment === null) {
      return `the coordinator has not yet accepted this consumer into group ${group}`;
    }
    return assignment.pending === 0
      ? `other members of group ${group} own all partitions`
      : `other members of group ${group} own this consumer's partitions until they release ` +
        "them or time out";
  }

  /**
   * Calls `handler` for one message after another, until the consumer is stopped or reaches `until`.
   * A message is done when its handler has returned. If the handler throws, if it returns work that
   * it has not awaited, such as a list of promises, or on an error of {@link Consumer.next},
   * the call rejects, and the failed message will be delivered again. In
   * either case, the consumer has stopped when the call settles.
   *
   * {@link Consumer.stop} waits up to `revokeMs` for a running handler. If the handler itself calls
   * it, it resolves at once, and takes effect when the handler ends.
   */
  async each(handler: (message: Message) => unknown): Promise<void> {
    if (typeof handler !== "function" || this.handlerCalls !== null) {
      const reason = "call consumer.each only once, and pass it a function";
      throw new TrilogError("invalid_argument", `Cannot consume as group ${this.group}: ${reason}`);
    }
    this.markLastDeliveredDone();
    const calls = this.handlerCalls = new HandlerCalls(new ApplicationCalls(this.access.clock));
    try {
      for await (const message of this) {
        await calls.run(message, async () => {
          requireFinishedWork(await handler(message), "finish the message");
          this.markLastDeliveredDone();
        });
      }
    } catch (thrown) {
      await this.stop({ failed: true }).catch(
        ignoreBecause(
          "a failed commit only repeats messages, and must not hide the handler's error",
        ),
      );
      throw thrown;
    }
    await this.stop();
  }

  /**
   * Returns the next message, or null if the consumer was stopped or has reached `until`. Calling
   * it marks the previous message as done.
   *
   * If a single partition fails, one call rejects, even if other partitions have messages, and the
   * next call continues with the other partitions. The error is `offset_out_of_range` (see
   * `onBehind`), or `unavailable` if the partition's brokers did not answer within `patienceMs`.
   * It is `fenced` if the application has blocked the event loop for longer than `sessionTimeoutMs`
   * three times at the same offset, so that it would receive the same messages for ever.
   *
   * If the whole consumer fails, every call rejects. The error is `no_such_topic` or
   * `invalid_argument` if it cannot join, `fenced` if another process uses its `instanceId`, or
   * `unavailable` if no coordinator answered within `patienceMs`. A topic that is deleted later
   * just yields no more messages.
   */
  async next(): Promise<Message | null> {
    const batch = await this.takeNext(1);
    return batch === null ? null : messageOf(batch.topic, batch.partition, batch.records[0]);
  }

  /**
   * Like {@link Consumer.next}, but returns all fetched messages of one partition, up to a limit of
   * `maximum`.
   */
  async nextBatch(maximum: number = Infinity): Promise<MessageBatch | null> {
    if (maximum !== Infinity) integerOption("maximum", maximum, 1);
    const batch = await this.takeNext(maximum);
    if (batch === null) return null;
    const { topic, partition, records } = batch;
    const messages = records.map((record) => messageOf(topic, partition, record));
    return { topic, partition, messages };
  }

  /**
   * Iterates over single messages. Leaving the loop does not stop the consumer. If the loop ends
   * with the error of one partition, you can start it again to read the other partitions.
   */
  [Symbol.asyncIterator](): AsyncGenerator<Message, void, undefined> {
    return this.loop(() => this.next());
  }

  /** Iterates over batches of messages. */
  batches(): AsyncGenerator<MessageBatch, void, undefined> {
    return this.loop(() => this.nextBatch());
  }

  /** Yields what `next` returns until that is null. */
  private async *loop<Item>(
    next: () => Promise<Item | null>,
  ): AsyncGenerator<Item, void, undefined> {
    for (;;) {
      const taking = next();
      this.isInLoop = true;
      const item = await taking;
      if (item === null) return;
      yield item;
    }
  }

  /**
   * Stops delivering messages from the given partitions, or from all assigned ones, until
   * {@link Consumer.resume} is called. The partitions stay assigned. A partition that is revoked
   * and later assigned again is no longer paused. Throws `invalid_argument` if a partition is not
   * assigned.
   */
  pause(partitions: readonly TopicPartition[] = this.assigned): void {
    for (const partition of this.find("pause", partitions)) partition.setPaused(true);
  }

  /** Resumes the given partitions, or all assigned ones, after {@link Consumer.pause}. */
  resume(partitions: readonly TopicPartition[] = this.assigned): void {
    for (const partition of this.find("resume", partitions)) partition.setPaused(false);
  }

  /**
   * Continues at another offset of an assigned partition, and marks the messages already delivered
   * from it as done. This also recovers a partition that failed with `offset_out_of_range`. Throws
   * `invalid_argument` if the partition is not assigned or the offset is invalid.
   *
   * The committed offset never decreases while a member owns the partition. After a seek backwards,
   * commits take effect again only when they pass the earlier committed offset. Use `trilog group
   * reset` to rewind the group itself.
   */
  seek(topic: string, partition: number, offset: number): void {
    integerOption("offset", offset, 0);
    const [found] = this.find("seek in", [{ topic, partition }]);
    found.seek(offset);
  }

  /**
   * Marks all messages of a partition before `offset` as done. Use it with `doneBy: "settle"`. It
   * has no effect if the partition has moved to another member, which will redeliver the messages.
   * Pass the lowest offset that you are still processing, or a crash makes the group skip that
   * message.
   */
  settle(topic: string, partition: number, offset: number): void {
    integerOption("offset", offset, 0);
    this.assignedPartition(topic, partition)?.settle(offset);
  }

  /**
   * Marks all delivered messages as done and commits them. With `doneBy: "settle"`, it commits only
   * the settled messages. Rejects with `fenced` if some partitions have moved to another member,
   * which will redeliver their messages. The other partitions are still committed. During
   * {@link Consumer.each}, only the handler itself can commit the message that it is processing.
   */
  async commit(): Promise<void> {
    this.markLastDeliveredDone();
    await this.commitDone();
    const { lost } = this;
    this.lost = null;
    if (lost !== null) throw lost;
  }

  /**
   * Returns the progress for a transaction to commit. Throws `invalid_argument` if `autoCommit` is
   * on.
   *
   * @internal
   */
  handedOut(): Uncommitted {
    if (this.settings.autoCommit) {
      const reason =
        "the consumer commits automatically. Create the consumer with autoCommit: false";
      throw new TrilogError("invalid_argument", `Cannot commit in a transaction: ${reason}`);
    }
    const { lost } = this;
    this.lost = null;
    return { partitions: this.ownedPartitions.filter(({ uncommitted }) => uncommitted), lost };
  }

  /**
   * Ends the iteration and leaves the group, so that other members take over immediately (but see
   * `instanceId`). With `autoCommit`, it first commits the messages that are done. Rejects if that
   * commit fails, but leaves the group in any case. A consumer cannot tell `break` from an exception,
   * so the last message or batch of a loop is committed only with `failed: false`.
   * With {@link Consumer.each}, it never commits a message that has failed.
   *
   * If a rebalance listener awaits it, it resolves early, because the stop waits for that listener.
   * Call it again after your loop to await the commit.
   */
  stop(options: StopOptions = {}): Promise<void> {
    requireKnownFields("the options of consumer.stop", options, { failed: true, leave: true });
    this.stopping ??= this.end(options);
    const stopped = this.calls.awaitStop(this.stopping);
    if (this.handlerCalls === null) return stopped;
    // `each` reports a failure too, so a signal's listener need not await this promise. It gets no
    // handler before a failure, because a stack trace does not follow a promise that has two.
    this.stopping.catch(() => awaitedLater(stopped));
    if (!this.handlerCalls.isCaller) return stopped;
    this.access.earlyStops?.add(this.stopping);
    return Promise.resolve();
  }

  /** Commits the messages that are done, then leaves the group even if the commit failed. */
  private async end(
    { failed = this.isInLoop && this.handlerCalls === null, leave }: StopOptions,
  ): Promise<void> {
    this.timer?.cancel();
    this.wakeUp();
    try {
      // A `commit` in `onRevoked` must not mark the failed message as done either.
      if (failed) this.lastDelivered = null;
      else if (this.handlerCalls === null) this.markLastDeliveredDone();
      else await this.handlerCalls.ended(this.access.clock, this.settings.revokeMs);
      await this.listeners.revokeOnStop(
        sortedTopicPartitions(this.ownedPartitions.filter(({ isRevoked }) => !isRevoked)),
      );
      if (this.settings.autoCommit) await this.commitDone();
    } finally {
      const leavesGroup = leave ?? this.settings.instanceId === null;
      if (!leavesGroup) await this.releaseRevoked();
      await this.membership.leave(leavesGroup);
      this.endAll();
      this.stopped.abort();
    }
  }

  /**
   * Releases revoked partitions now, so that their new owners need not wait for this member's
   * session to expire.
   */
  private async releaseRevoked(): Promise<void> {
    const revokedPartitions = this.ownedPartitions.filter(({ isRevoked }) => isRevoked);
    for (const partition of revokedPartitions) partition.end();
    await this.membership.release(revokedPartitions);
  }

  /**
   * Marks the previous messages as done (processed by the application, and ready to be committed),
   * and returns up to `count` messages of one partition.
   */
  private async takeNext(count: number): Promise<PartitionRecords | null> {
    this.start();
    this.markLastDeliveredDone();
    this.lastDelivered = null;
    this.isInLoop = false;
    const turn = this.access.clock.yieldIfBusy?.();
    if (turn) await turn;
    for (;;) {
      if (this.stopping !== null) return null;
      if (this.pendingErrors.length > 0) throw this.pendingErrors.shift();
      if (this.failure !== null) throw this.failure;
      const partition = this.oldestFirst === null
        ? this.ready.values().next().value
        : this.oldestFirst.choose(this.ready, this.partitions.values());
      if (partition === undefined || !this.membership.isConfirmed()) {
        this.isCaughtUp ||= this.settings.doneBy === "next" && this.membership.isConfirmed();
        if (!this.isFinished()) await this.nextUpdate();
        else if (await this.hasReachedEnd()) return null;
        continue;
      }
      const records: readonly BatchRecord[] = partition.take(count);
      if (!partition.hasMessages) this.ready.delete(partition);
      if (records.length === 0) continue;
      this.lastDelivered = partition;
      this.isCaughtUp = false;
      this.idleSinceMs = this.membership.lastRunningMs;
      return { topic: partition.topic, partition: partition.partition, records };
    }
  }

  /**
   * Returns whether no more messages will arrive. It checks twice, because a partition may be
   * assigned while the other members are being checked.
   */
  private async hasReachedEnd(): Promise<boolean> {
    if (await this.otherMembers.mayReceiveMessages(this.member, this.idleSinceMs)) return false;
    return this.isFinished();
  }

  /** Marks the most recently delivered messages as done, unless the application uses `settle`. */
  private markLastDeliveredDone(): void {
    if (this.handlerCalls?.isCaller === false) return;
    if (this.settings.doneBy === "next") this.lastDelivered?.settle();
  }

  /** Joins the group and starts automatic commits on the first call. */
  private start(): void {
    if (this.started || this.stopping !== null) return;
    this.started = true;
    this.idleSinceMs = this.access.clock.monotonicMs();
    this.membership.start();
    if (!this.settings.autoCommit) return;
    this.timer = every(this.access.clock, this.settings.autoCommitMs, () => {
      // A failed commit is retried at the next tick. If the partition is lost, its next owner
      // redelivers the messages.
      for (const partition of this.partitions.values()) {
        partition.commit().catch((thrown) => this.warnOfRefusedCommit(partition, thrown));
      }
    });
  }

  /** An outage passes and the loop reports a lost topic, so neither needs a warning. */
  private warnOfRefusedCommit(partition: ConsumedPartition, thrown: unknown): void {
    const { code, message } = toTrilogError(thrown);
    if (isTemporary(thrown) || partition.ended || ENDING_CODES.includes(code)) return;
    warnOnce(
      `the commits of group ${this.group}: ${code}`,
      `The automatic commit of group ${this.group} has failed, so its messages may be ` +
        `delivered again. ${message}`,
    );
  }

  /** Returns whether `until` is set and has been reached in all partitions of this member. */
  private isFinished(): boolean {
    const { assignment } = this.membership;
    if (!this.hasEnd || assignment === null || assignment.pending > 0) return false;
    // The iteration cannot end until the coordinator has confirmed the release of every revoked
    // partition, because the coordinator may still assign such a partition to this member again.
    if (
      assignment.partitions.some((assignedPartition) =>
        this.membership.hasReleased(assignedPartition)
      )
    ) return false;
    // Wait while the messages of a revoked partition are being committed, because the partition may
    // return to this member if its next owner leaves first. Without `autoCommit`, only the
    // application can commit those messages, so there is nothing to wait for.
    return this.ownedPartitions.every((partition) =>
      partition.atEnd ||
      (partition.isRevoked && partition.uncommitted && !this.settings.autoCommit)
    );
  }

  /** Commits the messages that are done in all partitions. Rejects with the first failure. */
  private async commitDone(): Promise<void> {
    const results = await Promise.allSettled(
      this.ownedPartitions.map((partition) => partition.commit()),
    );
    const failed = results.find((result) => result.status === "rejected");
    if (failed === undefined) return;
    this.lost = null;
    throw toTrilogError(failed.reason);
  }

  /** Applies a new assignment from the coordinator. */
  private applyAssignment(assignment: GroupAssignment, member: string): void {
    if (this.stopping !== null) return;
    this.member = member;
    const assignedById = new Map(
      assignment.partitions.map((
        assignedPartition,
      ) => [assignedPartition.raftGroupId, assignedPartition]),
    );
    for (const partition of this.ownedPartitions) {
      if (assignedById.get(partition.raftGroupId)?.generation !== partition.generation) {
        partition.end();
      }
    }
    const added: ConsumedPartition[] = [];
    const revoked: ConsumedPartition[] = [];
    for (const assignedPartition of assignedById.values()) {
      const existing = this.partitions.get(assignedPartition.raftGroupId);
      if (existing !== undefined && assignedPartition.revoked && !existing.isRevoked) {
        revoked.push(existing);
      } else if (existing !== undefined) existing.setRevoked(assignedPartition.revoked);
      else if (this.membership.hasReleased(assignedPartition)) continue;
      else if (assignedPartition.revoked) void this.membership.release([assignedPartition]);
      else added.push(this.addPartition(assignedPartition));
    }
    const revokeListener = this.listeners.revoked(sortedTopicPartitions(revoked));
    for (const partition of revoked) partition.setRevoked(true, revokeListener);
    const assignListener = this.listeners.assigned(sortedTopicPartitions(added));
    if (assignListener === null) { for (const partition of added) partition.start(); }
    else assignListener.then(() => added.forEach((partition) => partition.start()));
    this.wakeUp();
  }

  /** Creates the state for a newly assigned partition. */
  private addPartition(assignedPartition: AssignedPartition): ConsumedPartition {
    const partition = new ConsumedPartition(this.access, assignedPartition, {
      ...this.settings,
      from: assignedPartition.isAdded ? "earliest" : this.settings.from,
      group: this.group,
      member: this.member,
      signal: this.stopped.signal,
      onUpdate: (partition) => {
        if (partition.hasMessages) this.ready.add(partition);
        else this.ready.delete(partition);
        this.wakeUp();
      },
      onEnded: (partition) => this.removePartition(partition),
      onFailed: (error) => this.queueError(error),
    });
    this.partitions.set(assignedPartition.raftGroupId, partition);
    return partition;
  }

  /** Removes a partition that was released or lost. */
  private removePartition(partition: ConsumedPartition): void {
    this.partitions.delete(partition.raftGroupId);
    this.ready.delete(partition);
    if (this.lastDelivered === partition) this.lastDelivered = null;
    if (partition.uncommitted) {
      this.lost = new TrilogError(
        "fenced",
        `Cannot commit in ${partition.topic}/${partition.partition} for group ` +
          `${this.group}: the partition has moved to another member, which receives the ` +
          "uncommitted messages again",
      );
    }
    if (this.stopping === null) {
      void this.membership.release([partition]);
      if (!partition.isRevoked) this.listeners.lost(partition);
      // A stall during the wait for messages, such as a pause of the machine, is not their fault.
      const hasStalled = partition.uncommitted && !this.isCaughtUp &&
        !this.membership.isConfirmed();
      const error = hasStalled ? this.expulsions.recordLoss(partition) : null;
      if (error !== null) this.queueError(inWordsOf(this.access, error));
    }
    this.wakeUp();
  }

  /** Stops consuming all partitions. */
  private endAll(): void {
    for (const partition of this.ownedPartitions) partition.end();
  }

  /** Ends the iteration with a fatal error. */
  private fail(error: TrilogError): void {
    this.failure ??= error;
    // Stop the commit timer, so that an application that has closed its client can exit without
    // calling `stop`.
    this.timer?.cancel();
    this.wakeUp();
  }

  /** Queues an error that the application receives before the next message. */
  private queueError(error: unknown): void {
    this.pendingErrors.push(error);
    this.wakeUp();
  }

  /** A copy of the list of assigned partitions, which stays valid while partitions are removed. */
  private get ownedPartitions(): ConsumedPartition[] {
    return [...this.partitions.values()];
  }

  /** Returns the given partition if it is assigned. */
  private assignedPartition(topic: string, partition: number): ConsumedPartition | undefined {
    return this.ownedPartitions.find((candidate) =>
      candidate.topic === topic && candidate.partition === partition
    );
  }

  /** Returns the given partitions. Throws `invalid_argument` if one is not assigned. */
  private find(operation: string, topicPartitions: readonly TopicPartition[]): ConsumedPartition[] {
    return topicPartitions.map(({ topic, partition }) => {
      const found = this.assignedPartition(topic, partition);
      if (found !== undefined) return found;
      const reason = "the partition is not assigned to this consumer";
      throw new TrilogError(
        "invalid_argument",
        `Cannot ${operation} ${topic}/${partition}: ${reason}`,
      );
    });
  }

  /** Resolves when messages may be available, or when the iteration may have ended. */
  private nextUpdate(): Promise<void> {
    return new Promise((resolve) => {
      this.wake = resolve;
    });
  }

  /** Wakes the iteration so that it checks its state again. */
  private wakeUp(): void {
    this.wake?.();
    this.wake = null;
  }
}

/** Returns the topic and number of each partition, in sorted order. */
function sortedTopicPartitions(partitions: readonly TopicPartition[]): readonly TopicPartition[] {
  return partitions.map(({ topic, partition }) => ({ topic, partition })).sort(byTopicPartition);
}
