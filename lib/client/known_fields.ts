/** A field that has no effect is refused, because it is usually a misspelt or a foreign option. */

import { TrilogError } from "../base/errors.ts";
import { visible } from "../base/text/visible.ts";
import { isClassInstance } from "./values/plain_data.ts";

/** The names of all fields of a type. The compiler refuses a list that misses one. */
export type FieldNames<T> = { readonly [Name in keyof Required<T>]: true };

/**
 * Returns the first field that is set and is not known. An instance of a class, such as a lock that
 * serves as a fence, has other fields by design.
 */
export function unknownFieldOf(given: unknown, known: object): string | null {
  if (typeof given !== "object" || given === null || Array.isArray(given)) return null;
  for (const name in given) {
    if (Object.hasOwn(known, name) || Reflect.get(given, name) === undefined) continue;
    return isClassInstance(given) ? null : name;
  }
  return null;
}

/** Throws `invalid_argument`. `owner` is the option or the call that takes `given`. */
export function requireKnownFields(owner: string, given: unknown, known: object): void {
  const name = unknownFieldOf(given, known);
  if (name === null) return;
  const message = `Cannot use field ${visible(name)} of ${owner}: it is unknown. ` +
    "Correct its name, or remove it";
  throw new TrilogError("invalid_argument", message);
}
