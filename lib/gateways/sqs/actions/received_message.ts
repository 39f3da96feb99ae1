/** This module presents a stored message, which any protocol may have sent, as an SQS message. */

import { utf8 } from "../../../base/encoding/bytes.ts";
import type { ReceivedMessage } from "../../../client/jobs/sqs_queue.ts";
import { ID_HEADER } from "../../../protocol/mod.ts";
import type { ActionContext, AttributeValue, Input, SqsMessage } from "../action.ts";
import type { Queue } from "./catalog.ts";
import { messageIdOf, receiptHandleOf, sequenceNumberOf, sha256Of } from "./identifiers.ts";
import { type Attribute, digestOf, isBinary, md5Of, nameFilterOf } from "./message_attributes.ts";
import {
  attributesOf,
  groupScopedId,
  headerText,
  SENDER_HEADER,
  TRACE_HEADER,
  validTextOf,
} from "./message_headers.ts";
import { isValidToken } from "./parameters.ts";
import { arnOf } from "./queue_names.ts";

/** Marks a body that is not valid text. It is returned even if the request did not ask for it. */
const BASE64_MARK: Attribute = { name: "trilog-encoding", type: "String", value: utf8("base64") };
const NO_BYTES = new Uint8Array();

/** Returns the function that presents messages with the attributes that a request asks for. */
export function presenterOf(
  context: ActionContext,
  queue: Queue,
  input: Input<"ReceiveMessage">,
): (message: ReceivedMessage) => SqsMessage {
  const { AttributeNames = [], MessageSystemAttributeNames = [] } = input;
  const systemNames = new Set([...AttributeNames, ...MessageSystemAttributeNames]);
  const isWanted = nameFilterOf(input.MessageAttributeNames ?? []);
  return (message) => {
    const { origin, headers, receipt } = message;
    const clusterId = origin.clusterId ?? queue.clusterId;
    const MessageId = messageIdOf(clusterId, origin.partitionId, origin.offset);
    const value = message.value ?? NO_BYTES;
    const text = validTextOf(value);
    const Body = text ?? value.toBase64();
    const own = attributesOf(headers, isWanted);
    const attributes = text !== null
      ? own
      : [...own.filter(({ name }) => name !== BASE64_MARK.name), BASE64_MARK];
    return {
      MessageId,
      ReceiptHandle: receiptHandleOf(queue.name, receipt),
      MD5OfBody: md5Of(text === null ? utf8(Body) : value),
      Body,
      Attributes: systemNames.size === 0
        ? undefined
        : selected(systemAttributesOf(context, queue, message, MessageId), systemNames),
      MD5OfMessageAttributes: digestOf(attributes),
      MessageAttributes: attributes.length === 0
        ? undefined
        : Object.fromEntries(attributes.map((attribute) => [attribute.name, valueOf(attribute)])),
    };
  };
}

function valueOf({ type: DataType, value }: Attribute): AttributeValue {
  return isBinary(DataType)
    ? { DataType, BinaryValue: value.toBase64() }
    : { DataType, StringValue: validTextOf(value)! };
}

function selected(
  attributes: Readonly<Record<string, string | undefined>>,
  names: ReadonlySet<string>,
): Record<string, string> | undefined {
  let result: Record<string, string> | undefined;
  for (const name in attributes) {
    const value = attributes[name];
    if (value !== undefined && (names.has("All") || names.has(name))) (result ??= {})[name] = value;
  }
  return result;
}

function systemAttributesOf(
  context: ActionContext,
  { isFifo }: Queue,
  { key, headers, origin, receipt, deadLetterSource, ...message }: ReceivedMessage,
  messageId: string,
): Record<string, string | undefined> {
  // A message without a key is not ordered, so it forms a group of its own.
  const group = key !== null ? groupOf(key) : isFifo ? messageId : undefined;
  // A dead letter gets its message id, as at Amazon. A program that sends it back with the original
  // id would otherwise have it dropped as a duplicate.
  const jobId = isFifo && !deadLetterSource ? headerText(headers, ID_HEADER) : undefined;
  return {
    SenderId: headerText(headers, SENDER_HEADER) ?? context.account,
    SentTimestamp: String(origin.sentAtMs),
    ApproximateReceiveCount: String(message.receiveCount),
    ApproximateFirstReceiveTimestamp: String(message.firstReceivedAtMs),
    MessageGroupId: group,
    MessageDeduplicationId: isFifo ? deduplicationIdOf(jobId ?? messageId, group!) : undefined,
    SequenceNumber: isFifo ? sequenceNumberOf(receipt.offset) : undefined,
    AWSTraceHeader: headerText(headers, TRACE_HEADER),
    DeadLetterQueueSourceArn: deadLetterSource ? arnOf(context, deadLetterSource) : undefined,
  };
}

function groupOf(key: Uint8Array): string {
  const text = validTextOf(key);
  return text !== null && isValidToken(text) ? text : sha256Of(key);
}

function deduplicationIdOf(jobId: string, group: string): string {
  const scope = groupScopedId(group, "");
  const id = jobId.startsWith(scope) ? jobId.slice(scope.length) : jobId;
  return isValidToken(id) ? id : sha256Of(id);
}
