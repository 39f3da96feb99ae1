/**
 * This module defines the messages that applications pass to a producer, and validates and
 * encodes them.
 */

import { utf8 } from "../../base/encoding/bytes.ts";
import { TrilogError } from "../../base/errors.ts";
import { limits } from "../../base/limits.ts";
import { visible } from "../../base/text/visible.ts";
import type { Message } from "../consumer/message.ts";
import { checkMessage, headersSize, type RecordHeader } from "../../protocol/batch/batch_writer.ts";
import { type FieldNames, requireKnownFields, unknownFieldOf } from "../known_fields.ts";

/** Bytes, or text that is sent as UTF-8. */
export type BytesOrText = Uint8Array | string;

/** A message header, which is a named value in addition to the message's key and value. */
export interface OutgoingHeader {
  /** The name of the header. It need not be unique within a message. */
  readonly key: string;
  /** The value of the header. Text is sent as UTF-8. */
  readonly value: BytesOrText | null;
}

/** A message to send. Only `value` is required. */
export interface OutgoingMessage {
  /**
   * The key. Messages with the same key go to the same partition, in order. Text is sent as UTF-8.
   */
  readonly key?: BytesOrText | null;
  /**
   * The value, of at most 1 MiB unless the topic has a higher `maxMessageBytes`. Text is sent as
   * UTF-8. By convention, null marks a deletion (a tombstone).
   */
  readonly value: BytesOrText | null;
  /**
   * The partition to send to. By default it is chosen by the hash of the key, and messages without
   * a key are spread evenly.
   */
  readonly partition?: number;
  /**
   * Headers for consumers. If the value has the maximum size, the key and headers together may take
   * 32 KiB.
   */
  readonly headers?: readonly OutgoingHeader[];
  /** The timestamp, in whole milliseconds since the Unix epoch. Defaults to the current time. */
  readonly timestampMs?: number;
}

/** A validated message that is known to fit into a batch. */
export interface EncodedMessage {
  readonly key: Uint8Array | null;
  readonly value: Uint8Array | null;
  readonly headers: readonly RecordHeader[];
  /** If the timestamp is undefined, the time at which the message is added to a batch is used. */
  readonly timestampMs: number | undefined;
  /** The total size of the key, value and headers. */
  readonly sizeBytes: number;
}

/** A consumed message may be forwarded as it is. */
const MESSAGE_FIELDS: FieldNames<OutgoingMessage & Message> = {
  key: true,
  value: true,
  partition: true,
  headers: true,
  timestampMs: true,
  topic: true,
  offset: true,
  compression: true,
};
const HEADER_FIELDS: FieldNames<OutgoingHeader> = { key: true, value: true };
const NO_HEADERS: readonly RecordHeader[] = [];

/**
 * Validates and encodes a message. Throws `invalid_argument` or `message_too_large` if it cannot be
 * sent.
 */
export function encodeMessage(message: OutgoingMessage): EncodedMessage {
  if (typeof message !== "object" || message === null) throw invalid("it is not an object");
  const unknown = unknownFieldOf(message, MESSAGE_FIELDS);
  if (unknown !== null) {
    const advice = unknown === "id"
      ? "Only a job has an id, so call client.enqueue"
      : "A message has key, value, partition, headers and timestampMs";
    throw invalid(`its field ${visible(unknown)} is unknown. ${advice}`);
  }
  const key = bytesOf(message.key ?? null, "key");
  const value = bytesOf(message.value, "value");
  const { timestampMs } = message;
  if (timestampMs !== undefined && !isTimestamp(timestampMs)) {
    throw invalid(`its timestamp ${timestampMs} is not a valid date in whole milliseconds`);
  }
  const headers = encodeHeaders(message.headers);
  const sizeBytes = (key?.length ?? 0) + (value?.length ?? 0) + headersSize(headers);
  checkMessage(value, sizeBytes);
  return { key, value, headers, timestampMs, sizeBytes };
}

/**
 * Returns a deep copy of a message, so that the caller of `send` can reuse its buffers immediately.
 */
export function copyMessage(message: EncodedMessage): EncodedMessage {
  const copyBytes = (part: Uint8Array | null) => part && new Uint8Array(part);
  const headers = message.headers.map(({ key, value }) => ({ key, value: copyBytes(value) }));
  return { ...message, key: copyBytes(message.key), value: copyBytes(message.value), headers };
}

function encodeHeaders(headers: readonly OutgoingHeader[] = NO_HEADERS): readonly RecordHeader[] {
  if (!Array.isArray(headers) || headers.some((header) => typeof header !== "object" || !header)) {
    throw invalid("its headers are not a list of objects");
  }
  return headers.length === 0 ? NO_HEADERS : headers.map(encodeHeader);
}

function encodeHeader(header: OutgoingHeader): RecordHeader {
  requireKnownFields("a header", header, HEADER_FIELDS);
  const { key, value } = header;
  if (typeof key !== "string") throw invalid("the key of a header is not text");
  return { key, value: bytesOf(value, "header value") };
}

/**
 * Converts text to bytes. It checks the type at run time, because JavaScript callers can pass
 * anything.
 */
function bytesOf(part: BytesOrText | null, fieldName: string): Uint8Array | null {
  if (part === null || part instanceof Uint8Array) return part;
  if (typeof part === "string") return utf8(part);
  throw invalid(`its ${fieldName} is ${typeof part}, not bytes, text or null`);
}

/**
 * Returns whether a timestamp is a valid date from 1970 on. A partition refuses a whole batch if
 * one timestamp is invalid.
 */
function isTimestamp(timestampMs: number): boolean {
  return Number.isSafeInteger(timestampMs) && timestampMs >= 0 && timestampMs <= limits.timestampMs;
}

function invalid(reason: string): TrilogError {
  return new TrilogError("invalid_argument", `Cannot send message: ${reason}`);
}
