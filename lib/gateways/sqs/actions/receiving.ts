/** This module implements the actions that receive and delete messages and change their visibility. */

import type { ReceiptResult } from "../../../client/jobs/sqs_queue.ts";
import type { Action, ActionContext } from "../action.ts";
import { missingParameterError, type SqsError } from "../errors.ts";
import {
  batchResponse,
  checkEntries,
  MAX_BATCH,
  onlyResult,
  orRefusal,
  runAccepted,
} from "./batches.ts";
import type { Queue } from "./catalog.ts";
import { receiptOf } from "./identifiers.ts";
import { longPoll } from "./long_polls.ts";
import { checkRange, checkToken, valueError } from "./parameters.ts";
import { messagesOf, recentQueue } from "./queue_access.ts";
import { MAX_VISIBILITY_SECONDS, MAX_WAIT_SECONDS } from "./queue_attributes.ts";
import { queuesOf } from "./server_queues.ts";
import { presenterOf } from "./received_message.ts";

interface Entry {
  readonly ReceiptHandle: string;
  readonly VisibilityTimeout?: number | undefined;
}

type Outcomes = Promise<(object | SqsError)[]>;

export const receiveMessage: Action<"ReceiveMessage"> = async (input, context) => {
  const { MaxNumberOfMessages = 1, WaitTimeSeconds, VisibilityTimeout } = input;
  const queue = await recentQueue(context, "consume", input.QueueUrl);
  checkRange("MaxNumberOfMessages", MaxNumberOfMessages, 1, MAX_BATCH);
  checkSeconds("WaitTimeSeconds", WaitTimeSeconds, MAX_WAIT_SECONDS);
  checkSeconds("VisibilityTimeout", VisibilityTimeout, MAX_VISIBILITY_SECONDS);
  const attemptId = queue.isFifo ? input.ReceiveRequestAttemptId : undefined;
  checkToken("ReceiveRequestAttemptId", attemptId);
  const visibilityMs = Number(VisibilityTimeout ?? queue.attributes.VisibilityTimeout) * 1_000;
  const waitMs = Number(WaitTimeSeconds ?? queue.attributes.ReceiveMessageWaitTimeSeconds) * 1_000;
  const options = { maxMessages: MaxNumberOfMessages, visibilityMs, attemptId };
  // The queue may be deleted or changed while a poll is held.
  const forward = async (waitMs: number, signal: AbortSignal) =>
    messagesOf(context, await queuesOf(context).recent(queue.name))
      .receive({ ...options, waitMs, signal });
  // A message that reached the poll of a revoked user would use up one of its receives.
  const poll = context.watch("consume", queue.name);
  const { signal } = poll;
  const isRepeatable = attemptId !== undefined;
  const received =
    await (waitMs > 0
      ? longPoll(context, { queue, waitMs, isRepeatable, signal, forward })
      : forward(0, signal)).finally(() => poll.close());
  if (poll.revocation !== null) {
    // Others should get the messages at once.
    const changes = received.map(({ receipt }) => ({ receipt, visibilityMs: 0 }));
    await messagesOf(context, queue).changeVisibility(changes);
    throw poll.revocation;
  }
  if (received.length === 0) return {};
  return { Messages: received.map(presenterOf(context, queue, input)) };
};

export const deleteMessage: Action<"DeleteMessage"> = async (input, context) => {
  const queue = await recentQueue(context, "consume", input.QueueUrl);
  onlyResult(await deleteAll(context, queue, [input]));
};

export const deleteMessageBatch: Action<"DeleteMessageBatch"> = async (input, context) => {
  const queue = await recentQueue(context, "consume", input.QueueUrl);
  checkEntries("DeleteMessageBatch", input.Entries);
  return batchResponse(input.Entries, await deleteAll(context, queue, input.Entries));
};

export const changeMessageVisibility: Action<"ChangeMessageVisibility"> = async (
  input,
  context,
) => {
  const queue = await recentQueue(context, "consume", input.QueueUrl);
  onlyResult(await changeAll(context, queue, [input]));
};

export const changeMessageVisibilityBatch: Action<"ChangeMessageVisibilityBatch"> = async (
  input,
  context,
) => {
  const queue = await recentQueue(context, "consume", input.QueueUrl);
  checkEntries("ChangeMessageVisibilityBatch", input.Entries);
  return batchResponse(input.Entries, await changeAll(context, queue, input.Entries));
};

function checkSeconds(name: string, seconds: number | undefined, max: number): void {
  checkRange(name, seconds, 0, max, `Must be >= 0 and <= ${max}, if provided`);
}

function deleteAll(context: ActionContext, queue: Queue, entries: readonly Entry[]): Outcomes {
  const deletions = entries.map(({ ReceiptHandle: handle }) =>
    orRefusal(() => ({ handle, receipt: receiptOf(queue.name, handle) }))
  );
  return runAccepted(deletions, async (accepted) => {
    const results = await messagesOf(context, queue).delete(accepted.map(({ receipt }) => receipt));
    return results.map((result, index) => outcomeOf(queue, accepted[index].handle, result));
  });
}

function changeAll(context: ActionContext, queue: Queue, entries: readonly Entry[]): Outcomes {
  const changes = entries.map(({ ReceiptHandle: handle, VisibilityTimeout: seconds }) =>
    orRefusal(() => {
      if (seconds === undefined) throw missingParameterError("VisibilityTimeout");
      checkSeconds("VisibilityTimeout", seconds, MAX_VISIBILITY_SECONDS);
      const change = { receipt: receiptOf(queue.name, handle), visibilityMs: seconds * 1_000 };
      return { handle, change };
    })
  );
  return runAccepted(changes, async (accepted) => {
    const results = await messagesOf(context, queue)
      .changeVisibility(accepted.map(({ change }) => change));
    return results.map((result, index) => {
      const { handle, change: { visibilityMs } } = accepted[index];
      if (result !== "too_long") return outcomeOf(queue, handle, result);
      const reason = "Total VisibilityTimeout for the message is beyond the limit " +
        `[${MAX_VISIBILITY_SECONDS} seconds]`;
      return valueError("VisibilityTimeout", visibilityMs / 1_000, reason);
    });
  });
}

function outcomeOf({ isFifo }: Queue, handle: string, result: ReceiptResult): object | SqsError {
  if (result === "done") return {};
  const reason = isFifo && result === "expired"
    ? "The receipt handle has expired"
    : "Message does not exist or is not available for visibility timeout change";
  return valueError("ReceiptHandle", handle, reason);
}
