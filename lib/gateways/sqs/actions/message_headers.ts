/**
 * This module maps the attributes of an SQS message to headers and back. An attribute is stored as
 * the header of the same name. SQS clients therefore see the headers of other clients as
 * attributes, and other clients see attributes as headers.
 */

import { utf8 } from "../../../base/encoding/bytes.ts";
import type { RecordHeader } from "../../../protocol/batch/batch_writer.ts";
import {
  type Attribute,
  isBinary,
  isValidAttributeName,
  isValidType,
} from "./message_attributes.ts";
import { isValidText, jsonObjectOf } from "./parameters.ts";

/** A JSON object with the types of the attributes that are not of type `String`. */
const TYPES_HEADER = "trilog-sqs-types";
export const TRACE_HEADER = "trilog-sqs-trace";
/** The user who sent the message. */
export const SENDER_HEADER = "trilog-sqs-sender";

const OWN_PREFIX = "trilog-";
/** This precedes attribute names that would otherwise be taken for trilog's own headers. */
const ESCAPE_PREFIX = "trilog-sqs-attribute-";

/** This decoder keeps a byte order mark. Otherwise a body would not match its MD5 digest. */
const DECODER = new TextDecoder("utf-8", { fatal: true, ignoreBOM: true });

/** Returns the text of stored bytes, or null if SQS cannot carry them as text. */
export function validTextOf(bytes: Uint8Array): string | null {
  try {
    const text = DECODER.decode(bytes);
    return isValidText(text) ? text : null;
  } catch {
    return null;
  }
}

export function headerText(headers: readonly RecordHeader[], name: string): string | undefined {
  const value = headers.find(({ key }) => key === name)?.value;
  return value ? validTextOf(value) ?? undefined : undefined;
}

export function headersOf(attributes: readonly Attribute[]): RecordHeader[] {
  const headers = attributes.map(({ name, value }) => ({
    key: name.startsWith(OWN_PREFIX) ? ESCAPE_PREFIX + name : name,
    value,
  }));
  const typed = attributes.filter(({ type }) => type !== "String");
  if (typed.length === 0) return headers;
  const types = Object.fromEntries(typed.map(({ name, type }) => [name, type]));
  return [...headers, { key: TYPES_HEADER, value: utf8(JSON.stringify(types)) }];
}

/**
 * Returns the wanted attributes. A header is left out if SQS does not allow its name, or if its
 * value is empty. If several headers have the same name, the last one is used.
 */
export function attributesOf(
  headers: readonly RecordHeader[],
  isWanted: (name: string) => boolean,
): Attribute[] {
  if (headers.length === 0) return [];
  const types = jsonObjectOf(headerText(headers, TYPES_HEADER) ?? "{}") ?? {};
  const attributes = new Map<string, Attribute>();
  for (const { key, value } of headers) {
    const isEscaped = key.startsWith(ESCAPE_PREFIX);
    const name = isEscaped ? key.slice(ESCAPE_PREFIX.length) : key;
    if (!isEscaped && key.startsWith(OWN_PREFIX)) continue;
    if (!value?.length || !isWanted(name) || !isValidAttributeName(name)) continue;
    const stored = types[name];
    const type = isValidType(stored) ? stored : "String";
    const fits = isBinary(type) || validTextOf(value) !== null;
    attributes.set(name, { name, type: fits ? type : "Binary", value });
  }
  return [...attributes.values()];
}

/**
 * Returns the id by which a partition detects duplicates of a message, if the message's
 * deduplication id is unique only within its FIFO message group.
 */
export function groupScopedId(group: string, deduplicationId: string): string {
  // Neither id can contain a space.
  return `${group} ${deduplicationId}`;
}
