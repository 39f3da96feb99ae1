/**
 * PURE. The types of Kafka's protocol as values, from which codec and TypeScript type of a message
 * derive: a message is stated once (`messages/`). A field may exist in some versions only; where it
 * does not, it is read as its default and not written.
 *
 * "Flexible" versions write lengths as varints and end each struct with a section of tagged fields.
 * Tagged fields are optional: they are skipped when read, and none is written.
 */

import { utf8 } from "../../base/bytes.ts";
import { malformedMessage, type WireReader, type WireWriter } from "./wire.ts";

/** How a message of one version is written. */
export interface Format {
  readonly version: number;
  readonly flexible: boolean;
}

/** A type of the protocol: `Read` is what reading gives, `Given` what writing takes. */
export interface Type<Read, Given = Read> {
  /** As Kafka's own schemas call it. */
  readonly name: string;
  /** Fewest bytes of a value in any version. */
  readonly leastBytes: number;
  read(reader: WireReader, format: Format): Read;
  write(writer: WireWriter, value: Given, format: Format): void;
  /** The versions that have it, for a field that not all have. */
  readonly versions?: Versions;
  /** What a version without the field reads as. */
  readonly fallback?: Read;
  /** The first version in which it may be null; absent where it never is. */
  readonly nullableFrom?: number;
  /** Its fields, or those of its elements. */
  readonly fields?: Fields;
}

export interface Versions {
  readonly from: number;
  readonly to: number;
}

export type Fields = Readonly<Record<string, Type<unknown, never>>>;

/** What reading a type gives. */
export type ReadOf<T> = T extends Type<infer Read, never> ? Read : never;
/** What writing a type takes. */
export type GivenOf<T> = T extends
  { write(writer: WireWriter, value: infer Given, format: Format): void } ? Given
  : never;

type StructRead<F extends Fields> = { readonly [Name in keyof F]: ReadOf<F[Name]> };
type OptionalNames<F extends Fields> = {
  [Name in keyof F]: undefined extends GivenOf<F[Name]> ? Name : never;
}[keyof F];
type StructGiven<F extends Fields> =
  & { readonly [Name in Exclude<keyof F, OptionalNames<F>>]: GivenOf<F[Name]> }
  & { readonly [Name in OptionalNames<F>]?: GivenOf<F[Name]> };

type NumberName = "int8" | "int16" | "uint16" | "int32" | "int64" | "float64";

function number(name: NumberName, leastBytes: number): Type<number> {
  return {
    name,
    leastBytes,
    read: (reader) => reader[name](),
    write: (writer, value) => writer[name](value),
  };
}

export const int8 = number("int8", 1);
export const int16 = number("int16", 2);
export const uint16 = number("uint16", 2);
export const float64 = number("float64", 8);
export const int32 = number("int32", 4);
/** Offsets, times and ids: read as the nearest safe integer. */
export const int64 = number("int64", 8);

const UUID_BYTES = 16;
/** Names nothing. */
export const NO_UUID = "0".repeat(2 * UUID_BYTES);

/** Read and given as 32 hexadecimal digits. */
export const uuid: Type<string> = {
  name: "uuid",
  leastBytes: UUID_BYTES,
  read: (reader) => reader.take(UUID_BYTES).toHex(),
  write: (writer, value) => writer.raw(Uint8Array.fromHex(value)),
};

export const bool: Type<boolean> = {
  name: "bool",
  leastBytes: 1,
  read: (reader) => reader.int8() !== 0,
  write: (writer, value) => writer.int8(value ? 1 : 0),
};

/** The length of what follows; null is -1, or 0 where lengths are varints of one more. */
interface Length {
  read(reader: WireReader, format: Format): number | null;
  write(writer: WireWriter, length: number | null, format: Format): void;
}

function lengthOf(plain: "int16" | "int32"): Length {
  return {
    read(reader, { flexible }) {
      const length = flexible ? reader.varint() - 1 : reader[plain]();
      return length === -1 ? null : length;
    },
    write(writer, length, { flexible }) {
      if (flexible) writer.varint(length === null ? 0 : length + 1);
      else writer[plain](length ?? -1);
    },
  };
}

const shortLength = lengthOf("int16");
const longLength = lengthOf("int32");

/** A type whose values follow their length, and which may therefore be null. */
interface Counted<Read, Given = Read> extends Type<Read, Given> {
  readonly length: Length;
  readOrNull(reader: WireReader, format: Format): Read | null;
}

function counted<Read, Given>(
  description: Pick<Type<Read>, "name" | "fields">,
  length: Length,
  readCounted: (reader: WireReader, length: number, format: Format) => Read,
  write: (writer: WireWriter, value: Given, format: Format) => void,
): Counted<Read, Given> {
  const readOrNull = (reader: WireReader, format: Format): Read | null => {
    const known = length.read(reader, format);
    return known === null ? null : readCounted(reader, known, format);
  };
  return {
    ...description,
    leastBytes: 1,
    length,
    readOrNull,
    read: (reader, format) => notNull(readOrNull(reader, format)),
    write,
  };
}

function notNull<T>(value: T | null): T {
  if (value === null) throw malformedMessage("a value is null that must not be");
  return value;
}

export const string: Counted<string> = counted(
  { name: "string" },
  shortLength,
  (reader, length) => reader.text(length),
  (writer, value, format) => {
    const encoded = utf8(value);
    shortLength.write(writer, encoded.length, format);
    writer.raw(encoded);
  },
);

/** Read as a view into the message. */
export const bytes: Counted<Uint8Array> = counted(
  { name: "bytes" },
  longLength,
  (reader, length) => reader.take(length),
  (writer, value, format) => {
    longLength.write(writer, value.length, format);
    writer.raw(value);
  },
);

/** Record batches, one after the other or together: read as one view into the message. */
export const records: Counted<Uint8Array, Uint8Array | readonly Uint8Array[]> = {
  ...bytes,
  name: "records",
  write(writer, given, format) {
    const batches = given instanceof Uint8Array ? [given] : given;
    const length = batches.reduce((sum, batch) => sum + batch.length, 0);
    longLength.write(writer, length, format);
    for (const batch of batches) writer.lasting(batch);
  },
};

/** Values of one type; a struct where fields are given. */
export function array<F extends Fields>(
  fields: F,
): Counted<readonly StructRead<F>[], readonly StructGiven<F>[]>;
export function array<Read, Given>(
  type: Type<Read, Given>,
): Counted<readonly Read[], readonly Given[]>;
export function array(of: Type<unknown, unknown> | Fields): Counted<readonly unknown[]> {
  const element = isType(of) ? of : struct(of);
  const { name, fields } = element;
  return counted(
    { name: `[]${name}`, ...(fields === undefined ? {} : { fields }) },
    longLength,
    (reader, length, format) => {
      reader.expectElements(length, element.leastBytes);
      return Array.from({ length }, () => element.read(reader, format));
    },
    (writer, values, format) => {
      longLength.write(writer, values.length, format);
      for (const value of values) element.write(writer, value, format);
    },
  );
}

function isType(of: Type<unknown, unknown> | Fields): of is Type<unknown, unknown> {
  return typeof of.read === "function";
}

/** Fields in the order in which they are given. */
export function struct<F extends Fields>(fields: F): Type<StructRead<F>, StructGiven<F>> {
  const entries = Object.entries(fields) as [string, Type<unknown, unknown>][];
  const isWritten = ({ versions }: Type<unknown, unknown>, { version }: Format): boolean =>
    versions === undefined || (version >= versions.from && version <= versions.to);
  return {
    name: "struct",
    fields,
    leastBytes: entries.reduce(
      (sum, [, type]) => sum + (type.versions === undefined ? type.leastBytes : 0),
      0,
    ),
    read(reader, format) {
      const value: Record<string, unknown> = {};
      for (const [name, type] of entries) {
        value[name] = isWritten(type, format) ? type.read(reader, format) : type.fallback;
      }
      if (format.flexible) skipTaggedFields(reader);
      return value as StructRead<F>;
    },
    write(writer, value, format) {
      const given = value as Record<string, unknown>;
      for (const [name, type] of entries) {
        if (isWritten(type, format)) type.write(writer, given[name], format);
      }
      if (format.flexible) writer.varint(0);
    },
  };
}

/** A struct that may be missing: a byte before it says so. */
export function nullableStruct<F extends Fields>(
  fields: F,
): Type<StructRead<F> | null, StructGiven<F> | null> {
  const present = struct(fields);
  return {
    name: present.name,
    fields,
    leastBytes: 1,
    nullableFrom: 0,
    read: (reader, format) => reader.int8() < 0 ? null : present.read(reader, format),
    write(writer, value, format) {
      writer.int8(value === null ? -1 : 1);
      if (value !== null) present.write(writer, value, format);
    },
  };
}

export function skipTaggedFields(reader: WireReader): void {
  for (let left = reader.varint(); left > 0; left -= 1) {
    reader.varint();
    reader.take(reader.varint());
  }
}

/** A type that may also be null, from a version on. */
export function nullable<Read, Given>(
  type: Counted<Read, Given>,
  nullableFrom = 0,
): Type<Read | null, Given | null> {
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

/** A field that only some versions have, or that need not be given: it is `fallback` then. */
export function within<Read, Given>(
  from: number,
  to: number,
  type: Type<Read, Given>,
  fallback: Read & Given,
): Type<Read, Given | undefined> {
  return {
    ...type,
    versions: { from, to },
    fallback,
    write: (writer, value, format) =>
      type.write(writer, value === undefined ? fallback : value, format),
  };
}

/** A field that exists from a version on. */
export function since<Read, Given>(
  from: number,
  type: Type<Read, Given>,
  fallback: Read & Given,
): Type<Read, Given | undefined> {
  return within(from, Infinity, type, fallback);
}

/** A field that need not be given: it is `fallback` then. */
export function optional<Read, Given>(
  type: Type<Read, Given>,
  fallback: Read & Given,
): Type<Read, Given | undefined> {
  return since(0, type, fallback);
}

/** A topic: requests name it by its id from a version on, and by its name before. */
export function topicNamed(idsFrom: number): {
  readonly name: Type<string, string | undefined>;
  readonly topicId: Type<string, string | undefined>;
} {
  return { name: within(0, idsFrom - 1, string, ""), topicId: since(idsFrom, uuid, NO_UUID) };
}
