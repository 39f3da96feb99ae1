/**
 * Typed shapes over MessagePack values: what is sent or stored is described once and gives both
 * directions. Decoding is strict (exact lengths, exact types, known words) and ends in a value of
 * the described type or in a `malformed` error that names the field.
 */

import { assert } from "./assert.ts";
import { TrilogError } from "./errors.ts";
import { isValidName } from "./limits.ts";
import type { Packable } from "./msgpack.ts";

/** Gets a field that has a value and is left out, because the reader's level does not have it. */
export type LeftOut = (field: string) => void;

/** A form may have fields that came with a level: see {@link since}. */
export interface Codec<T> {
  /** `level`: that of the reader; by default it knows what the value needs. */
  encode(value: T, level?: number, leftOut?: LeftOut): Packable;
  /**
   * `thing` names the value in the error. Binary values stay views into the decoded bytes. `level`:
   * what came later is refused, as older builds refuse it; by default everything known is taken.
   */
  decode(packed: Packable, thing: string, level?: number): T;
}

/** The type that a codec describes. */
export type Decoded<C> = C extends Codec<infer T> ? T : never;

function malformed(thing: string, state: string): TrilogError {
  return new TrilogError("malformed", `Cannot decode ${thing}: ${state}`);
}

const same = <T>(value: T): T => value;

/** A codec for values that travel as they are, given the test that they must pass. */
function plain<T extends Packable>(
  description: string,
  accepts: (packed: Packable) => packed is T,
): Codec<T> {
  return {
    encode: same,
    decode(packed, thing) {
      if (!accepts(packed)) throw malformed(thing, `not ${description}`);
      return packed;
    },
  };
}

/** A whole number from 0 to 2^53 - 1. */
export const whole: Codec<number> = plain(
  "a whole number",
  (packed): packed is number => Number.isSafeInteger(packed) && (packed as number) >= 0,
);

export const flag: Codec<boolean> = plain(
  "a flag",
  (packed): packed is boolean => typeof packed === "boolean",
);

export const binary: Codec<Uint8Array> = plain(
  "binary",
  (packed): packed is Uint8Array => packed instanceof Uint8Array,
);

/** Text of any kind, such as an error message; its length is bounded by the frame. */
export const text: Codec<string> = plain(
  "text",
  (packed): packed is string => typeof packed === "string",
);

/** The name of a topic, group or node: see `isValidName`. */
export const name: Codec<string> = plain("a valid name", isValidName);

/** Text of printable ASCII without spaces, 1 to 249 characters: identities, addresses, labels. */
export const token: Codec<string> = plain(
  "printable text of 1 to 249 characters",
  (packed): packed is string => typeof packed === "string" && /^[!-~]{1,249}$/.test(packed),
);

/** A label that may be empty: up to 249 printable characters. */
export const label: Codec<string> = plain(
  "printable text of up to 249 characters",
  (packed): packed is string => typeof packed === "string" && /^[!-~]{0,249}$/.test(packed),
);

/** Any value, as it travels. */
export const packed: Codec<Packable> = { encode: same, decode: same };

/** One of a few words. */
export function word<const W extends string>(...words: readonly W[]): Codec<W> {
  return plain(
    `one of ${words.join(", ")}`,
    (packed): packed is W => (words as readonly Packable[]).includes(packed),
  );
}

/** A value or null. */
export function nullable<T>(codec: Codec<T>): Codec<T | null> {
  return {
    encode: (value, level, leftOut) => value === null ? null : codec.encode(value, level, leftOut),
    decode: (packed, thing, level) => packed === null ? null : codec.decode(packed, thing, level),
  };
}

/** Values of one type, in order. */
export function list<T>(codec: Codec<T>): Codec<readonly T[]> {
  return {
    encode: (values, level, leftOut) => values.map((value) => codec.encode(value, level, leftOut)),
    decode(packed, thing, level) {
      if (!Array.isArray(packed)) throw malformed(thing, "not a list");
      return packed.map((item: Packable) => codec.decode(item, thing, level));
    },
  };
}

/**
 * A record that has grown: a value of the older form, with `fields` fields, decodes as if `added`
 * followed it.
 */
export function grown<T>(
  codec: Codec<T>,
  { fields, added }: { readonly fields: number; readonly added: readonly Packable[] },
): Codec<T> {
  return {
    encode: (value, ...reader) => codec.encode(value, ...reader),
    decode(packed, thing, level) {
      const older = Array.isArray(packed) && packed.length === fields;
      return codec.decode(older ? [...packed, ...added] : packed, thing, level);
    },
  };
}

/** A codec for each field of an object. */
export type Fields<T> = { readonly [Field in keyof T]-?: Codec<T[Field]> };

/** A field that came with a level. */
interface LaterField<T> extends Codec<T> {
  readonly since: number;
  readonly absent: T;
}

/**
 * A field of a {@link record} that came with a level, behind all older fields. Before that level it
 * does not exist: every build refuses it alike. A record whose later fields are all `absent` is
 * stored and sent in its older form.
 */
export function since<T>(
  level: number,
  codec: Codec<T>,
  absent: T & (string | number | boolean | null),
): Codec<T> {
  const later: LaterField<T> = { ...codec, since: level, absent };
  return later;
}

/** An object, as an array of its fields in the order in which they are given here. */
export function record<T extends object>(fields: Fields<T>): Codec<Readonly<T>> {
  const names = Object.keys(fields) as (keyof T & string)[];
  const codecs = names.map((field) => fields[field] as Codec<unknown>);
  // Taken out once: codecs have many shapes, which makes each look into one slow.
  const encoders = codecs.map(({ encode }) => encode === same ? null : encode);
  const decoders = codecs.map(({ decode }) => decode);
  const laters = codecs.filter((codec) => "since" in codec) as LaterField<unknown>[];
  const fixed = codecs.length - laters.length;
  assert(laters.length === 0 || codecs[fixed] === laters[0], "later fields come last");
  /** How many fields a record has at most at a level. */
  const most = (level: number) => fixed + laters.filter(({ since }) => since <= level).length;
  const isAbsent = (value: T, at: number) =>
    value[names[at]] === undefined || value[names[at]] === laters[at - fixed].absent;
  return {
    encode(value, level = Infinity, leftOut) {
      let count = laters.length === 0 ? fixed : most(level);
      for (let at = count; leftOut !== undefined && at < codecs.length; at += 1) {
        if (!isAbsent(value, at)) leftOut(names[at]);
      }
      while (count > fixed && isAbsent(value, count - 1)) count -= 1;
      const packed = new Array<Packable>(count);
      for (let at = 0; at < count; at += 1) {
        const field = value[names[at]];
        const encode = encoders[at];
        packed[at] = encode === null ? field as Packable : encode(field, level, leftOut);
      }
      return packed;
    },
    decode(packed, thing, level = Infinity) {
      if (!Array.isArray(packed)) throw malformed(thing, "not a list of fields");
      const known = laters.length === 0 ? fixed : most(level);
      if (packed.length < fixed || packed.length > known) {
        throw malformed(thing, `${packed.length} fields instead of ${known}`);
      }
      const value: Record<string, unknown> = {};
      for (let at = 0; at < names.length; at += 1) {
        value[names[at]] = at < packed.length
          ? decoders[at](packed[at], names[at], level)
          : laters[at - fixed].absent;
      }
      return value as T;
    },
  };
}

/** A record, which may be a `grown` one, with more fields before its own. */
export function preceded<First extends object, Rest extends object>(
  fields: Fields<First>,
  rest: Codec<Rest>,
): Codec<Readonly<First> & Rest> {
  const first = record(fields);
  const count = Object.keys(fields).length;
  return {
    encode: (value, ...reader) =>
      [first, rest].flatMap((codec) => codec.encode(value as never, ...reader)),
    decode(packed, thing, level) {
      if (!Array.isArray(packed)) throw malformed(thing, "not a list of fields");
      const own = first.decode(packed.slice(0, count), thing, level);
      return { ...own, ...rest.decode(packed.slice(count), thing, level) };
    },
  };
}
