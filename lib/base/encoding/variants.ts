/**
 * PURE. This module encodes commands, queries and responses as MessagePack arrays. Each array has a
 * number that identifies the variant, followed by the variant's fields in order. A `Form` defines
 * the number and the fields of one variant, and the TypeScript types are derived from it. The
 * numbers are stored in logs and snapshots, so never reuse one.
 */

import { type Codec, type Decoded, record } from "./codec.ts";
import { type ErrorCode, isErrorCode } from "../errors.ts";
import { FIRST_LEVEL } from "../stored_levels.ts";
import { type Packable, packTemporary, unpack } from "./msgpack.ts";

// deno-lint-ignore no-explicit-any
export type Fields = { readonly [name: string]: Codec<any> };
export type FieldsOf<F extends Fields> = { readonly [Name in keyof F]: Decoded<F[Name]> };

/** The stored format of one command, query or response. */
export class Form<F extends Fields = Fields> {
  private readonly record: Codec<FieldsOf<F>>;

  /**
   * `since` is the feature level that introduced the variant. The variant does not exist below that
   * level.
   */
  constructor(readonly number: number, readonly fields: F, readonly since: number = FIRST_LEVEL) {
    this.record = this.tagged("", "");
  }

  encode(value: FieldsOf<F>): Packable {
    return this.record.encode(value);
  }

  /**
   * Returns a codec that treats the variant's number as an ordinary field. Decoding that field sets
   * the property `tag` to `name`, so the decoded object need not be copied to add that property.
   */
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

/**
 * A limit on the number of decoded values, which no valid command or query reaches. Decoding a
 * million values would block a node for too long.
 */
const MAX_VALUES = 16;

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

  /**
   * Decodes a variant without validating its field values. Returns null if it is not a valid
   * variant at the feature level `level`.
   */
  decode(packed: Packable, level: number = Infinity): UnionOf<Tag, T> | null {
    const form = Array.isArray(packed) ? this.byNumber.get(packed[0]) : undefined;
    if (form === undefined || form.since > level) return null;
    try {
      return form.codec.decode(packed, "", level) as UnionOf<Tag, T>;
    } catch {
      return null;
    }
  }

  /** Encodes a value for short-lived use. */
  pack(value: UnionOf<Tag, T>): Uint8Array {
    return packTemporary(this.encode(value));
  }

  /**
   * Like {@link decode}, but from bytes. It is meant for commands and queries, whose fields are
   * scalar values.
   */
  unpack(bytes: Uint8Array, level?: number): UnionOf<Tag, T> | null {
    try {
      return this.decode(unpack(bytes, MAX_VALUES), level);
    } catch {
      return null;
    }
  }
}

/** An error code. A code that a newer version added is decoded as `unsupported_version`. */
export const errorCode: Codec<ErrorCode> = {
  encode: (code) => code,
  decode: (packed) => isErrorCode(packed) ? packed : "unsupported_version",
};

/**
 * A codec that accepts any number. The state machine validates the number itself, so that an
 * invalid one is refused with a specific error code.
 */
export const anyNumber: Codec<number> = {
  encode: (value) => value,
  decode(packed) {
    if (typeof packed !== "number") throw new TypeError("not a number");
    return packed;
  },
};

/** Returns a codec for two values as an array. */
export function pair<A, B>(first: Codec<A>, second: Codec<B>): Codec<readonly [A, B]> {
  return {
    encode: ([a, b]) => [first.encode(a), second.encode(b)],
    decode(packed, valueName) {
      const [a, b] = packed as readonly Packable[];
      return [first.decode(a, valueName), second.decode(b, valueName)];
    },
  };
}
