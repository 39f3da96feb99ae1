/** This module encodes a message as the JSON fields of a response. */

import { displayText, textOf } from "../../../base/encoding/bytes.ts";
import { limits } from "../../../base/limits.ts";
import type { WorkJob } from "../../../protocol/mod.ts";
import type { deliveredContent, deliveredValue } from "../declarations/messages.ts";
import type { JsonFields } from "../message.ts";
import type { ValuesOf } from "../schema/object_schema.ts";

type Content = Pick<WorkJob, "key" | "value" | "headers">;

/** Returns the JSON fields for a message and its metadata. */
export function recordFields(
  record: Content & Pick<WorkJob, "offset" | "timestampMs">,
): JsonFields {
  const { offset, timestampMs } = record;
  return { offset, time: new Date(timestampMs).toISOString(), ...contentFields(record) };
}

/** Returns the JSON fields for the key, the value and the headers of a message. */
export function contentFields({ key, value, headers }: Content): ValuesOf<typeof deliveredContent> {
  const headerFields = headers.map(({ key, value }) => [key, messageFields(value).message]);
  return {
    key: key === null ? null : messageFields(key).message,
    ...messageFields(value),
    ...headers.length === 0 ? {} : { headers: Object.fromEntries(headerFields) },
  };
}

/**
 * Returns the JSON fields for a value. A value that is not valid UTF-8 is also included exactly, in
 * base64.
 */
export function messageFields(value: Uint8Array | null): ValuesOf<typeof deliveredValue> {
  if (value === null) return { message: "" };
  try {
    return { message: textOf(value) };
  } catch {
    // The text of a large binary value would triple the size of the response.
    const message = value.length > limits.messageBytes ? "" : displayText(value);
    return { message, message_base64: value.toBase64() };
  }
}
