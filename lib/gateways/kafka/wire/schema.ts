/**
 * PURE. This module represents the types of the Kafka protocol as values. Both the codec and the
 * TypeScript type of a message are derived from them, so each message is declared only once, in
 * `messages/`. A field can be limited to some versions. In the other versions it is not written,
 * and reads as its default.
 *
 * "Flexible" versions (KIP-482) encode lengths as varints and end each struct with a section of
 * tagged fields. Tagged fields are optional, and those that a message does not declare are
 * skipped.
 */

import { utf8 } from "../../../base/encoding/bytes.ts";
import { FRAME_LENGTH_BYTES, malformedMessage, type WireReader, WireWriter } from "./wire.ts";

/** The wire format of one version of a message. */
export interface Format {
  readonly version: number;
  readonly flexible: boolean;
}

/**
 * A type of the protocol. `Read` is the type of a decoded value, and `Input` is the type of a value
 * to encode.
 */
export interface Type<Read, Input = Read> {
  /** The name of the type in Kafka's own schemas. */
  readonly name: string;
  /** The minimum encoded size of a value in any version. */
  readonly minBytes: number;
  read(reader: WireReader, format: Format): Read;
  write(writer: WireWriter, value: Input, format: Format): void;
  /** The versions that have this field. The property is absent if all versions have the field. */
  readonly versions?: Versions;
  /** The tag of a tagged field. */
  readonly tag?: number;
  /** The value of the field in a version that lacks it. */
  readonly fallback?: Read;
  /** The first version in which the value may be null. It is absent if the value is never null. */
  readonly nullableFrom?: number;
  /** The fields of a struct, or of the elements of an array of structs. */
  readonly fields?: Fields;
}

export interface Versions {
  readonly from: number;
  readonly to: number;
}

export type Fields = Readonly<Record<string, Type<unknown, never>>>;

/** The type of a decoded value. */
export type ReadOf<T> = T extends Type<infer Read, never> ? Read : never;
/** The type of a value to encode. */
export type InputOf<T> = T extends
  { write(writer: WireWriter, value: infer Given, format: Format): void } ? Given
  : never;

type TaggedNames<F extends Fields> = {
  [Name in keyof F]: F[Name] extends { readonly tag: number } ? Name : never;
}[keyof F];
type StructRead<F extends Fields> =
  & { readonly [Name in Exclude<keyof F, TaggedNames<F>>]: ReadOf<F[Name]> }
  & { readonly [Name in TaggedNames<F>]?: ReadOf<F[Name]> };
type OptionalNames<F extends Fields> = {
  [Name in keyof F]: undefined extends InputOf<F[Name]> ? Name : never;
}[keyof F];
type StructInput<F extends Fields> =
  & { readonly [Name in Exclude<keyof F, OptionalNames<F>>]: InputOf<F[Name]> }
  & { readonly [Name in OptionalNames<F>]?: InputOf<F[Name]> };

/** Each type has its own functions, so that V8 can optimize them separately. */
function number(
  name: string,
  minBytes: number,
  read: Type<number>["read"],
  write: Type<number>["write"],
): Type<number> {
  return { name, minBytes, read, write };
}

export const int8 = number("int8", 1, (from) => from.int8(), (to, value) => to.int8(value));
export const int16 = number("int16", 2, (from) => from.int16(), (to, value) => to.int16(value));
export const uint16 = number("uint16", 2, (from) => from.uint16(), (to, value) => to.uint16(value));
export const float64 = number(
  "float64",
  8,
  (from) => from.float64(),
  (to, value) => to.float64(value),
);
export const int32 = number("int32", 4, (from) => from.int32(), (to, value) => to.int32(value));
/** The type of offsets, timestamps and ids. A value is decoded to the nearest safe integer. */
export const int64 = number("int64", 8, (from) => from.int64(), (to, value) => to.int64(value));

const UUID_BYTES = 16;
/** The all-zero UUID, which means that there is no id. */
export const NO_UUID = "0".repeat(2 * UUID_BYTES);

/** A UUID, represented as 32 hexadecimal digits. */
export const uuid: Type<string> = {
  name: "uuid",
  minBytes: UUID_BYTES,
  read: (reader) => reader.take(UUID_BYTES).toHex(),
  write: (writer, value) => writer.hex(value),
};

export const bool: Type<boolean> = {
  name: "bool",
  minBytes: 1,
  read: (reader) => reader.int8() !== 0,
  write: (writer, value) => writer.int8(value ? 1 : 0),
};

/**
 * A codec for a length prefix. Null is encoded as -1, or as 0 in flexible versions, which store the
 * length plus one as a varint.
 */
interface Length {
  read(reader: WireReader, format: Format): number | null;
  write(writer: WireWriter, length: number | null, format: Format): void;
}

function lengthOf(fixedWidth: Type<number>): Length {
  return {
    read(reader, format) {
      const length = format.flexible ? reader.varint() - 1 : fixedWidth.read(reader, format);
      return length === -1 ? null : length;
    },
    write(writer, length, format) {
      if (format.flexible) writer.varint(length === null ? 0 : length + 1);
      else fixedWidth.write(writer, length ?? -1, format);
    },
  };
}

const shortLength = lengthOf(int16);
const longLength = lengthOf(int32);

/** A type with a length prefix, which can therefore also represent null. */
interface LengthPrefixed<Read, Input = Read> extends Type<Read, Input> {
  readonly length: Length;
  readOrNull(reader: WireReader, format: Format): Read | null;
}

function lengthPrefixed<Read, Input>(
  description: Pick<Type<Read>, "name" | "fields">,
  length: Length,
  readBody: (reader: WireReader, length: number, format: Format) => Read,
  write: (writer: WireWriter, value: Input, format: Format) => void,
): LengthPrefixed<Read, Input> {
  const readOrNull = (reader: WireReader, format: Format): Read | null => {
    const decodedLength = length.read(reader, format);
    return decodedLength === null ? null : readBody(reader, decodedLength, format);
  };
  return {
    ...description,
    minBytes: 1,
    length,
    readOrNull,
    read: (reader, format) => notNull(readOrNull(reader, format)),
    write,
  };
}

function notNull<T>(value: T | null): T {
  if (value === null) throw malformedMessage("a non-nullable field is null");
  return value;
}

/** Matches the strings, such as most names, that are copied faster than they are encoded. */
const SHORT_ASCII = /^[ -~]{0,64}$/;

export const string: LengthPrefixed<string> = lengthPrefixed(
  { name: "string" },
  shortLength,
  (reader, length) => reader.text(length),
  (writer, value, format) => {
    if (SHORT_ASCII.test(value)) {
      shortLength.write(writer, value.length, format);
      for (let at = 0; at < value.length; at += 1) writer.int8(value.charCodeAt(at));
      return;
    }
    const encoded = utf8(value);
    shortLength.write(writer, encoded.length, format);
    writer.raw(encoded);
  },
);

/** A byte string. It is decoded as a view into the message. */
export const bytes: LengthPrefixed<Uint8Array> = lengthPrefixed(
  { name: "bytes" },
  longLength,
  (reader, length) => reader.take(length),
  (writer, value, format) => {
    longLength.write(writer, value.length, format);
    writer.raw(value);
  },
);

/**
 * Record batches. They are encoded from one buffer or a list of buffers, and decoded as a single
 * view into the message.
 */
export const records: LengthPrefixed<Uint8Array, Uint8Array | readonly Uint8Array[]> = {
  ...bytes,
  name: "records",
  write(writer, input, format) {
    const batches = input instanceof Uint8Array ? [input] : input;
    let length = 0;
    for (const batch of batches) length += batch.length;
    longLength.write(writer, length, format);
    for (const batch of batches) writer.rawByReference(batch);
  },
};

/**
 * Returns the type of an array. Its elements have the given type, or are structs with the given
 * fields.
 */
export function array<F extends Fields>(
  fields: F,
): LengthPrefixed<readonly StructRead<F>[], readonly StructInput<F>[]>;
export function array<Read, Input>(
  type: Type<Read, Input>,
): LengthPrefixed<readonly Read[], readonly Input[]>;
export function array(
  typeOrFields: Type<unknown, unknown> | Fields,
): LengthPrefixed<readonly unknown[]> {
  const element = isType(typeOrFields) ? typeOrFields : struct(typeOrFields);
  const { name, fields, minBytes, read, write } = element;
  return lengthPrefixed(
    { name: `[]${name}`, ...(fields === undefined ? {} : { fields }) },
    longLength,
    (reader, length, format) => {
      reader.expectElements(length, minBytes);
      const values = [];
      for (let at = 0; at < length; at += 1) values.push(read(reader, format));
      return values;
    },
    (writer, values, format) => {
      longLength.write(writer, values.length, format);
      for (const value of values) write(writer, value, format);
    },
  );
}

function isType(
  typeOrFields: Type<unknown, unknown> | Fields,
): typeOrFields is Type<unknown, unknown> {
  return typeof typeOrFields.read === "function";
}

/** Returns the type of a struct whose fields are encoded in the order of their declaration. */
export function struct<F extends Fields>(fields: F): Type<StructRead<F>, StructInput<F>> {
  const all = Object.entries(fields) as Field[];
  const entries = all.filter(([, { tag }]) => tag === undefined);
  const taggedFields = all.filter(([, { tag }]) => tag !== undefined);
  const layoutOf = layoutsOf(entries);
  return {
    name: "struct",
    fields,
    minBytes: entries.reduce(
      (sum, [, type]) => sum + (type.versions === undefined ? type.minBytes : 0),
      0,
    ),
    read(reader, format) {
      const value: Record<string, unknown> = {};
      for (const { name, isPresent, read, fallback } of layoutOf(format)) {
        value[name] = isPresent ? read(reader, format) : fallback;
      }
      if (format.flexible) readTaggedFields(reader, taggedFields, value, format);
      return value as StructRead<F>;
    },
    write(writer, value, format) {
      const input = value as Record<string, unknown>;
      for (const { name, isPresent, write, fallback } of layoutOf(format)) {
        if (!isPresent) continue;
        const field = input[name];
        write(writer, field === undefined ? fallback : field, format);
      }
      if (format.flexible) writeTaggedFields(writer, taggedFields, input, format);
    },
  };
}

type Field = readonly [name: string, type: Type<unknown, unknown>];

/** A field in one version. Unlike types, all slots have one shape, which V8 reads much faster. */
interface Slot extends Pick<Type<unknown>, "read" | "write"> {
  readonly name: string;
  readonly isPresent: boolean;
  readonly fallback: unknown;
}

/** Layouts are kept for the versions below this one. Some versions come from clients unchecked. */
const CACHED_VERSIONS = 32;

/** Returns a function that returns the slots of the fields in a version, and prepares them once. */
function layoutsOf(fields: readonly Field[]): (format: Format) => readonly Slot[] {
  const layouts = new Array<readonly Slot[] | undefined>(CACHED_VERSIONS).fill(undefined);
  const prepare = (format: Format) =>
    fields.map(([name, type]): Slot => {
      const { read, write, fallback } = type;
      return { name, isPresent: isWritten(type, format), read, write, fallback };
    });
  return (format) => {
    const { version } = format;
    if (version < 0 || version >= CACHED_VERSIONS) return prepare(format);
    return layouts[version] ??= prepare(format);
  };
}

function isWritten({ versions }: Type<unknown, unknown>, { version }: Format): boolean {
  return versions === undefined || (version >= versions.from && version <= versions.to);
}

/**
 * Returns a tagged field that exists from version `from` on. It may be omitted when encoding, and
 * is then absent when decoding. Declare the tagged fields of a struct in the order of their tags.
 */
export function tagged<Read, Input>(
  tag: number,
  from: number,
  type: Type<Read, Input>,
): Type<Read, Input | undefined> & { readonly tag: number } {
  return { ...type as Type<Read, Input | undefined>, tag, versions: { from, to: Infinity } };
}

function readTaggedFields(
  reader: WireReader,
  fields: readonly Field[],
  value: Record<string, unknown>,
  format: Format,
): void {
  for (let remaining = reader.varint(); remaining > 0; remaining -= 1) {
    const tag = reader.varint();
    const length = reader.varint();
    const field = fields.find(([, type]) => type.tag === tag && isWritten(type, format));
    const remainingBytes = reader.remaining;
    if (field !== undefined) value[field[0]] = field[1].read(reader, format);
    reader.take(length - (remainingBytes - reader.remaining));
  }
}

function writeTaggedFields(
  writer: WireWriter,
  fields: readonly Field[],
  input: Record<string, unknown>,
  format: Format,
): void {
  if (!fields.some((field) => input[field[0]] !== undefined)) return writer.varint(0);
  const present = fields.filter(([name, type]) =>
    input[name] !== undefined && isWritten(type, format)
  );
  writer.varint(present.length);
  for (const [name, type] of present) {
    const fieldWriter = new WireWriter();
    type.write(fieldWriter, input[name], format);
    const encoded = fieldWriter.finishFrame().subarray(FRAME_LENGTH_BYTES);
    writer.varint(type.tag!);
    writer.varint(encoded.length);
    writer.raw(encoded);
  }
}

/** Returns the type of a struct that may be null, which a leading byte indicates. */
export function nullableStruct<F extends Fields>(
  fields: F,
): Type<StructRead<F> | null, StructInput<F> | null> {
  const present = struct(fields);
  return {
    name: present.name,
    fields,
    minBytes: 1,
    nullableFrom: 0,
    read: (reader, format) => reader.int8() < 0 ? null : present.read(reader, format),
    write(writer, value, format) {
      writer.int8(value === null ? -1 : 1);
      if (value !== null) present.write(writer, value, format);
    },
  };
}

export function skipTaggedFields(reader: WireReader): void {
  for (let remaining = reader.varint(); remaining > 0; remaining -= 1) {
    reader.varint();
    reader.take(reader.varint());
  }
}

/** Returns a variant of `type` that may be null from version `nullableFrom` on. */
export function nullable<Read, Input>(
  type: LengthPrefixed<Read, Input>,
  nullableFrom = 0,
): Type<Read | null, Input | null> {
  return {
    ...type,
    nullableFrom,
    read(reader, format) {
      const value = type.readOrNull(reader, format);
      return format.version < nullableFrom ? notNull(value) : value;
    },
    write(writer, value, format) {
      if (value === null) type.length.write(writer, null, format);
      else type.write(writer, value, format);
    },
  };
}

/**
 * Returns a field that exists only in the versions `from` to `to`. If it is absent or omitted, its
 * value is `fallback`.
 */
export function within<Read, Input>(
  from: number,
  to: number,
  type: Type<Read, Input>,
  fallback: Read & Input,
): Type<Read, Input | undefined> {
  // The struct that contains the field substitutes the fallback.
  return { ...type as Type<Read, Input | undefined>, versions: { from, to }, fallback };
}

/** Returns a field that exists from version `from` on. */
export function since<Read, Input>(
  from: number,
  type: Type<Read, Input>,
  fallback: Read & Input,
): Type<Read, Input | undefined> {
  return within(from, Infinity, type, fallback);
}

/** Returns a field that may be omitted when encoding, in which case its value is `fallback`. */
export function optional<Read, Input>(
  type: Type<Read, Input>,
  fallback: Read & Input,
): Type<Read, Input | undefined> {
  return since(0, type, fallback);
}

/**
 * Returns the fields that identify a topic. Versions from `idsFrom` on use the topic id, and
 * earlier versions use the name.
 */
export function topicNameOrId(idsFrom: number): {
  readonly name: Type<string, string | undefined>;
  readonly topicId: Type<string, string | undefined>;
} {
  return { name: within(0, idsFrom - 1, string, ""), topicId: since(idsFrom, uuid, NO_UUID) };
}
