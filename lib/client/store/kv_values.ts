/**
 * This module validates and encodes what applications pass to the key-value store, and converts the
 * store's responses to the library's types.
 */

import {
  allocateTemporary,
  copyTemporary,
  displayText,
  EMPTY_BYTES,
  utf8,
} from "../../base/encoding/bytes.ts";
import { TrilogError } from "../../base/errors.ts";
import { limits } from "../../base/limits.ts";
import { formatDuration, formatSize } from "../../base/text/units.ts";
import { visible } from "../../base/text/visible.ts";
import type { RevisionSet } from "../../base/collections/revision_set.ts";
import type { KeyValue, WatchedChange } from "../../protocol/store_format.ts";
import { jobValue } from "../jobs/job_message.ts";
import type { KvChange, KvEntry, KvWriteOptions } from "./kv_types.ts";
import { integerOption } from "../options.ts";
import { readJson } from "../values/json_values.ts";
import type { ValueOptions } from "../values/value_options.ts";
import { requireKnownFields } from "../known_fields.ts";
import type { BytesOrText } from "../producer/outgoing.ts";

/** Up to this length, a loop encodes a key faster than `TextEncoder`. */
const SHORT_KEY_BYTES = 128;

const strictDecoder = new TextDecoder("utf-8", { fatal: true, ignoreBOM: true });

/** Returns a key in quotes, for messages. */
export function quotedKey(key: Uint8Array): string {
  return visible(displayText(key));
}

/**
 * Returns the bytes of a prefix, which may be empty. They are a copy, so that the caller can reuse
 * its buffer immediately.
 */
export function prefixBytes(prefix: BytesOrText, noun: string = "prefix"): Uint8Array {
  // Two texts with unpaired surrogates could have the same UTF-8 encoding.
  const isText = typeof prefix === "string" && prefix.isWellFormed();
  if (!isText && !(prefix instanceof Uint8Array)) {
    const reason = "it must be a Uint8Array, or a string that is valid Unicode";
    throw new TrilogError("invalid_key", `Cannot use ${noun}: ${reason}`);
  }
  const bytes = typeof prefix === "string" ? utf8(prefix) : new Uint8Array(prefix);
  if (bytes.length <= limits.keyBytes) return bytes;
  const reason = `a key has at most ${formatSize(limits.keyBytes)}, not ${bytes.length} bytes`;
  throw new TrilogError("key_too_large", `Cannot use ${noun} ${quotedKey(bytes)}: ${reason}`);
}

/** Returns the bytes of a key. Throws `invalid_key` or `key_too_large`. */
export function keyBytes(key: BytesOrText, noun: string = "key"): Uint8Array {
  const bytes = shortAsciiBytes(key) ?? prefixBytes(key, noun);
  if (bytes.length > 0) return bytes;
  throw new TrilogError("invalid_key", `Cannot use ${noun}: it is empty`);
}

/** Encodes a typical key without allocating a buffer for it. Returns null for any other key. */
function shortAsciiBytes(key: BytesOrText): Uint8Array | null {
  if (typeof key !== "string" || key.length > SHORT_KEY_BYTES) return null;
  const bytes = allocateTemporary(key.length);
  for (let at = 0; at < key.length; at += 1) {
    const code = key.charCodeAt(at);
    if (code > 0x7f) return null;
    bytes[at] = code;
  }
  return bytes;
}

/** Returns the bytes of a value. Throws `invalid_argument` or `value_too_large`. */
export function valueBytes(key: Uint8Array, value: unknown): Uint8Array {
  const encoded = jobValue(value, "the key");
  const bytes = typeof encoded === "string" ? utf8(encoded) : encoded;
  if (bytes.length <= limits.valueBytes) return bytes === encoded ? copyTemporary(bytes) : bytes;
  const reason = `a value has at most ${formatSize(limits.valueBytes)}, not ${bytes.length} bytes`;
  throw new TrilogError("value_too_large", `Cannot set ${quotedKey(key)}: ${reason}`);
}

export function timeToLiveOption(ttlMs: number): number {
  if (integerOption("ttlMs", ttlMs, 1) <= limits.timeToLiveMs) return ttlMs;
  const reason = `a time to live is at most ${formatDuration(limits.timeToLiveMs)}`;
  throw new TrilogError("invalid_argument", `Cannot use option ttlMs: ${reason}`);
}

/** The conditions of a write, as commands store them. */
export interface WriteConditions {
  readonly ifRevision: number | RevisionSet | null;
  readonly fenceKey: Uint8Array | null;
  readonly fenceRevision: number;
}

export function conditionsOf({ ifRevision, ifRevisionIn, fence }: KvWriteOptions): WriteConditions {
  if (fence !== undefined && (typeof fence !== "object" || fence === null)) {
    const reason = "it is not a lock. Pass the lock object that you hold, not its name or token";
    throw new TrilogError("invalid_argument", `Cannot use option fence: ${reason}`);
  }
  requireKnownFields("option fence", fence, { key: true, token: true });
  return {
    ifRevision: ifRevision === undefined
      ? ifRevisionIn ?? null
      : integerOption("ifRevision", ifRevision, 0),
    fenceKey: fence === undefined ? null : keyBytes(fence.key, "the key of the fence"),
    fenceRevision: fence === undefined ? 0 : integerOption("fence.token", fence.token, 1),
  };
}

function valueText(key: Uint8Array, value: Uint8Array): string {
  try {
    return strictDecoder.decode(value);
  } catch (cause) {
    const message = `Cannot read ${quotedKey(key)}: its value is not valid UTF-8. ` +
      "The field value has its bytes";
    throw new TrilogError("malformed", message, { cause });
  }
}

function valueJson<T>(key: Uint8Array, value: Uint8Array, options?: ValueOptions): T {
  const text = valueText(key, value);
  try {
    return readJson(text, options) as T;
  } catch (cause) {
    const message = `Cannot read ${quotedKey(key)}: its value is not JSON`;
    throw new TrilogError("malformed", message, { cause });
  }
}

/** An entry. Its bytes are copies, because a view would keep a whole network buffer in memory. */
export class ReceivedEntry implements KvEntry {
  readonly key: string;
  readonly keyBytes: Uint8Array;
  readonly value: Uint8Array;
  readonly revision: number;
  readonly expiresAtMs: number | null;

  constructor({ key, value, revision, expiresAtMs }: KeyValue) {
    this.key = displayText(key);
    this.keyBytes = new Uint8Array(key);
    this.value = new Uint8Array(value);
    this.revision = revision;
    this.expiresAtMs = expiresAtMs;
  }

  text(): string {
    return valueText(this.keyBytes, this.value);
  }

  json<T = unknown>(options?: ValueOptions): T {
    return valueJson(this.keyBytes, this.value, options);
  }
}

export class ReceivedChange implements KvChange {
  readonly type: KvChange["type"];
  readonly key: string;
  readonly keyBytes: Uint8Array;
  readonly value: Uint8Array | null;
  readonly revision: number;

  constructor({ kind, key, value, revision }: WatchedChange) {
    this.type = kind;
    this.key = displayText(key);
    this.keyBytes = new Uint8Array(key);
    this.value = value && new Uint8Array(value);
    this.revision = revision;
  }

  text(): string {
    return valueText(this.keyBytes, this.value ?? EMPTY_BYTES);
  }

  json<T = unknown>(options?: ValueOptions): T | null {
    return this.value && valueJson(this.keyBytes, this.value, options);
  }
}
