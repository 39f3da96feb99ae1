/** This module implements the actions that send messages. */

import { limits } from "../../../base/limits.ts";
import { enqueueBatch } from "../../../client/jobs/enqueue_batch.ts";
import { identityOf } from "../../../client/jobs/job_ids.ts";
import type { Delivered } from "../../../client/producer/producer_options.ts";
import type { Action, ActionContext, Output } from "../action.ts";
import { SqsError, toSqsError } from "../errors.ts";
import { batchResponse, checkEntries, onlyResult, orRefusal, runAccepted } from "./batches.ts";
import type { Queue } from "./catalog.ts";
import { messageIdOf, sequenceNumberOf } from "./identifiers.ts";
import {
  checkedContent,
  checkQueueType,
  type OutgoingMessage,
  outgoingMessageOf,
} from "./outgoing_message.ts";
import { recentQueue } from "./queue_access.ts";
import { queuesOf, REQUEST_MS } from "./server_queues.ts";

const DEDUPLICATION_MS = 5 * 60_000;

export const sendMessage: Action<"SendMessage"> = async (input, context) => {
  const queue = await recentQueue(context, "produce", input.QueueUrl);
  const content = checkedContent(input);
  checkQueueType(queue, input);
  const message = outgoingMessageOf(context, queue, content, "are invalid");
  return onlyResult(await send(context, queue, [message]));
};

export const sendMessageBatch: Action<"SendMessageBatch"> = async (input, context) => {
  const { QueueUrl, Entries } = input;
  const queue = await recentQueue(context, "produce", QueueUrl);
  checkEntries("SendMessageBatch", Entries);
  for (const entry of Entries) checkQueueType(queue, entry);
  const contents = Entries.map((entry) => orRefusal(() => checkedContent(entry)));
  const size = contents.reduce((sum, it) => it instanceof SqsError ? sum : sum + it.size, 0);
  if (size > limits.messageBytes) {
    throw new SqsError(
      "BatchRequestTooLong",
      `Batch requests cannot be longer than ${limits.messageBytes} bytes. You have sent ${size} bytes.`,
    );
  }
  const messages = contents.map((content) =>
    content instanceof SqsError
      ? content
      : orRefusal(() => outgoingMessageOf(context, queue, content, "cannot be validated"))
  );
  const outcomes = await runAccepted(messages, (accepted) => send(context, queue, accepted));
  return batchResponse(Entries, outcomes);
};

/**
 * Stores messages in their order. The whole request fails if no message could be stored. In a FIFO
 * queue, it also fails if even one message failed for a temporary reason. These cases fail the
 * request because SDKs retry a failed request, but not a failed entry of a batch. A final refusal
 * of the whole request means that nothing was stored.
 */
async function send(
  context: ActionContext,
  queue: Queue,
  messages: readonly OutgoingMessage[],
): Promise<(Output<"SendMessage"> | SqsError)[]> {
  const positions = await (queue.isFifo ? appendUnique : append)(context, queue, messages);
  const errors = positions.filter((position) => position instanceof Error).map(toSqsError);
  const temporary = errors.find(({ senderFault }) => !senderFault);
  if (errors.length === positions.length) throw temporary ?? errors[0];
  // A retry of a FIFO batch is harmless, and keeps later messages from overtaking the failed ones.
  if (queue.isFifo && temporary !== undefined) throw temporary;
  // The cached queue may have been deleted and created again. The client's metadata describes the
  // topic that actually stored the messages.
  const { partitions } = await context.client.topic(queue.name).catch((thrown) => {
    // The messages are stored, and may have been received, so this must not look like a refusal.
    throw new SqsError("ServiceUnavailable", toSqsError(thrown).message);
  });
  return positions.map((position, index) => {
    if (position instanceof Error) return toSqsError(position);
    const { partition, offset } = position;
    if (partition >= partitions.length) {
      const reason = "the queue was deleted and created again meanwhile";
      throw new SqsError("ServiceUnavailable", `Cannot send to queue ${queue.name}: ${reason}`);
    }
    return {
      MessageId: messageIdOf(queue.clusterId, partitions[partition].raftGroupId, offset),
      SequenceNumber: queue.isFifo ? sequenceNumberOf(offset) : undefined,
      ...messages[index].digests,
    };
  });
}

function append(
  context: ActionContext,
  queue: Queue,
  messages: readonly OutgoingMessage[],
): Promise<(Delivered | Error)[]> {
  const producer = queuesOf(context).producerOf(queue);
  if (!producer.canSend) {
    const reason = "too many earlier messages are waiting to be stored. Try again later";
    throw new SqsError("ServiceUnavailable", `Cannot send to queue ${queue.name}: ${reason}`);
  }
  return Promise.all(
    messages.map(({ record: { key, value, headers, timestampMs } }) =>
      producer.send(queue.name, { key, value, headers, timestampMs: timestampMs! })
        .catch(toSqsError)
    ),
  );
}

function appendUnique(
  { client }: ActionContext,
  queue: Queue,
  messages: readonly OutgoingMessage[],
): Promise<(Delivered | Error)[]> {
  // The deduplication interval counts from the append, whatever the delay of the message.
  const lifetime = { delayMs: 0, dueAtMs: 0, uniqueForMs: DEDUPLICATION_MS };
  const jobs = messages.map(({ record, jobId }) => ({ message: record, id: jobId, ...lifetime }));
  const requestId = client.newRequestId();
  return enqueueBatch(client, queue.name, jobs, {
    identityOf: (index) => identityOf(`${requestId} ${index}`),
    deadlineMs: REQUEST_MS,
  });
}
