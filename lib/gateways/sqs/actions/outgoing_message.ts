/** This module validates a message that is sent through SQS, and converts it to a record. */

import { utf8 } from "../../../base/encoding/bytes.ts";
import { MAX_DELAY_MS } from "../../../protocol/mod.ts";
import { QUEUE_DELAY_HEADER } from "../../../protocol/sqs/sqs.ts";
import { withJobHeaders } from "../../../client/jobs/job_message.ts";
import { type EncodedMessage, encodeMessage } from "../../../client/producer/outgoing.ts";
import type { ActionContext, Input } from "../action.ts";
import { missingParameterError, SqsError } from "../errors.ts";
import { type Queue, refuseCompacted } from "./catalog.ts";
import { sha256Of } from "./identifiers.ts";
import {
  checkedAttributes,
  checkedSystemAttributes,
  digestOf,
  md5Of,
  sizeOf,
} from "./message_attributes.ts";
import { groupScopedId, headersOf, SENDER_HEADER, TRACE_HEADER } from "./message_headers.ts";
import { checkRange, checkToken, isValidText, parameterError, valueError } from "./parameters.ts";
import { MAX_DELAY_SECONDS } from "./queue_attributes.ts";

export type MessageInput = Omit<Input<"SendMessage">, "QueueUrl">;

export interface OutgoingMessage {
  readonly record: EncodedMessage;
  /** The id by which a FIFO queue drops duplicates. */
  readonly jobId: string | undefined;
  readonly digests: {
    readonly MD5OfMessageBody: string;
    readonly MD5OfMessageAttributes: string | undefined;
    readonly MD5OfMessageSystemAttributes: string | undefined;
  };
}

/** The body and the attributes of a message, which have been checked except for their size. */
export type Content = ReturnType<typeof checkedContent>;

const WRONG_QUEUE_TYPE = "The request include parameter that is not valid for this queue type";

/**
 * Checks the parameters that depend on the type of the queue. If one message of a batch fails this
 * check, the whole batch is refused.
 */
export function checkQueueType({ isFifo, attributes }: Queue, input: MessageInput): void {
  const { MessageGroupId, MessageDeduplicationId, DelaySeconds } = input;
  if (!isFifo) {
    if (MessageDeduplicationId === undefined) return;
    throw valueError("MessageDeduplicationId", MessageDeduplicationId, WRONG_QUEUE_TYPE);
  }
  if (DelaySeconds) throw valueError("DelaySeconds", DelaySeconds, WRONG_QUEUE_TYPE);
  if (MessageGroupId === undefined) {
    const error = missingParameterError("MessageGroupId");
    // Amazon gives an entry of a batch the same text under another code.
    throw "Id" in input ? parameterError(error.message) : error;
  }
  if (MessageDeduplicationId === undefined && attributes.ContentBasedDeduplication !== "true") {
    throw parameterError(
      "The queue should either have ContentBasedDeduplication enabled or MessageDeduplicationId " +
        "provided explicitly",
    );
  }
}

export function checkedContent(input: MessageInput) {
  if (input.MessageBody === "") throw missingParameterError("MessageBody");
  if (!isValidText(input.MessageBody)) {
    throw new SqsError(
      "InvalidMessageContents",
      "Invalid characters found. Valid unicode characters are #x9 | #xA | #xD | #x20 to #xD7FF | " +
        "#xE000 to #xFFFD | #x10000 to #x10FFFF",
    );
  }
  const body = utf8(input.MessageBody);
  const attributes = checkedAttributes(input.MessageAttributes);
  const systemAttributes = checkedSystemAttributes(input.MessageSystemAttributes);
  return { input, body, attributes, systemAttributes, size: body.length + sizeOf(attributes) };
}

/**
 * Converts a message to a record. `fault` is part of the error text for a message that is too
 * large. Amazon words that error differently for a single message and for a batch.
 */
export function outgoingMessageOf(
  { clock, principal, traceHeader }: ActionContext,
  queue: Queue,
  { input, body, attributes, systemAttributes, size }: Content,
  fault: "are invalid" | "cannot be validated",
): OutgoingMessage {
  const maxBytes = Number(queue.attributes.MaximumMessageSize);
  if (size > maxBytes) {
    throw parameterError(
      `One or more parameters ${fault}. Reason: Message must be shorter than ${maxBytes} bytes.`,
    );
  }
  refuseCompacted(queue);
  checkToken("MessageGroupId", input.MessageGroupId);
  checkToken("MessageDeduplicationId", input.MessageDeduplicationId);
  const timestampMs = Math.floor(clock.wallMs());
  const delayMs = delaySecondsOf(queue, input) * 1_000;
  const jobId = queue.isFifo ? jobIdOf(queue, input, body) : undefined;
  const own = headersOf(attributes);
  const trace = systemAttributes[0]?.value ?? (traceHeader ? utf8(traceHeader) : null);
  if (trace !== null) own.push({ key: TRACE_HEADER, value: trace });
  if (principal.kind === "user") own.push({ key: SENDER_HEADER, value: utf8(principal.name) });
  if (queue.isFifo && delayMs > 0) {
    own.push({ key: QUEUE_DELAY_HEADER, value: utf8(queue.attributes.DelaySeconds!) });
  }
  const dueAtMs = delayMs > 0 ? timestampMs + delayMs : undefined;
  const headers = withJobHeaders(own, { id: jobId, dueAtMs });
  return {
    record: encodeMessage({ key: input.MessageGroupId ?? null, value: body, headers, timestampMs }),
    jobId,
    digests: {
      MD5OfMessageBody: md5Of(body),
      MD5OfMessageAttributes: digestOf(attributes),
      MD5OfMessageSystemAttributes: digestOf(systemAttributes),
    },
  };
}

/** A delay may exceed Amazon's limit, as long as the message is due before it expires. */
function delaySecondsOf({ isFifo, retentionMs, attributes }: Queue, input: MessageInput): number {
  if (isFifo || input.DelaySeconds === undefined) return Number(attributes.DelaySeconds);
  const max = Math.max(MAX_DELAY_SECONDS, Math.ceil((retentionMs || MAX_DELAY_MS) / 1_000) - 1);
  checkRange("DelaySeconds", input.DelaySeconds, 0, max, `DelaySeconds must be >= 0 and <= ${max}`);
  return input.DelaySeconds;
}

function jobIdOf({ attributes }: Queue, input: MessageInput, body: Uint8Array): string {
  const id = input.MessageDeduplicationId ?? sha256Of(body);
  return attributes.DeduplicationScope === "queue" ? id : groupScopedId(input.MessageGroupId!, id);
}
