/**
 * This module parses the templates of `trilog consume --format`, which follow the conventions of
 * kcat.
 */

import { concatBytes, displayText, utf8 } from "../../base/encoding/bytes.ts";
import { TrilogError } from "../../base/errors.ts";
import { printableLines } from "../../base/text/visible.ts";
import type { BatchRecord } from "../../protocol/batch/batch_reader.ts";
import { userHeaders } from "../../client/producer/lines.ts";

/** Renders one message as bytes. For a terminal, the control characters in its fields are escaped. */
export type Render = (
  topic: string,
  partition: number,
  record: BatchRecord,
  forTerminal?: boolean,
) => Uint8Array;

const ABSENT_LENGTH = -1;

/** The meaning of each letter after a percent sign. */
const FIELDS: Readonly<Record<string, Render>> = {
  s: (_topic, _partition, { value }) => value ?? new Uint8Array(0),
  S: (_topic, _partition, { value }) => utf8(String(value?.length ?? ABSENT_LENGTH)),
  R: (_topic, _partition, { value }) => bigEndian(value?.length ?? ABSENT_LENGTH),
  k: (_topic, _partition, { key }) => key ?? new Uint8Array(0),
  K: (_topic, _partition, { key }) => utf8(String(key?.length ?? ABSENT_LENGTH)),
  t: (topic) => utf8(topic),
  p: (_topic, partition) => utf8(String(partition)),
  o: (_topic, _partition, { offset }) => utf8(String(offset)),
  T: (_topic, _partition, { timestampMs }) => utf8(String(timestampMs)),
  c: (_topic, _partition, { compression }) => utf8(compression),
  h: (_topic, _partition, { headers }) => headerList(headers),
  "%": () => utf8("%"),
};

const ESCAPES: Readonly<Record<string, string>> = { n: "\n", r: "\r", t: "\t", "\\": "\\" };

/** Matches a percent sign and its letter, an escape sequence, or a run of literal text. */
const PART = /%(.)|\\x([0-9a-fA-F]{2})|\\(.)|[^%\\]+|./gsu;

/** Compiles a template into a render function. Throws `usage` if the template is invalid. */
export function parseTemplate(template: string): Render {
  const parts = Array.from(template.matchAll(PART), ([whole, field, byte, escape]): Render => {
    if (field !== undefined) return escapedForTerminal(fieldOf(field));
    const bytes = byte !== undefined
      ? Uint8Array.of(parseInt(byte, 16))
      : utf8(escape !== undefined ? escaped(escape) : literal(whole));
    return () => bytes;
  });
  return (topic, partition, record, forTerminal) =>
    concatBytes(parts.map((part) => part(topic, partition, record, forTerminal)));
}

function escapedForTerminal(field: Render): Render {
  return (topic, partition, record, forTerminal) => {
    const bytes = field(topic, partition, record);
    return forTerminal ? utf8(printableLines(displayText(bytes))) : bytes;
  };
}

function fieldOf(letter: string): Render {
  if (Object.hasOwn(FIELDS, letter)) return FIELDS[letter];
  const placeholders = Object.keys(FIELDS).map((name) => `%${name}`).join(" ");
  throw invalid(`%${letter} is not a known placeholder; use one of ${placeholders}`);
}

function escaped(letter: string): string {
  if (Object.hasOwn(ESCAPES, letter)) return ESCAPES[letter];
  throw invalid(`\\${letter} is not a known escape; use \\n \\r \\t \\\\ or \\xHH`);
}

/**
 * Validates literal text. A lone percent sign or backslash gets here only at the end of the
 * template.
 */
function literal(text: string): string {
  if (text !== "%" && text !== "\\") return text;
  throw invalid(`it ends in ${text === "%" ? "a percent sign" : "a backslash"}`);
}

function invalid(reason: string): TrilogError {
  return new TrilogError("usage", `Cannot use template: ${reason}`);
}

function bigEndian(value: number): Uint8Array {
  const bytes = new Uint8Array(4);
  new DataView(bytes.buffer).setInt32(0, value);
  return bytes;
}

/** Formats headers as `name=value,name=value`. A null value is printed as `NULL`. */
function headerList(headers: BatchRecord["headers"]): Uint8Array {
  const parts: Uint8Array[] = [];
  for (const { key, value } of userHeaders(headers)) {
    if (parts.length > 0) parts.push(utf8(","));
    parts.push(utf8(`${key}=`), value ?? utf8("NULL"));
  }
  return concatBytes(parts);
}
