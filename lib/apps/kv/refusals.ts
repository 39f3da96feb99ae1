/**
 * This module validates key-value commands, both in the terminal and in the state machine, and
 * explains refusals.
 */

import { type ErrorCode, TrilogError } from "../../base/errors.ts";
import { limits } from "../../base/limits.ts";
import type { Packable } from "../../base/encoding/msgpack.ts";
import { formatDuration, formatSize, parseDuration } from "../../base/text/units.ts";
import { type ParsedArgs, usageError } from "../replicated_app/command.ts";
import { responseForms } from "../../protocol/store_format.ts";
import { bytesFrom, keyText } from "./texts.ts";

export const { refused } = responseForms;

export function refuse(code: ErrorCode): Packable {
  return refused.encode({ code });
}

/**
 * Returns the refusal for a write that is invalid regardless of the store's state, or null if it is
 * valid. `valueBytes` is the total size of its values.
 */
export function validationRefusal(
  key: Uint8Array,
  valueBytes: number,
  ttlMs: number | null,
): Packable | null {
  if (key.length === 0) return refuse("invalid_key");
  if (key.length > limits.keyBytes) return refuse("key_too_large");
  if (valueBytes > limits.valueBytes) return refuse("value_too_large");
  return ttlMs === null || isTimeToLive(ttlMs) ? null : refuse("invalid_argument");
}

function isTimeToLive(ms: number): boolean {
  return ms > 0 && ms <= limits.timeToLiveMs;
}

/** Returns the key that the user typed. Throws `invalid_key` or `key_too_large`. */
export function keyFrom(typed: string, base64: boolean): Uint8Array {
  const key = bytesFrom(typed, base64);
  if (key.length === 0) throw new TrilogError("invalid_key", "Cannot use key: it is empty");
  if (key.length <= limits.keyBytes) return key;
  throw new TrilogError(
    "key_too_large",
    `Cannot use key ${keyText(key)}: a key has at most ${formatSize(limits.keyBytes)}, ` +
      `not ${key.length} bytes`,
  );
}

/**
 * Throws `value_too_large` if `sizeBytes` exceeds the limit. `description` is the part of the error
 * message before the limit, such as "a value can have".
 */
export function checkSize(
  op: string,
  key: Uint8Array,
  description: string,
  sizeBytes: number,
): void {
  if (sizeBytes <= limits.valueBytes) return;
  throw new TrilogError(
    "value_too_large",
    `Cannot ${op} ${keyText(key)}: ${description} at most ${formatSize(limits.valueBytes)}, ` +
      `not ${sizeBytes} bytes`,
  );
}

/** Returns the value of `--ttl` in milliseconds, or null if the flag is absent. */
export function timeToLive(op: string, { flags }: ParsedArgs): number | null {
  const text = flags.get("--ttl");
  if (text === undefined) return null;
  const ttlMs = parseDuration(text);
  if (ttlMs !== null && isTimeToLive(ttlMs)) return ttlMs;
  const maxTtl = formatDuration(limits.timeToLiveMs);
  throw usageError(op, `--ttl needs a duration such as 10s, at most ${maxTtl}`);
}

const REASONS: Partial<Record<ErrorCode, string>> = {
  no_such_key: "there is no such key",
  key_exists: "the key already exists",
  value_differs: "the key has a different value",
  invalid_argument: "the request id was already used for another command",
  changes_forgotten:
    "the changes since that revision are no longer kept; list the keys and watch again",
  storage_full: "the store is full; delete keys or write smaller values",
  unsupported_version:
    "the node does not know that command; it runs another version or is not a key-value " + "node",
};

/** Returns the reason for a refusal, worded to follow a prefix such as `Cannot get "color":`. */
export function reasonOf({ code }: { readonly code: ErrorCode }): string {
  return REASONS[code] ?? `the store refused the request (${code})`;
}
