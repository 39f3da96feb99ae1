/**
 * MACHINE. This module stores the outbox of one coordinator partition, which holds messages for
 * topics and notices for work groups until their receivers have acknowledged them. It is unrelated
 * to the outbox table of a relay.
 *
 * A message first waits for the leader to route it, because the state machine does not know the
 * partitions of topics. It then joins the queue of its partition. The first messages of each queue
 * form a numbered batch that never changes, so that every leader sends the same one.
 */

import { batched } from "../../../base/collections/batched.ts";
import * as t from "../../../base/encoding/codec.ts";
import { mixOf } from "../../../base/encoding/mix.ts";
import type { Packable } from "../../../base/encoding/msgpack.ts";
import type { StateReader } from "../../../consensus/multiraft/snapshots/state_stream.ts";
import { partitionOfKey } from "../../../protocol/batch/murmur2.ts";
import { type PartitionRef, partitionRef } from "../../../protocol/coordinators.ts";
import { bytesOfSent, contentFields } from "../../../protocol/jobs/job_messages.ts";
import { type Notice, notice, receiverOf, senderOf } from "../../../protocol/jobs/job_steps.ts";
import { childHeader } from "../../../protocol/jobs/parent_link.ts";
import { uniqueIdOf } from "../../../protocol/jobs/sent_ids.ts";
import { bytesOfEnding, bytesOfLink } from "../job_record.ts";
import { detached, WithheldPages } from "./withheld_pages.ts";
import { DEFAULT_LIMITS, type ServerLimits } from "../../../base/server_limits.ts";
import { assert } from "../../../base/assert.ts";

const FRAME_BYTES = 64 * 1024;
/** A message or a notice counts as this many bytes, in addition to its content. */
const ENTRY_BYTES = 200;
/** The number of groups whose dropped messages are remembered. Some of them may be deleted. */
const MAX_DROPPING_GROUPS = 100;

export const outboxMessage = t.record({
  /** The group of the job that has sent the message. */
  sender: t.name,
  topic: t.name,
  ...contentFields,
  child: t.nullable(childHeader),
});
export type OutboxMessage = t.Decoded<typeof outboxMessage>;

const outboxNotice = t.record({ number: t.whole, notice });
export type OutboxNotice = t.Decoded<typeof outboxNotice>;

/** The messages for one partition. */
export interface TargetQueue {
  readonly target: PartitionRef;
  /** The number of the batch, which consists of the first `batchLength` messages. */
  number: number;
  batchLength: number;
  readonly messages: OutboxMessage[];
}

/** What the outbox knows about the messages that it has dropped because their topics were deleted. */
export interface DroppedMessages {
  readonly count: number;
  readonly topic: string;
  /** The log time of the last drop. */
  readonly atMs: number;
}

const storedCounters = t.record({
  nextNumber: t.whole,
  dropped: t.list(t.record({ group: t.name, count: t.whole, topic: t.name, atMs: t.whole })),
});
const storedQueue = t.record({ target: partitionRef, number: t.whole, batchLength: t.whole });
const storedMessages = t.list(outboxMessage);
const storedNotices = t.list(outboxNotice);

export function bytesOfMessage(message: OutboxMessage): number {
  const { child } = message;
  const childBytes = child === null ? 0 : bytesOfLink(child.link) + child.group.length;
  return ENTRY_BYTES + bytesOfSent(message) + childBytes;
}

export function bytesOfNotice({ link, child, ending }: Notice): number {
  return ENTRY_BYTES + bytesOfLink(link) + child.group.length + child.topic.length +
    bytesOfEnding(ending);
}

export class CoordinatorOutbox {
  /** The messages that have no partition yet, by topic. */
  readonly unrouted = new Map<string, OutboxMessage[]>();
  /** The queues by the Raft group id of their partition. */
  readonly queues = new Map<string, TargetQueue>();
  /** The notices by the group that receives them. */
  readonly notices = new Map<string, OutboxNotice[]>();
  /** The size of each group's messages and notices. */
  readonly groupBytes = new Map<string, number>();
  readonly dropped = new Map<string, DroppedMessages>();
  /** The pages of unfinished restores, which do not count towards the sizes. */
  readonly withheld = new WithheldPages();
  bytes = 0;
  private nextNumber = 1;

  constructor(private readonly limits: ServerLimits = DEFAULT_LIMITS) {}

  get isEmpty(): boolean {
    return this.bytes === 0;
  }

  /** Whether a snapshot can omit the outbox. Partitions remember the numbers that it has used. */
  get isUnused(): boolean {
    return this.isEmpty && this.nextNumber === 1 && this.dropped.size === 0 &&
      this.withheld.isUnused;
  }

  add(message: OutboxMessage): void {
    this.unrouted.getOrInsert(message.topic, []).push(detached(message));
    this.count(message.sender, bytesOfMessage(message));
  }

  /** Adds the messages and notices of a restore, ahead of those that its jobs have sent since. */
  prepend(messages: readonly OutboxMessage[], notices: readonly Notice[]): void {
    for (const [topic, restored] of Map.groupBy(messages, ({ topic }) => topic)) {
      this.unrouted.set(topic, restored.concat(this.unrouted.get(topic) ?? []));
    }
    for (const message of messages) this.count(message.sender, bytesOfMessage(message));
    for (const [group, restored] of Map.groupBy(notices, receiverOf)) {
      const later = this.notices.get(group)?.map(({ notice }) => notice) ?? [];
      this.acknowledgeNotices(group, Infinity);
      for (const one of restored.concat(later)) this.addNotice(one);
    }
  }

  /**
   * Moves the unrouted messages of a topic to the queues of its partitions, and returns them with
   * their partitions. Those without a key or an id go to `keylessPartition`.
   */
  route(
    topic: string,
    raftGroupIds: readonly string[],
    keylessPartition: number,
  ): [OutboxMessage, number][] {
    const messages = this.unrouted.get(topic) ?? [];
    this.unrouted.delete(topic);
    const { length } = raftGroupIds;
    const routed = messages.map((message): [OutboxMessage, number] => {
      const key = message.key ?? uniqueIdOf(message);
      return [message, key === null ? keylessPartition % length : partitionOfKey(key, length)];
    });
    for (const [message, partition] of routed) {
      const raftGroupId = raftGroupIds[partition];
      this.queues.getOrInsertComputed(raftGroupId, () => ({
        target: { topic, partition, raftGroupId },
        number: 0,
        batchLength: 0,
        messages: [],
      })).messages.push(message);
    }
    for (const raftGroupId of raftGroupIds) {
      const queue = this.queues.get(raftGroupId);
      if (queue?.batchLength === 0) this.formBatch(queue);
    }
    return routed;
  }

  /** Returns the messages of a deleted partition to their topic, which may have been recreated. */
  unroute(raftGroupId: string): void {
    const queue = this.queues.get(raftGroupId);
    if (queue === undefined) return;
    this.queues.delete(raftGroupId);
    const { topic } = queue.target;
    this.unrouted.set(topic, queue.messages.concat(this.unrouted.get(topic) ?? []));
  }

  /** Removes and returns the first `count` unrouted messages of a topic that does not exist. */
  drop(topic: string, count: number, atMs: number): OutboxMessage[] {
    const messages = this.unrouted.get(topic)?.splice(0, count) ?? [];
    if (this.unrouted.get(topic)?.length === 0) this.unrouted.delete(topic);
    for (const message of messages) {
      const { sender } = message;
      this.count(sender, -bytesOfMessage(message));
      this.dropped.set(sender, { count: (this.dropped.get(sender)?.count ?? 0) + 1, topic, atMs });
    }
    const newestFirst = sorted(this.dropped).sort(([, left], [, right]) => right.atMs - left.atMs);
    for (const [group] of newestFirst.slice(MAX_DROPPING_GROUPS)) this.dropped.delete(group);
    return messages;
  }

  /** Removes and returns the messages of a batch, or none if it was acknowledged before. */
  acknowledge(raftGroupId: string, number: number): OutboxMessage[] {
    const queue = this.queues.get(raftGroupId);
    if (queue?.number !== number) return [];
    const messages = queue.messages.splice(0, queue.batchLength);
    for (const message of messages) this.count(message.sender, -bytesOfMessage(message));
    if (queue.messages.length === 0) this.queues.delete(raftGroupId);
    else this.formBatch(queue);
    return messages;
  }

  addNotice(added: Notice): void {
    this.pushNotice({ number: this.nextNumber++, notice: added });
  }

  /** Removes the notices for a group up to and including a number. */
  acknowledgeNotices(group: string, lastNumber: number): void {
    const notices = this.notices.get(group) ?? [];
    const end = notices.findIndex(({ number }) => number > lastNumber);
    for (const { notice: removed } of notices.splice(0, end < 0 ? notices.length : end)) {
      this.count(senderOf(removed), -bytesOfNotice(removed));
    }
    if (notices.length === 0) this.notices.delete(group);
  }

  /** Returns a checksum, which is 0 for an unused outbox. */
  checksum(): number {
    if (this.isUnused) return 0;
    return mixOf(this.nextNumber, this.bytes, this.queues.size, this.withheld.checksum());
  }

  /** Returns the frames of a snapshot. They are encoded lazily, but show the outbox as it is now. */
  freeze(): Iterable<Packable> {
    const dropped = sorted(this.dropped).map(([group, one]) => ({ group, ...one }));
    const counters = storedCounters.encode({ nextNumber: this.nextNumber, dropped });
    const unrouted = sorted(this.unrouted).flatMap(([, messages]) => messages);
    const queues = sorted(this.queues)
      .map(([, queue]) => ({ header: storedQueue.encode(queue), messages: [...queue.messages] }));
    const notices = sorted(this.notices).flatMap(([, list]) => list);
    const withheld = this.withheld.freeze();
    return (function* () {
      yield counters;
      yield* framesOf(unrouted);
      for (const { header, messages } of queues) {
        yield header;
        yield* framesOf(messages);
      }
      yield null;
      for (const batch of batched(notices, (one) => bytesOfNotice(one.notice), FRAME_BYTES)) {
        yield storedNotices.encode(batch);
      }
      yield null;
      yield* withheld;
    })();
  }

  /** Reads the frames of {@link freeze}, one in each step. Throws `malformed`. */
  static *load(
    reader: StateReader,
    limits: ServerLimits,
  ): Generator<void, CoordinatorOutbox, void> {
    const outbox = new CoordinatorOutbox(limits);
    const { nextNumber, dropped } = storedCounters.decode(reader.next(), "outbox");
    outbox.nextNumber = nextNumber;
    for (const { group, ...one } of dropped) outbox.dropped.set(group, one);
    for (const frame of reader.list()) {
      for (const message of storedMessages.decode(frame, "messages")) outbox.add(message);
      yield;
    }
    for (const header of reader.list()) {
      const queue: TargetQueue = { ...storedQueue.decode(header, "queue"), messages: [] };
      outbox.queues.set(queue.target.raftGroupId, queue);
      for (const frame of reader.list()) {
        for (const message of storedMessages.decode(frame, "messages")) {
          queue.messages.push(message);
          outbox.count(message.sender, bytesOfMessage(message));
        }
        yield;
      }
    }
    for (const frame of reader.list()) {
      for (const one of storedNotices.decode(frame, "notices")) outbox.pushNotice(one);
      yield;
    }
    yield* outbox.withheld.load(reader);
    return outbox;
  }

  private pushNotice(numbered: OutboxNotice): void {
    this.notices.getOrInsert(receiverOf(numbered.notice), []).push(numbered);
    this.count(senderOf(numbered.notice), bytesOfNotice(numbered.notice));
  }

  private formBatch(queue: TargetQueue): void {
    const [batch] = batched(queue.messages, bytesOfMessage, this.limits.outboxBatchBytes);
    // A child's address is its position in the batch, which a dropped duplicate would shift.
    const unique = batch.findIndex((message) => uniqueIdOf(message) !== null);
    const child = unique < 0 ? -1 : batch.findIndex(({ child }, at) => child && at > unique);
    queue.batchLength = child < 0 ? batch.length : child;
    queue.number = this.nextNumber++;
  }

  private count(group: string, addedBytes: number): void {
    const bytes = (this.groupBytes.get(group) ?? 0) + addedBytes;
    assert(bytes >= 0, "the outbox removes only what it has counted");
    if (bytes === 0) this.groupBytes.delete(group);
    else this.groupBytes.set(group, bytes);
    this.bytes += addedBytes;
  }
}

/** The order of a map differs between replicas once one of them has loaded a snapshot. */
function sorted<Value>(map: ReadonlyMap<string, Value>): [string, Value][] {
  return [...map].sort(([left], [right]) => left < right ? -1 : 1);
}

function* framesOf(messages: readonly OutboxMessage[]): Generator<Packable, void, void> {
  for (const batch of batched(messages, bytesOfMessage, FRAME_BYTES)) {
    yield storedMessages.encode(batch);
  }
  yield null;
}
