/**
 * This module lets a server's SQS API receive, delete and move the messages of a queue. The
 * `Client` that it uses must be authenticated as a server. The module checks neither permissions
 * nor Amazon's limits.
 */

import { ignoreBecause } from "../../base/async/ignored_failures.ts";
import { toTrilogError, TrilogError } from "../../base/errors.ts";
import {
  cancelMoveMethod,
  changeMessagesMethod,
  configureQueueMethod,
  countMessagesMethod,
  type DeliveredMessage,
  endReceiveMethod,
  listMovesMethod,
  type MessageChange,
  type MessageCounts,
  type Method,
  type MoveTask,
  purgeQueueMethod,
  type QueueSettings,
  type Receipt,
  type ReceiptResult,
  receiveMessagesMethod,
  removeQueueMethod,
  sqsGroupOf,
  startMoveMethod,
  type TopicMetadata,
  type UnsentLetters,
} from "../../protocol/mod.ts";
import { deadLetterSourceOf, type MessageOrigin, originOf } from "../../protocol/sqs/sqs_origin.ts";
import type { PartitionRequest, RequestOptions } from "../connection/access.ts";
import type { Client } from "../client.ts";
import { callCoordinatorPartition, coordinatorPartitionOf } from "../connection/coordinators.ts";
import { flushDeadLetters } from "./dead_letters.ts";
import { forgetJobIdsBefore } from "./job_ids.ts";
import type { ReceivedRequest } from "../../base/requests/received_request.ts";

export type { MessageCounts, MoveTask, QueueSettings, Receipt, ReceiptResult };

export interface ReceiveOptions {
  readonly maxMessages: number;
  readonly visibilityMs: number;
  readonly waitMs: number;
  /** Amazon's `ReceiveRequestAttemptId`. */
  readonly attemptId?: string | undefined;
  /**
   * Ends the wait. The call then returns no messages, and makes any messages that it has already
   * received visible again.
   */
  readonly signal?: AbortSignal | undefined;
}

export interface ReceivedMessage extends DeliveredMessage {
  /**
   * The data that determines the message's id and send time. Both stay the same when the message
   * moves to a dead-letter queue.
   */
  readonly origin: MessageOrigin;
  /** The number of receives, including those from earlier queues. */
  readonly receiveCount: number;
  /** The queue from which the message moved to this dead-letter queue, or null. */
  readonly deadLetterSource: string | null;
}

interface QueueFields {
  readonly queue: QueueSettings;
  readonly partitionIds: readonly string[];
}

const REQUEST_MS = 5_000;
/** How long an action waits for dead letters, which leaves it time for its remaining steps. */
const FLUSH_MS = 4_000;
/** How long a server tries to reveal the messages that a failed receive may have hidden. */
const RELEASE_MS = 60_000;

/**
 * One queue. The object holds no state, so it can be created for each request. Its methods reject
 * with `no_such_topic` if the queue does not exist.
 */
export class SqsQueue {
  /** After a stall, administrative changes are dropped if the caller of `origin` has gone. */
  constructor(
    private readonly client: Client,
    private readonly settings: QueueSettings,
    private readonly origin?: ReceivedRequest,
  ) {}

  /** Creates the queue's work group or updates its settings. The topic must exist. */
  async configure(): Promise<void> {
    await this.withTopic((fields) => this.call(configureQueueMethod, fields));
  }

  /**
   * Waits a few seconds for the messages that are on their way to the dead-letter queue, and returns
   * those that have not arrived.
   */
  async flushDeadLetters(waitMs: number = FLUSH_MS): Promise<readonly UnsentLetters[]> {
    const { client, settings: { name } } = this;
    const group = sqsGroupOf(name);
    const partition = coordinatorPartitionOf(group);
    const endMs = client.clock.monotonicMs() + waitMs;
    for (;;) {
      const unsent = (await flushDeadLetters(client, partition, name, REQUEST_MS))
        .filter((letters) => letters.group === group);
      const isSending = unsent.some(({ state }) => state === "sending");
      if (!isSending || client.clock.monotonicMs() >= endMs) return unsent;
    }
  }

  /** Ends waiting polls and deletes the work group. The topic must have been deleted before. */
  async remove(): Promise<void> {
    await this.call(removeQueueMethod, { name: this.settings.name });
  }

  /** Returns visible messages and hides them. It may return fewer than are visible. */
  async receive(options: ReceiveOptions): Promise<ReceivedMessage[]> {
    const { signal } = options;
    if (signal?.aborted) return [];
    const requestId = this.client.newRequestId();
    // If the request to end the poll fails, the poll continues until its time is over. Any messages
    // that it receives are made visible again below.
    const end = () =>
      void this.call(endReceiveMethod, { name: this.settings.name, requestId }).catch(
        ignoreBecause("the poll ends when its time is over"),
      );
    signal?.addEventListener("abort", end, { once: true });
    let messages: readonly DeliveredMessage[];
    try {
      messages = await this.poll(requestId, options);
    } catch (thrown) {
      if (toTrilogError(thrown).outcomeUnknown) {
        this.release(requestId, RELEASE_MS).catch(
          ignoreBecause("the visibility timeout returns the messages"),
        );
      }
      throw thrown;
    } finally {
      signal?.removeEventListener("abort", end);
    }
    if (!signal?.aborted) return messages.map(receivedMessageOf);
    if (options.attemptId === undefined) {
      await this.changeVisibility(messages.map(({ receipt }) => ({ receipt, visibilityMs: 0 })));
    } else if (messages.length > 0) {
      // Only the coordinator knows whether the caller's retry has got the same receipts meanwhile.
      await this.release(requestId, REQUEST_MS);
    }
    return [];
  }

  /**
   * Deletes messages. A receipt is Amazon's receipt handle, which identifies one receive of a
   * message. Only a FIFO queue refuses an outdated receipt, with the result `expired`.
   */
  delete(receipts: readonly Receipt[]): Promise<readonly ReceiptResult[]> {
    return this.change(receipts.map((receipt) => ({ receipt, visibilityMs: null })));
  }

  /**
   * Hides messages for a time that counts from now. An attempt whose response is lost may end a
   * delivery, so that its repetition finds the receipt outdated. That is no refusal.
   */
  async changeVisibility(
    changes: readonly { readonly receipt: Receipt; readonly visibilityMs: number }[],
  ): Promise<readonly ReceiptResult[]> {
    let isRepeated = false;
    const results = await this.change(changes, () => isRepeated = true);
    return results.map((result, at) => {
      if (!isRepeated || result === "done" || result === "too_long") return result;
      if (changes[at].visibilityMs === 0) return "done";
      const action = `change the visibility of a message in ${this.settings.name}`;
      const reason = "a response was lost, and the message is no longer hidden for this receipt, " +
        "so it may be delivered again";
      throw new TrilogError("outcome_unknown", `Cannot ${action}: ${reason}`);
    });
  }

  /** Returns counts that include the messages sent before the call, and no expired ones. */
  counts(): Promise<MessageCounts> {
    return this.withTopic((fields) => this.call(countMessagesMethod, fields));
  }

  /**
   * Deletes all messages that were sent before the call. It frees their deduplication ids, unless
   * `keepsIds` says that the jobs of other workers have them too.
   */
  async purge({ keepsIds = false } = {}): Promise<void> {
    const { client, settings: { name: topic } } = this;
    await this.withTopic(async (fields, { partitions }) => {
      const endOffsets = await Promise.all(
        partitions.map(({ partition }) => client.offset(topic, partition, "latest")),
      );
      await this.call(purgeQueueMethod, { ...fields, endOffsets });
      if (keepsIds) return;
      // The ids are freed last, or a purge that fails would admit duplicates of the messages that
      // remain. A send that is dropped in between counts as one from before the purge.
      await Promise.all(
        partitions.map(({ partition, raftGroupId }, at) =>
          forgetJobIdsBefore(client, { topic, partition, raftGroupId }, endOffsets[at])
        ),
      );
    });
  }

  /**
   * Starts to move the messages of this dead-letter queue. Returns false if another task is
   * running. The caller must be allowed to send to `destination`, or, if there is no destination,
   * to all `origins`, which are the queues to which messages may return.
   */
  async startMove(
    task: Pick<MoveTask, "id" | "destination" | "origins" | "maxPerSecond">,
  ): Promise<boolean> {
    return (await this.withTopic((fields) => this.call(startMoveMethod, { ...task, ...fields })))
      .isStarted;
  }

  /** Returns the last ten move tasks, newest first. */
  async listMoves(): Promise<readonly MoveTask[]> {
    return (await this.withTopic((fields) => this.call(listMovesMethod, fields))).tasks;
  }

  /** Cancels a move task if it is running. Returns the task, or null if it is unknown. */
  async cancelMove(id: string): Promise<MoveTask | null> {
    return (await this.withTopic((fields) => this.call(cancelMoveMethod, { ...fields, id }))).task;
  }

  private async poll(
    requestId: string,
    options: ReceiveOptions,
  ): Promise<readonly DeliveredMessage[]> {
    const { maxMessages, visibilityMs, waitMs, attemptId = null, signal } = options;
    const { clock } = this.client;
    const endMs = clock.monotonicMs() + waitMs;
    const leftMs = () => signal?.aborted ? 0 : Math.max(0, Math.ceil(endMs - clock.monotonicMs()));
    const { messages } = await this.withTopic((fields) => {
      const request = {
        queue: fields.queue,
        partitionIds: fields.partitionIds,
        requestId,
        maxMessages,
        visibilityMs,
        attemptId,
        // This getter runs again for each retry, so a failover does not prolong the poll.
        get maxWaitMs() {
          return leftMs();
        },
      };
      const deadlineMs = leftMs() + REQUEST_MS;
      return this.call(receiveMessagesMethod, request, { deadlineMs, signal });
    });
    return messages;
  }

  /** Reveals the messages of a receive that never reached its caller, unless a retry has them. */
  private async release(requestId: string, deadlineMs: number): Promise<void> {
    const request = { requestId, maxMessages: 0, visibilityMs: 0, maxWaitMs: 0, attemptId: null };
    await this.withTopic((fields) =>
      this.call(receiveMessagesMethod, { ...fields, ...request }, { deadlineMs })
    );
  }

  private async change(
    changes: readonly MessageChange[],
    onUnknownOutcome?: () => void,
  ): Promise<readonly ReceiptResult[]> {
    if (changes.length === 0) return [];
    const request = { name: this.settings.name, changes };
    const options = { deadlineMs: REQUEST_MS, onUnknownOutcome };
    return (await this.call(changeMessagesMethod, request, options)).results;
  }

  /** Runs a request, and repeats it once if the cached topic has been deleted or replaced. */
  private async withTopic<T>(
    request: (fields: QueueFields, topic: TopicMetadata) => Promise<T>,
  ): Promise<T> {
    const { client, settings: queue } = this;
    const attempt = async () => {
      const topic = await client.topic(queue.name);
      const partitionIds = topic.partitions.map(({ raftGroupId }) => raftGroupId);
      return await request({ queue, partitionIds }, topic);
    };
    try {
      return await attempt();
    } catch (thrown) {
      if (toTrilogError(thrown).code !== "topic_replaced") throw thrown;
      await client.latestMetadata();
      return await attempt();
    }
  }

  private call<Request extends PartitionRequest, Result>(
    method: Method<Request, Result>,
    request: Omit<Request, keyof PartitionRequest>,
    options: RequestOptions = { deadlineMs: REQUEST_MS },
  ): Promise<Result> {
    const { client, settings: { name } } = this;
    const partition = coordinatorPartitionOf(sqsGroupOf(name));
    const bounds = method.effect.isAdministrative ? { ...options, origin: this.origin } : options;
    return callCoordinatorPartition(client, partition, method, request, bounds, [name]);
  }
}

function receivedMessageOf(message: DeliveredMessage): ReceivedMessage {
  const { partitionId, offset, attempt } = message.receipt;
  const origin = originOf(partitionId, offset, message);
  const deadLetterSource = deadLetterSourceOf(message.headers);
  const { receipt, timestampMs, firstReceivedAtMs, key, value, headers } = message;
  const receiveCount = origin.receives + attempt;
  // Spreading `message` would take several times as long.
  return {
    receipt,
    timestampMs,
    firstReceivedAtMs,
    key,
    value,
    headers,
    origin,
    receiveCount,
    deadLetterSource,
  };
}
