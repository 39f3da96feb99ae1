/** PURE. This module checks the input of an action against its shape. It ignores unknown members. */

import { missingParameterError, SqsError } from "./errors.ts";
import type { Dictionary, Shape, Structure } from "./shapes.ts";

type Fields = Readonly<Record<string, unknown>>;

const INTEGER = /^[+-]?\d{1,15}$/;

/** Returns the checked form of a value. `name` is the parameter that errors name. */
export function checked(shape: Shape, value: unknown, name: string): unknown {
  switch (shape.kind) {
    case "string":
      if (typeof value === "string") return value;
      throw wrongTypeError(name, "a string");
    case "binary":
      if (typeof value === "string" && isBase64(value)) return value;
      throw wrongTypeError(name, "a string in base64");
    case "integer":
      if (Number.isSafeInteger(value)) return value;
      // The Query dialect has only strings, and PHP's SDK does not convert numeric strings.
      if (typeof value === "string" && INTEGER.test(value)) return Number(value);
      throw wrongTypeError(name, "an integer");
    case "boolean":
      if (typeof value === "boolean") return value;
      throw wrongTypeError(name, "true or false");
    case "list":
      if (Array.isArray(value)) return value.map((item) => checked(shape.item, item, name));
      throw wrongTypeError(name, "a list");
    case "map":
      return checkedMap(shape, fieldsOf(value, name), name);
    case "structure":
      return checkedStructure(shape, fieldsOf(value, name));
  }
}

function checkedMap(shape: Dictionary, given: Fields, name: string): Fields {
  const result: Record<string, unknown> = Object.create(null);
  for (const key of Object.keys(given)) result[key] = checked(shape.value, given[key], name);
  return result;
}

function checkedStructure({ members, required }: Structure, given: Fields): Fields {
  const result: Record<string, unknown> = {};
  for (const [name, shape] of members) {
    const value = given[name];
    if (value !== undefined && value !== null) result[name] = checked(shape, value, name);
    else if (required[name] === undefined) continue;
    else if (shape.kind === "list") result[name] = [];
    else if (shape.kind === "map") result[name] = Object.create(null);
    else throw missingParameterError(name);
  }
  return result;
}

function fieldsOf(value: unknown, name: string): Fields {
  if (typeof value === "object" && value !== null && !Array.isArray(value)) return value as Fields;
  throw wrongTypeError(name, "an object");
}

function isBase64(text: string): boolean {
  try {
    Uint8Array.fromBase64(text);
    return true;
  } catch {
    return false;
  }
}

function wrongTypeError(name: string, expected: string): SqsError {
  const message = `Value for parameter ${name} is invalid. Reason: Must be ${expected}.`;
  return new SqsError("InvalidParameterValue", message);
}
