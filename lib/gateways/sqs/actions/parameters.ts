/** This module holds the checks and the error texts that several actions share. */

import { limits } from "../../../base/limits.ts";
import { utf8 } from "../../../base/encoding/bytes.ts";
import { exceedsJsonLimits } from "../../../base/encoding/json.ts";
import { MAX_JSON_DEPTH } from "../../http/schema/schema.ts";
import { SqsError } from "../errors.ts";

/** SQS allows only the characters of XML 1.0. */
const INVALID_CHARACTER = /[^\t\n\r\x20-\ud7ff\ue000-\ufffd\u{10000}-\u{10ffff}]/u;
const TOKEN = /^[!-~]{1,128}$/;
const MAX_QUOTED_CHARACTERS = 1_024;

export function isValidText(text: string): boolean {
  return !INVALID_CHARACTER.test(text);
}

/** Returns whether a text can be a group id, a deduplication id or an attempt id. */
export function isValidToken(text: string): boolean {
  return TOKEN.test(text);
}

/** Shortens a caller's text for an error message. */
export function quoted(value: string | number): string {
  return String(value).slice(0, MAX_QUOTED_CHARACTERS);
}

export function parameterError(message: string): SqsError {
  return new SqsError("InvalidParameterValue", message);
}

export function valueError(name: string, value: string | number, reason: string): SqsError {
  return parameterError(
    `Value ${quoted(value)} for parameter ${name} is invalid. Reason: ${reason}.`,
  );
}

export function checkRange(
  name: string,
  value: number | undefined,
  min: number,
  max: number,
  reason = `Must be between ${min} and ${max}, if provided`,
): void {
  if (value !== undefined && (value < min || value > max)) throw valueError(name, value, reason);
}

export function checkToken(name: string, value: string | undefined): void {
  if (value === undefined || isValidToken(value)) return;
  const rule = "can only include alphanumeric and punctuation characters. 1 to 128 in length";
  throw valueError(name, value, `${name} ${rule}`);
}

/**
 * Returns the members of a JSON object, or null if the text is anything else, has too many values or
 * is nested too deeply.
 */
export function jsonObjectOf(text: string): Readonly<Record<string, unknown>> | null {
  if (exceedsJsonLimits(utf8(text), limits.httpJsonValues, MAX_JSON_DEPTH)) return null;
  try {
    const value = JSON.parse(text);
    return typeof value === "object" && !Array.isArray(value) ? value : null;
  } catch {
    return null;
  }
}

/** Returns the bytes of a token that a caller passes back, or null if it is not in base64. */
export function bytesOfToken(token: string, alphabet: "base64" | "base64url"): Uint8Array | null {
  try {
    return Uint8Array.fromBase64(token, { alphabet });
  } catch {
    return null;
  }
}
