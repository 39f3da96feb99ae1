/** This module converts an application's values to and from JSON, and reports what would change. */

import { TrilogError } from "../../base/errors.ts";
import { printable } from "../../base/text/visible.ts";
import { flagOption } from "../options.ts";
import { mayWarnAbout, warnOnce } from "../warnings.ts";
import { hasRoundedInteger, parseWithBigInts, stringifyWithBigInts } from "./exact_integers.ts";
import { findJsonLoss } from "./json_losses.ts";
import type { ValueOptions } from "./value_options.ts";

export const VALUE_OPTION_NAMES = ["exactIntegers", "strictValues"] as const;

const ROUNDING_WARNING =
  "An integer beyond 2^53 - 1 was rounded when it was read from JSON. Set the option " +
  "exactIntegers to read it as a bigint, or send it as a string. This is reported only once";

/** Returns only the options about values. Throws `invalid_argument`. */
export function valueOptionsOf(options: ValueOptions): ValueOptions {
  const { exactIntegers = false, strictValues = false } = options;
  return {
    exactIntegers: flagOption("exactIntegers", exactIntegers),
    strictValues: flagOption("strictValues", strictValues),
  };
}

/** Parses a text. Throws a `SyntaxError` if it is not JSON. */
export function readJson(text: string, { exactIntegers }: ValueOptions = {}): unknown {
  if (exactIntegers) return parseWithBigInts(text);
  const value = JSON.parse(text);
  if (mayWarnAbout(ROUNDING_WARNING) && hasRoundedInteger(text)) warnOnce(ROUNDING_WARNING);
  return value;
}

/** Serializes a value. `owner` names it in errors and warnings. Throws `invalid_argument`. */
export function writeJson(value: unknown, owner: string, options: ValueOptions = {}): string {
  let json: string | undefined;
  try {
    json = options.exactIntegers ? stringifyWithBigInts(value) : JSON.stringify(value);
  } catch (thrown) {
    const advice = options.exactIntegers
      ? "Remove cycles, and integers beyond 1.8e308"
      : "Remove cycles and BigInt values. A queue with the option exactIntegers accepts a BigInt";
    throw cannotEncode(owner, `it cannot be written as JSON. ${advice}`, thrown);
  }
  if (json === undefined) {
    throw cannotEncode(owner, `it is ${typeof value}, which JSON cannot represent`);
  }
  const loss = findJsonLoss(value, json);
  if (loss === null) return json;
  const reason = `${printable(`value${loss.path}`)} is ${loss.description}. Convert it first`;
  if (options.strictValues) throw cannotEncode(owner, reason);
  // The names of steps and the keys of objects may differ in each job.
  const subject = `${owner.replace(/ ".*/s, "")} ${loss.description}`;
  warnOnce(subject, `The value of ${owner} will not arrive as it was sent: ${reason}`);
  return json;
}

export function cannotEncode(owner: string, reason: string, cause?: unknown): TrilogError {
  const message = `Cannot encode the value of ${owner}: ${reason}`;
  return new TrilogError("invalid_argument", message, { cause });
}
