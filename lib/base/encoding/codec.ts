/**
 * This module provides typed codecs for MessagePack values. The format of a message or stored value
 * is described once, and the description both encodes and decodes it. Decoding is strict about
 * lengths, types and enumerated values. It either returns a value of the described type or throws a
 * `malformed` error that names the field.
 */

import { assert } from "../assert.ts";
import { TrilogError } from "../errors.ts";
import { isValidName } from "../limits.ts";
import type { Packable } from "./msgpack.ts";

/**
 * A callback for each field that has a value but is omitted, because the reader's feature level
 * does not support it. `since` is the level that the field needs. See also {@link abilitySince}.
 */
export type OnOmitted = (field: string, since: number, isAbility?: boolean) => void;

/** Encodes and decodes one type. Some fields may require a feature level; see {@link since}. */
export interface Codec<T> {
  /** `level` is the reader's feature level. By default, all fields are assumed to be supported. */
  encode(value: T, level?: number, onOmitted?: OnOmitted): Packable;
  /**
   * Decodes a value. `valueName` is the name of the value in error messages. Binary values are returned
   * as views of the input. Fields that were added after the feature level `level` are refused, just
   * as older builds refuse them. By default, all fields that this build supports are accepted.
   */
  decode(packed: Packable, valueName: string, level?: number): T;
}

/** The type that a codec describes. */
export type Decoded<C> = C extends Codec<infer T> ? T : never;

function malformed(valueName: string, reason: string): TrilogError {
  return new TrilogError("malformed", `Cannot decode ${valueName}: ${reason}`);
}

const identity = <T>(value: T): T => value;

/** Returns a codec for values that need no conversion and must satisfy `accepts`. */
function plain<T extends Packable>(
  description: string,
  accepts: (packed: Packable) => packed is T,
): Codec<T> {
  return {
    encode: identity,
    decode(packed, valueName) {
      if (!accepts(packed)) throw malformed(valueName, `not ${description}`);
      return packed;
    },
  };
}

/** A codec for a whole number, which is an integer from 0 to 2^53 - 1. */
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

/** Arbitrary text, such as an error message. Its length is limited only by the frame size. */
export const text: Codec<string> = plain(
  "text",
  (packed): packed is string => typeof packed === "string",
);

/** The name of a topic, group or node: see `isValidName`. */
export const name: Codec<string> = plain("a valid name", isValidName);

/**
 * Printable ASCII without spaces, 1 to 249 characters long. It is used for identities, addresses
 * and labels.
 */
export const token: Codec<string> = plain(
  "printable text of 1 to 249 characters",
  (packed): packed is string => typeof packed === "string" && /^[!-~]{1,249}$/.test(packed),
);

/** A label that may be empty: up to 249 printable characters. */
export const label: Codec<string> = plain(
  "printable text of up to 249 characters",
  (packed): packed is string => typeof packed === "string" && /^[!-~]{0,249}$/.test(packed),
);

/** Any MessagePack value, without conversion. */
export const packed: Codec<Packable> = { encode: identity, decode: identity };

/** Returns a codec for one of a fixed set of strings. */
export function word<const W extends string>(...words: readonly W[]): Codec<W> {
  return plain(
    `one of ${words.join(", ")}`,
    (packed): packed is W => (words as readonly Packable[]).includes(packed),
  );
}

/** Returns a codec for a value that may be null. */
export function nullable<T>(codec: Codec<T>): Codec<T | null> {
  return {
    encode: (value, level, onOmitted) =>
      value === null ? null : codec.encode(value, level, onOmitted),
    decode: (packed, valueName, level) =>
      packed === null ? null : codec.decode(packed, valueName, level),
  };
}

/** Returns a codec for a list of values of one type. */
export function list<T>(codec: Codec<T>): Codec<readonly T[]> {
  return {
    encode(values, level, onOmitted) {
      const items = new Array<Packable>(values.length);
      for (let at = 0; at < values.length; at += 1) {
        items[at] = codec.encode(values[at], level, onOmitted);
      }
      return items;
    },
    decode(packed, valueName, level) {
      if (!Array.isArray(packed)) throw malformed(valueName, "not a list");
      const values = new Array<T>(packed.length);
      for (let at = 0; at < packed.length; at += 1) {
        values[at] = codec.decode(packed[at], valueName, level);
      }
      return values;
    },
  };
}

/**
 * Returns a codec for a record that was extended. A value in the older format, which has `fields`
 * fields, is decoded as if the values in `added` followed it.
 */
export function extended<T>(
  codec: Codec<T>,
  { fields, added }: { readonly fields: number; readonly added: readonly Packable[] },
): Codec<T> {
  return {
    encode: (value, ...reader) => codec.encode(value, ...reader),
    decode(packed, valueName, level) {
      const older = Array.isArray(packed) && packed.length === fields;
      return codec.decode(older ? [...packed, ...added] : packed, valueName, level);
    },
  };
}

/** A codec for each field of an object. */
export type Fields<T> = { readonly [Field in keyof T]-?: Codec<T[Field]> };

/** A field that was added at a feature level. */
interface VersionedField<T> extends Codec<T> {
  readonly since: number;
  readonly absent: T;
  readonly isAbility?: true;
}

/**
 * Declares a field of a {@link record} that was added at a feature level. It must follow all older
 * fields. Below that feature level, every build refuses the field in the same way. `absent` is the
 * value that the field has if it was not encoded. If all added fields of a record have their
 * `absent` value, the record is stored and sent in its older format.
 */
export function since<T>(
  level: number,
  codec: Codec<T>,
  absent: T & (string | number | boolean | null),
): Codec<T> {
  const versioned: VersionedField<T> = { ...codec, since: level, absent };
  return versioned;
}

/**
 * Declares a flag by which a caller says what it can do. An older server does not ask, so the flag is
 * left out for it, where any other field would make the request fail.
 */
export function abilitySince(level: number): Codec<boolean> {
  const ability: VersionedField<boolean> = {
    ...flag,
    since: level,
    absent: false,
    isAbility: true,
  };
  return ability;
}

/**
 * Converts between an object and the list of its fields. A {@link record} that is sent for every job
 * supplies functions that name each field, because V8 is slow to access a field by a computed name.
 */
export interface RecordLayout<T> {
  /** Returns a new list. */
  readonly toList: (value: T) => unknown[];
  /** Must neither keep nor change the list. Destructuring it would allocate for each field. */
  readonly fromList: (values: readonly never[]) => T;
}

function layoutOf<T>(names: readonly (keyof T & string)[]): RecordLayout<T> {
  return {
    toList(value) {
      const values = new Array<unknown>(names.length);
      for (let at = 0; at < names.length; at += 1) values[at] = value[names[at]];
      return values;
    },
    fromList(values) {
      const value = {} as T;
      for (let at = 0; at < names.length; at += 1) value[names[at]] = values[at];
      return value;
    },
  };
}

function assertMatches<T>({ toList, fromList }: RecordLayout<T>, names: readonly string[]): void {
  const probe = fromList(names as never[]);
  const lists = [Object.keys(probe as object), Object.values(probe as object), toList(probe)];
  const expected = names.join();
  assert(lists.every((list) => list.join() === expected), "a layout must list all fields in order");
}

/** Returns a codec that encodes an object as an array of its fields, in the order given here. */
export function record<T extends object>(
  fields: Fields<T>,
  layout?: RecordLayout<NoInfer<T>>,
): Codec<Readonly<T>> {
  const names = Object.keys(fields) as (keyof T & string)[];
  if (layout !== undefined) assertMatches(layout, names);
  const { toList, fromList } = layout ?? layoutOf<T>(names);
  const codecs = names.map((field) => fields[field] as Codec<unknown>);
  // The functions are looked up once, because codec objects have many shapes, which makes property
  // access slow in V8.
  const encoders = codecs.map(({ encode }) => encode === identity ? null : encode);
  const decoders = codecs.map(({ decode }) => decode);
  const versionedFields = codecs.filter((codec) => "since" in codec) as VersionedField<unknown>[];
  const requiredFieldCount = codecs.length - versionedFields.length;
  assert(
    versionedFields.length === 0 || codecs[requiredFieldCount] === versionedFields[0],
    "fields added at a feature level must follow all other fields",
  );
  const levels = versionedFields.map(({ since }) => since);
  const absentValues = versionedFields.map(({ absent }) => absent);
  const maxFieldsAt = (level: number) => {
    let count = requiredFieldCount;
    for (let at = 0; at < levels.length; at += 1) if (levels[at] <= level) count += 1;
    return count;
  };
  const isAbsent = (values: readonly unknown[], at: number) =>
    values[at] === undefined || values[at] === absentValues[at - requiredFieldCount];
  return {
    encode(value, level = Infinity, onOmitted) {
      const values = toList(value);
      let count = maxFieldsAt(level);
      for (let at = count; onOmitted !== undefined && at < codecs.length; at += 1) {
        const { since, isAbility = false } = versionedFields[at - requiredFieldCount];
        if (!isAbsent(values, at)) onOmitted(names[at], since, isAbility);
      }
      while (count > requiredFieldCount && isAbsent(values, count - 1)) count -= 1;
      while (values.length > count) values.pop();
      for (let at = 0; at < count; at += 1) {
        const encode = encoders[at];
        if (encode !== null) values[at] = encode(values[at], level, onOmitted);
      }
      return values as Packable[];
    },
    decode(packed, valueName, level = Infinity) {
      if (!Array.isArray(packed)) throw malformed(valueName, "not a list of fields");
      const maxFields = maxFieldsAt(level);
      if (packed.length < requiredFieldCount || packed.length > maxFields) {
        throw malformed(valueName, `${packed.length} fields instead of ${maxFields}`);
      }
      // Most fields decode to themselves, so the list is copied only when one does not.
      let values: unknown[] = packed.length === names.length ? packed : new Array(names.length);
      for (let at = 0; at < names.length; at += 1) {
        const value = at < packed.length
          ? decoders[at](packed[at], names[at], level)
          : absentValues[at - requiredFieldCount];
        if (values === packed && value !== packed[at]) values = packed.slice();
        if (values !== packed) values[at] = value;
      }
      return fromList(values as never[]);
    },
  };
}

/**
 * Returns a codec that puts `fields` before the fields of the record `suffixCodec`, which may be an
 * {@link extended} record.
 */
export function prefixed<First extends object, Suffix extends object>(
  fields: Fields<First>,
  suffixCodec: Codec<Suffix>,
): Codec<Readonly<First> & Suffix> {
  const first = record(fields);
  const count = Object.keys(fields).length;
  return {
    encode: (value, ...reader) =>
      [first, suffixCodec].flatMap((codec) => codec.encode(value as never, ...reader)),
    decode(packed, valueName, level) {
      if (!Array.isArray(packed)) throw malformed(valueName, "not a list of fields");
      const prefix = first.decode(packed.slice(0, count), valueName, level);
      return { ...prefix, ...suffixCodec.decode(packed.slice(count), valueName, level) };
    },
  };
}
