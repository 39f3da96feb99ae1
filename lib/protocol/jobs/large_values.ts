/**
 * PURE. A large value is the value of a step that is stored on disk instead of in its job's record.
 * `../../coordinator/workflows/values/DESIGN.md` describes the protocol.
 */

import * as t from "../../base/encoding/codec.ts";
import { LARGE_VALUES_LEVEL } from "../../base/stored_levels.ts";
import { DEFAULT_LIMITS } from "../../base/server_limits.ts";

/** The size of the JSON text that one step may return. */
export const MAX_LARGE_VALUE_BYTES = 4 * 1024 * 1024;
/** The size of the values of all steps of one job. */
export const MAX_JOB_VALUES_BYTES: number = DEFAULT_LIMITS.valueBytesPerJob;
/** A value is stored in chunks of this size. Every piece but the last consists of whole chunks. */
export const VALUE_CHUNK_BYTES = 32 * 1024;
export const MAX_VALUE_PIECE_BYTES = 512 * 1024;
export const MAX_VALUE_ID_LENGTH = 64;
/** A value up to this size stays in its record, because a reference to it would be no smaller. */
export const MAX_UNMOVED_VALUE_BYTES = 64;

/** An upper bound for the encoded size of a reference, whose chunks may all lie apart. */
export const MAX_REFERENCE_BYTES = 2_500;

export const largeValueFields = {
  /** It distinguishes the value from that of an equally named step before or after a restart. */
  id: t.token,
  /** The size of the value's JSON text in UTF-8. */
  bytes: t.whole,
} as const;
export const largeValue = t.record(largeValueFields);
export type LargeValue = t.Decoded<typeof largeValue>;
export const largeValueField = t.since(LARGE_VALUES_LEVEL, t.nullable(largeValue), null);

/** A large value together with the name of its step. */
export const namedLargeValue = t.record({ name: t.text, ...largeValueFields });
export type NamedLargeValue = t.Decoded<typeof namedLargeValue>;

/** What a record holds instead of a large value. Only coordinators create references. */
export const valueReference = t.record({
  ...largeValueFields,
  /** The start and the end of each range of offsets in the value partition, in the chunks' order. */
  bounds: t.list(t.whole),
});
export type ValueReference = t.Decoded<typeof valueReference>;
export const valueReferenceField = t.since(LARGE_VALUES_LEVEL, t.nullable(valueReference), null);

/** Returns the large values among some steps, or null if there are none. */
export function largeValuesIn(
  steps: readonly { readonly name: string; readonly largeValue: LargeValue | null }[],
): NamedLargeValue[] | null {
  let values: NamedLargeValue[] | null = null;
  for (const { name, largeValue } of steps) {
    if (largeValue) (values ??= []).push({ name, id: largeValue.id, bytes: largeValue.bytes });
  }
  return values;
}
