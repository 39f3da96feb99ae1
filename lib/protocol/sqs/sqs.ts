/**
 * PURE. This module declares the methods with which a server's SQS API uses the coordinator of a
 * queue. A queue is a topic with the work group `sqs.NAME`. Only servers may call these methods,
 * and the calling server has already authorized its client.
 */

import * as t from "../../base/encoding/codec.ts";
import { toTrilogError, TrilogError } from "../../base/errors.ts";
import { method, partitionFields, readMethod } from "../method.ts";
import { COORDINATOR_CHANGE, fencedBy, unprotected } from "../../base/requests/effects.ts";
import { joined, sentence } from "../../base/text/sentence.ts";
import { THIS_GROUP } from "../nouns.ts";

export const SQS_GROUP_PREFIX = "sqs.";
/** Marks a message whose delay is that of its FIFO queue. The value is that delay in seconds. */
export const QUEUE_DELAY_HEADER = "trilog-sqs-queue-delay";

/** Returns the name of the work group that tracks the messages of a queue. */
export function sqsGroupOf(queue: string): string {
  return SQS_GROUP_PREFIX + queue;
}

export function foreignGroupError(queue: string): TrilogError {
  const reason = joined([
    sentence`it needs the ${THIS_GROUP} ${sqsGroupOf(queue)}, which is in use for something else.`,
    "Delete that group, or choose another name",
  ], " ");
  return new TrilogError("invalid_argument", sentence`Cannot use ${queue} as a queue: ${reason}`, {
    subcode: "foreign_group",
  });
}

export function isForeignGroupError(thrown: unknown): boolean {
  const { code, subcode } = toTrilogError(thrown);
  return code === "invalid_argument" && subcode === "foreign_group";
}

/**
 * The attributes of a queue that its coordinator needs. It takes the retention period and the redrive
 * policy from its directory of topics.
 */
const queueSettings = t.record({
  /** The name of the queue and of its topic. */
  name: t.name,
  isFifo: t.flag,
  /** The age at which a message expires, or 0 if it never does. */
  retentionMs: t.whole,
  /** The dead-letter queue, and the number of receives after which a message moves there. */
  redrive: t.nullable(t.record({ queue: t.name, maxReceiveCount: t.whole })),
});
export type QueueSettings = t.Decoded<typeof queueSettings>;

/** A request with these fields creates or repairs the queue's work group. */
const queueFields = {
  ...partitionFields,
  queue: queueSettings,
  /** The Raft group ids of the topic's partitions, as far as the caller knows them. */
  partitionIds: t.list(t.token),
} as const;

/** Identifies one delivery of one message. It is the content of an SQS receipt handle. */
const receipt = t.record({
  /** The Raft group id of the message's partition, which no later queue of this name reuses. */
  partitionId: t.token,
  offset: t.whole,
  /** The number of times that the message has been received from this queue. */
  attempt: t.whole,
  /** The time of this receive, on the clock of the coordinator partition's log. */
  receivedAtMs: t.whole,
});
export type Receipt = t.Decoded<typeof receipt>;

const deliveredMessage = t.record({
  receipt,
  timestampMs: t.packed as t.Codec<number>,
  firstReceivedAtMs: t.whole,
  key: t.nullable(t.binary),
  value: t.nullable(t.binary),
  headers: t.list(t.record({ key: t.text, value: t.nullable(t.binary) })),
});
export type DeliveredMessage = t.Decoded<typeof deliveredMessage>;

export const configureQueueMethod = method(
  "groups.configure_queue",
  COORDINATOR_CHANGE,
  queueFields,
  {},
);

/**
 * Removes what remains of a queue whose topic was deleted. A new queue with the same name is not
 * affected. Fails if a foreign group has the name of the queue's group.
 */
export const removeQueueMethod = method(
  "groups.remove_queue",
  COORDINATOR_CHANGE,
  { ...partitionFields, name: t.name },
  {},
);

/** Returns messages, and hides them from other requests for `visibilityMs`. */
export const receiveMessagesMethod = method(
  "groups.receive_messages",
  unprotected("a copy can hide newer messages for one visibility timeout"),
  {
    ...queueFields,
    /**
     * The id by which {@link endReceiveMethod} names this request. A retry has the same id, and
     * gets the messages that an earlier attempt has hidden.
     */
    requestId: t.token,
    /** With 0, the request gets only the messages of its earlier attempts. */
    maxMessages: t.whole,
    visibilityMs: t.whole,
    maxWaitMs: t.whole,
    /**
     * Amazon's `ReceiveRequestAttemptId`. A request with the same value as a recent request gets
     * the same messages, unless they have been deleted or their visibility has changed.
     */
    attemptId: t.nullable(t.token),
  },
  { messages: t.list(deliveredMessage) },
);

/** Makes a waiting receive request return without messages. */
export const endReceiveMethod = method(
  "groups.end_receive",
  fencedBy("the id of the receive"),
  { ...partitionFields, name: t.name, requestId: t.token },
  {},
);

/**
 * The result of using a receipt. `expired` means that its delivery has ended, and `missing` that
 * the message no longer exists. Deleting a missing message counts as `done`. `too_long` means that
 * the message would be hidden for more than twelve hours since its receive.
 */
const receiptResult = t.word("done", "expired", "missing", "too_long");
export type ReceiptResult = t.Decoded<typeof receiptResult>;

/** A null `visibilityMs` deletes the message, and any other value hides it for that long. */
const messageChange = t.record({ receipt, visibilityMs: t.nullable(t.whole) });
export type MessageChange = t.Decoded<typeof messageChange>;

export const changeMessagesMethod = method(
  "groups.change_messages",
  unprotected("a copy can repeat a change of visibility within one delivery"),
  { ...partitionFields, name: t.name, changes: t.list(messageChange) },
  { results: t.list(receiptResult) },
);

/**
 * Deletes the messages before the given offset in each partition. A retry has the same offsets, so
 * it does not delete messages that were sent in the meantime.
 */
export const purgeQueueMethod = method(
  "groups.purge_queue",
  COORDINATOR_CHANGE,
  { ...queueFields, endOffsets: t.list(t.whole) },
  {},
);

const messageCounts = t.record({ visible: t.whole, inFlight: t.whole, delayed: t.whole });
export type MessageCounts = t.Decoded<typeof messageCounts>;

export const countMessagesMethod = readMethod(
  "groups.count_messages",
  queueFields,
  messageCounts,
);

const moveFields = {
  id: t.token,
  /** The queue that gets all messages, or null if each returns to the queue that it came from. */
  destination: t.nullable(t.name),
  /**
   * The queues to which messages may return. This list is needed because a message names its
   * original queue in a header, which any producer can forge.
   */
  origins: t.list(t.name),
  maxPerSecond: t.nullable(t.whole),
} as const;

/** A task that moves the messages of a dead-letter queue to other queues. */
export const moveTask = t.record({
  ...moveFields,
  startedAtMs: t.whole,
  toMove: t.whole,
  moved: t.whole,
  status: t.word("running", "completed", "cancelled", "failed"),
  failure: t.nullable(t.word("no_such_queue", "unknown_origin", "refused")),
});
export type MoveTask = t.Decoded<typeof moveTask>;

/** Starts a task, unless the queue has another one that is running. */
export const startMoveMethod = method(
  "groups.start_move",
  COORDINATOR_CHANGE,
  { ...queueFields, ...moveFields },
  { isStarted: t.flag },
);

/** Returns the last ten tasks of a queue, newest first. */
export const listMovesMethod = readMethod(
  "groups.list_moves",
  queueFields,
  { tasks: t.list(moveTask) },
);

/** Cancels a task if it is running, and returns it. The task is null if it is unknown. */
export const cancelMoveMethod = method(
  "groups.cancel_move",
  COORDINATOR_CHANGE,
  { ...queueFields, id: t.token },
  { task: t.nullable(moveTask) },
);
