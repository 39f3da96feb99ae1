/** An application's value is converted to and from JSON unchanged, or is refused. */

import { TrilogError } from "../../base/errors.ts";
import { printable } from "../../base/text/visible.ts";
import { flagOption } from "../options.ts";
import { parseWithBigInts, stringifyWithBigInts } from "./exact_integers.ts";
import { findJsonLoss } from "./json_losses.ts";
import { isPlainData } from "./plain_data.ts";
import type { ValueOptions } from "./value_options.ts";

export const VALUE_OPTION_NAMES = ["exactIntegers", "strictValues"] as const;

export interface WriteOptions extends ValueOptions {
  /** Whether a handler or a step has returned the value, which may then hold a `Response` of `fetch`. */
  readonly isReturned?: boolean;
}

/** Returns only the options about values. Throws `invalid_argument`. */
export function valueOptionsOf(options: ValueOptions): ValueOptions {
  const { exactIntegers = true, strictValues = true } = options;
  return {
    exactIntegers: flagOption("exactIntegers", exactIntegers),
    strictValues: flagOption("strictValues", strictValues),
  };
}

/** Parses a text. Throws a `SyntaxError` if it is not JSON. */
export function readJson(text: string, options?: ValueOptions): unknown {
  return options?.exactIntegers === false ? JSON.parse(text) : parseWithBigInts(text);
}

/** Serializes a value. `owner` names it in errors. Throws `invalid_argument`. */
export function writeJson(value: unknown, owner: string, options: WriteOptions = {}): string {
  const { exactIntegers = true, strictValues = true, isReturned = false } = options;
  let json: string | undefined;
  try {
    if (value !== undefined && isPlainData(value)) return JSON.stringify(value);
    json = exactIntegers ? stringifyWithBigInts(value) : JSON.stringify(value);
  } catch (thrown) {
    const advice = exactIntegers
      ? "Remove cycles, and integers beyond 1.8e308"
      : "Remove cycles, and BigInt values or the option exactIntegers";
    throw cannotEncode(owner, `it cannot be written as JSON. ${advice}`, thrown);
  }
  if (json === undefined) {
    throw cannotEncode(owner, `it is ${typeof value}, which JSON cannot represent`);
  }
  const loss = strictValues ? findJsonLoss(value, isReturned) : null;
  if (loss === null) return json;
  const part = printable(`value${loss.path}`);
  throw cannotEncode(owner, `${part} is ${loss.description}. Convert it first`);
}

export function cannotEncode(owner: string, reason: string, cause?: unknown): TrilogError {
  const message = `Cannot encode the value of ${owner}: ${reason}`;
  return new TrilogError("invalid_argument", message, { cause });
}
