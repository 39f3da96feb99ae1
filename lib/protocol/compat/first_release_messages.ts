/**
 * PURE. This module translates messages for clients of the first release. Later releases have added
 * fields, which this module inserts into the requests of those clients and removes from the
 * responses. It operates on encoded values, in which a record is an array of fields.
 */

import type { Packable } from "../../base/encoding/msgpack.ts";

type Transform = (packed: Packable) => Packable;

interface FirstReleaseFormat {
  /** Converts a request from the first release's format to the current one. */
  readonly request?: Transform;
  /** Converts a response from the current format to the first release's. */
  readonly answer?: Transform;
}

/** Returns a transform that inserts `value` into a record at the zero-based index `at`. */
function insertField(at: number, value: Packable): Transform {
  return (packed) => (packed as readonly Packable[]).toSpliced(at, 0, value);
}

/**
 * Returns a transform that keeps only the fields at these indexes. Fields that are added in future
 * are dropped too.
 */
function keepFields(...fields: readonly number[]): Transform {
  return (packed) => fields.map((at) => (packed as readonly Packable[])[at]);
}

/** Returns a transform that applies `transform` to the field at index `at`. */
function mapField(at: number, transform: Transform): Transform {
  return (packed) =>
    (packed as readonly Packable[]).with(at, transform((packed as Packable[])[at]));
}

function mapItems(transform: Transform): Transform {
  return (packed) => (packed as readonly Packable[]).map(transform);
}

function compose(...transforms: readonly Transform[]): Transform {
  return (packed) => transforms.reduce((value, transform) => transform(value), packed);
}

/**
 * Converts the summary of a group. The first release had no Kafka groups, so they are reported with
 * a strategy that it supports.
 */
const summary = compose(
  mapField(2, (strategy) => strategy === "kafka" ? "range" : strategy),
  keepFields(0, 1, 2, 4, 5, 6, 7),
);
const status = compose(
  mapField(3, mapItems(keepFields(0, 1, 2, 3, 4, 5))),
  mapField(4, mapItems(keepFields(0, 1, 2, 3, 4, 5, 6, 7, 8, 9))),
  mapField(5, mapItems(keepFields(0, 1, 2, 3, 4, 5, 6, 7, 10, 11, 12))),
  keepFields(0, 1, 2, 3, 4, 5, 6),
);

const formats: Readonly<Record<string, FirstReleaseFormat>> = {
  "manager.join_group": { request: compose(insertField(4, false), insertField(7, null)) },
  "manager.group_heartbeat": {
    request: insertField(5, null),
    answer: mapField(1, mapItems(keepFields(0, 1, 3, 4, 5))),
  },
  "manager.list_groups": { answer: mapField(0, mapItems(summary)) },
  "manager.describe_group": {
    answer: compose(mapField(0, summary), mapField(1, mapItems(keepFields(0, 1, 2, 3, 5)))),
  },
  "manager.reserve_generation": { answer: keepFields(0) },
  "manager.cluster_status": { answer: status },
  "broker.claim": { request: insertField(3, 0) },
  "broker.committed_offset": { request: insertField(3, 0) },
};

/** Returns the transforms to apply for a caller of a method. Most callers and methods need none. */
export function firstReleaseFormat(
  method: string,
  caller: { readonly isOfFirstRelease?: true } | undefined,
): FirstReleaseFormat {
  return caller?.isOfFirstRelease ? formats[method] ?? {} : {};
}
