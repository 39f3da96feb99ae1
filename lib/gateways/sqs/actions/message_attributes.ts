/** This module validates, selects and digests the attributes of messages. */

import { createHash } from "node:crypto";
import { utf8, viewOf } from "../../../base/encoding/bytes.ts";
import type { AttributeValue } from "../action.ts";
import { isValidText, parameterError, quoted } from "./parameters.ts";

export interface Attribute {
  readonly name: string;
  readonly type: string;
  readonly value: Uint8Array;
}

type GivenAttributes = Readonly<Record<string, AttributeValue>>;

export const TRACE_ATTRIBUTE = "AWSTraceHeader";
export const MAX_ATTRIBUTES = 10;
const MAX_NAME_CHARACTERS = 256;
const NAME = /^[\p{L}\p{N}_-]+(\.[\p{L}\p{N}_-]+)*$/u;
const RESERVED_NAME = /^(aws|amazon)\./i;
const TYPE = /^(String|Number|Binary)(\..+)?$/;
const NUMBER = /^[+-]?(\d+(\.\d*)?|\.\d+)(e[+-]?\d+)?$/i;

export function isValidAttributeName(name: string): boolean {
  return name.length <= MAX_NAME_CHARACTERS && NAME.test(name) && !RESERVED_NAME.test(name);
}

export function isValidType(type: unknown): type is string {
  return typeof type === "string" && type.length <= MAX_NAME_CHARACTERS && TYPE.test(type) &&
    isValidText(type);
}

export function isBinary(type: string): boolean {
  return type.startsWith("Binary");
}

export function md5Of(bytes: Uint8Array): string {
  return createHash("md5").update(bytes).digest("hex");
}

export function checkedAttributes(given: GivenAttributes = {}): Attribute[] {
  const entries = Object.entries(given);
  if (entries.length > MAX_ATTRIBUTES) {
    throw parameterError(
      `Number of message attributes [${entries.length}] exceeds the allowed maximum [${MAX_ATTRIBUTES}].`,
    );
  }
  return entries.map(([name, value]) => {
    if (isValidAttributeName(name)) return checkedAttribute("user", name, value);
    throw parameterError(
      `Message (user) attribute name '${quoted(name)}' is invalid. A name has 1 to 256 letters, ` +
        "digits, hyphens, underscores or single inner periods, and must not start with 'AWS.' or " +
        "'Amazon.'.",
    );
  });
}

export function checkedSystemAttributes(given: GivenAttributes = {}): Attribute[] {
  return Object.entries(given).map(([name, value]) => {
    if (name !== TRACE_ATTRIBUTE) {
      throw parameterError(`Message system attribute name '${quoted(name)}' is invalid.`);
    }
    if (value.DataType === "String") return checkedAttribute("system", name, value);
    throw parameterError(`Message system attribute '${name}' must be of type 'String'.`);
  });
}

function checkedAttribute(kind: string, name: string, given: AttributeValue): Attribute {
  const { DataType: type, StringValue = "", BinaryValue = "" } = given;
  const subject = `(${kind}) attribute '${name}'`;
  if (!isValidType(type)) {
    throw parameterError(
      `The type of message ${subject} is invalid. You must use only the following supported type ` +
        "prefixes: Binary, Number, String.",
    );
  }
  if (given.StringListValues?.length || given.BinaryListValues?.length) {
    throw parameterError("Message attribute list values are not supported.");
  }
  const value = isBinary(type) ? Uint8Array.fromBase64(BinaryValue) : utf8(StringValue);
  if (value.length === 0) {
    const baseType = type.split(".")[0];
    throw parameterError(
      `Message ${subject} must contain a non-empty value of type '${baseType}'.`,
    );
  }
  if (StringValue !== "" && BinaryValue !== "") {
    throw parameterError(`Message ${subject} has multiple values.`);
  }
  if (!isValidText(StringValue)) {
    throw parameterError(`Message ${subject} contains invalid characters.`);
  }
  if (type.startsWith("Number") && !NUMBER.test(StringValue)) {
    throw parameterError(`Can't cast the value of message ${subject} to a number.`);
  }
  return { name, type, value };
}

/** Returns the number of bytes with which attributes count towards the size of their message. */
export function sizeOf(attributes: readonly Attribute[]): number {
  return attributes.reduce(
    (sum, { name, type, value }) => sum + utf8(name + type).length + value.length,
    0,
  );
}

/** Returns the digest that SDKs verify, or undefined if there are no attributes. */
export function digestOf(attributes: readonly Attribute[]): string | undefined {
  if (attributes.length === 0) return undefined;
  const bytes = new Uint8Array(sizeOf(attributes) + 13 * attributes.length);
  const view = viewOf(bytes);
  let at = 0;
  const write = (part: Uint8Array) => {
    view.setUint32(at, part.length);
    bytes.set(part, at + 4);
    at += 4 + part.length;
  };
  for (const { name, type, value } of attributes.toSorted((a, b) => a.name < b.name ? -1 : 1)) {
    write(utf8(name));
    write(utf8(type));
    bytes[at++] = isBinary(type) ? 2 : 1;
    write(value);
  }
  return md5Of(bytes);
}

/** Returns the test for the attribute names that a receive request asks for. */
export function nameFilterOf(patterns: readonly string[]): (name: string) => boolean {
  if (patterns.includes("All") || patterns.includes("*")) return () => true;
  const names = new Set(patterns);
  const prefixes = [...names].filter((name) => name.endsWith(".*")).map((it) => it.slice(0, -2));
  return (name) => names.has(name) || prefixes.some((prefix) => name.startsWith(prefix));
}
