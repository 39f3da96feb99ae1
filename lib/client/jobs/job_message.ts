/**
 * This module turns a job's value and options into a message. A job's id, priority, due time
 * and expiry travel in headers.
 */

import { pooledUtf8, utf8Length } from "../../base/encoding/bytes.ts";
import { TrilogError } from "../../base/errors.ts";
import { ID_HEADER, MAX_ID_BYTES } from "../../protocol/jobs/job_ids.ts";
import { EXPIRES_HEADER, NOT_BEFORE_HEADER, PRIORITY_HEADER } from "../../protocol/jobs/work.ts";
import type { BytesOrText, OutgoingHeader } from "../producer/outgoing.ts";
import { cannotEncode, writeJson, type WriteOptions } from "../values/json_values.ts";

export { MAX_ID_BYTES };

/** The properties of a job that its headers hold. An undefined property has no header. */
export interface JobProperties {
  readonly id?: string | undefined;
  readonly priority?: string | undefined;
  readonly dueAtMs?: number | undefined;
  readonly expiresAtMs?: number | undefined;
}

/**
 * Adds the headers for a job's properties. They replace existing headers of the same names, because
 * a work group reads only the first header with a given name.
 */
export function withJobHeaders(
  headers: readonly OutgoingHeader[],
  { id, priority, dueAtMs, expiresAtMs }: JobProperties,
): readonly OutgoingHeader[] {
  if ((id ?? priority ?? dueAtMs ?? expiresAtMs) === undefined) return headers;
  const added: OutgoingHeader[] = [];
  const add = (key: string, value: string | number | undefined) => {
    if (value !== undefined) added.push({ key, value: pooledUtf8(String(value)) });
  };
  add(ID_HEADER, id);
  add(PRIORITY_HEADER, priority);
  add(NOT_BEFORE_HEADER, dueAtMs);
  add(EXPIRES_HEADER, expiresAtMs);
  if (headers.length === 0) return added;
  return [...headers.filter((header) => !added.some(({ key }) => key === header?.key)), ...added];
}

/** Returns headers as a list. Throws `invalid_argument` if they are neither a list nor an object. */
export function headerList(
  headers: readonly OutgoingHeader[] | Readonly<Record<string, BytesOrText | null>> = [],
): readonly OutgoingHeader[] {
  if (Array.isArray(headers)) return headers;
  const isPlainObject = Object.prototype.toString.call(headers) === "[object Object]";
  if (isPlainObject) return Object.entries(headers).map(([key, value]) => ({ key, value }));
  const reason = "it is neither a list of headers nor an object of names and values";
  throw new TrilogError("invalid_argument", `Cannot use option headers: ${reason}`);
}

/** Returns text and bytes unchanged, and any other value as JSON. Throws `invalid_argument`. */
export function jobValue(
  value: unknown,
  owner: string = "the job",
  options: WriteOptions = {},
): BytesOrText {
  if (typeof value === "string" || value instanceof Uint8Array) return value;
  const refusal = (reason: string) => cannotEncode(owner, reason);
  // JSON would turn binary data into `{}` or into an object with one key per index.
  if (value instanceof ArrayBuffer || ArrayBuffer.isView(value)) {
    throw refusal("binary data must be a Uint8Array");
  }
  // JSON would turn these into `{}` too.
  if (value instanceof Promise) throw refusal("it is a promise. Await it first");
  if (value instanceof Map || value instanceof Set) {
    throw refusal("JSON cannot represent a Map or a Set. Convert it to an object or an array");
  }
  return writeJson(value, owner, options);
}

export function isValidJobId(id: string): boolean {
  // Two texts with unpaired surrogates could have the same UTF-8 encoding.
  const isText = typeof id === "string" && id !== "" && id.isWellFormed();
  return isText && id.length <= MAX_ID_BYTES && utf8Length(id) <= MAX_ID_BYTES;
}

/** Returns a job id unchanged. Throws `invalid_argument` if it is not valid. */
export function validJobId(id: string): string {
  if (isValidJobId(id)) return id;
  const reason = `an id must be text of 1 to ${MAX_ID_BYTES} bytes`;
  throw new TrilogError("invalid_argument", `Cannot use job id: ${reason}`);
}
