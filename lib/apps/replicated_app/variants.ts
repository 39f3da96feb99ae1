/**
 * PURE. Commands, questions and answers as MessagePack arrays: a number that says which one it is, then
 * its fields in their order. A form is the only statement of both; the types follow from it. The
 * numbers are stored in logs and snapshots: never reuse one.
 */

import { type Codec, type Decoded, record } from "../../base/codec.ts";
import { type ErrorCode, isErrorCode } from "../../base/errors.ts";
import { FIRST_LEVEL } from "../../base/levels.ts";
import { type Packable, packBriefly, unpack } from "../../base/msgpack.ts";

// deno-lint-ignore no-explicit-any
export type Fields = { readonly [name: string]: Codec<any> };
export type FieldsOf<F extends Fields> = { readonly [Name in keyof F]: Decoded<F[Name]> };

/** The stored form of one command, question or answer. */
export class Form<F extends Fields = Fields> {
  private readonly record: Codec<FieldsOf<F>>;

  /** `since`: the level that it came with; before that it does not exist. */
  constructor(readonly number: number, readonly fields: F, readonly since: number = FIRST_LEVEL) {
    this.record = this.tagged("", "");
  }

  encode(value: FieldsOf<F>): Packable {
    return this.record.encode(value);
  }

  /** The number is a field like the others, which decodes as `name` under `tag`: nothing is copied. */
  tagged(tag: string, name: string): Codec<FieldsOf<F>> {
    const first: Codec<string> = { encode: () => this.number, decode: () => name };
    return record({ [tag]: first, ...this.fields }) as unknown as Codec<FieldsOf<F>>;
  }
}

export type Forms = { readonly [name: string]: { readonly fields: Fields } };

export type UnionOf<Tag extends string, T extends Forms> = {
  [Name in keyof T]: { readonly [Key in Tag]: Name } & FieldsOf<T[Name]["fields"]>;
}[keyof T];

/** The type that a {@link Variants} describes. */
export type Variant<V> = V extends Variants<infer Tag, infer T> ? UnionOf<Tag, T> : never;

/** More values than any command or question has: a million would keep a node busy for long. */
const MOST_VALUES = 16;

export class Variants<Tag extends string, T extends Forms> {
  private readonly byNumber = new Map<Packable, { since: number; codec: Codec<object> }>();

  /** `tag` is the property that names the variant. */
  constructor(private readonly tag: Tag, private readonly forms: T) {
    for (const [name, form] of Object.entries(forms as unknown as Record<string, Form>)) {
      this.byNumber.set(form.number, { since: form.since, codec: form.tagged(tag, name) });
    }
  }

  encode(value: UnionOf<Tag, T>): Packable {
    return (this.forms[value[this.tag]] as unknown as Form).encode(value);
  }

  /** Null where it is none of these at `level`; whether its fields make sense is not judged. */
  decode(packed: Packable, level: number = Infinity): UnionOf<Tag, T> | null {
    const form = Array.isArray(packed) ? this.byNumber.get(packed[0]) : undefined;
    if (form === undefined || form.since > level) return null;
    try {
      return form.codec.decode(packed, "", level) as UnionOf<Tag, T>;
    } catch {
      return null;
    }
  }

  /** The bytes of a value, for callers that soon drop them. */
  pack(value: UnionOf<Tag, T>): Uint8Array {
    return packBriefly(this.encode(value));
  }

  /** As {@link decode}, for one whose fields are single values: a command or question. */
  unpack(bytes: Uint8Array, level?: number): UnionOf<Tag, T> | null {
    try {
      return this.decode(unpack(bytes, MOST_VALUES), level);
    } catch {
      return null;
    }
  }
}

/** A stable code; one that a newer version added is `unsupported_version`. */
export const errorCode: Codec<ErrorCode> = {
  encode: (code) => code,
  decode: (packed) => isErrorCode(packed) ? packed : "unsupported_version",
};

/** Any number: the machine judges it and refuses it by name. */
export const figure: Codec<number> = {
  encode: (value) => value,
  decode(packed) {
    if (typeof packed !== "number") throw new TypeError("not a number");
    return packed;
  },
};

/** Two values as an array. */
export function pair<A, B>(first: Codec<A>, second: Codec<B>): Codec<readonly [A, B]> {
  return {
    encode: ([a, b]) => [first.encode(a), second.encode(b)],
    decode(packed, thing) {
      const [a, b] = packed as readonly Packable[];
      return [first.decode(a, thing), second.decode(b, thing)];
    },
  };
}
