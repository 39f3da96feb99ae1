/**
 * MACHINE. This module defines the sections of a metadata snapshot and the functions that build
 * them. A section is a named, versioned list of the records of one subject, such as brokers or
 * users. `sections.ts` lists all sections.
 */

import * as t from "../../base/encoding/codec.ts";
import type { Packable } from "../../base/encoding/msgpack.ts";
import type { MetadataState } from "./state.ts";

/** A sequence of known length whose values are encoded lazily during iteration. */
export interface SectionItems extends Iterable<Packable> {
  readonly length: number;
}

export interface Section {
  readonly name: string;
  /** The version of the section's format, starting at 1. All earlier versions can be read. */
  readonly version: number;
  /** Whether the section is omitted while it is empty, because earlier releases would refuse it. */
  readonly isOptional?: true;
  /**
   * Captures the current state. Commands that are applied during the iteration do not affect the
   * result.
   */
  save(state: MetadataState): SectionItems;
  /** Adds the saved records to a state in which this section is still empty. */
  load(state: MetadataState, saved: Packable, version: number): void;
}

export function optional(section: Section): Section {
  return { ...section, isOptional: true };
}

/**
 * Returns a section for a map whose records contain their own keys. The records are sorted, because
 * the order of the map depends on the order in which the records were added.
 */
export function recordSection<Item, Field extends keyof Item>(
  name: string,
  codec: t.Codec<Item>,
  key: Field,
  mapOf: (state: MetadataState) => Map<Item[Field], Item>,
): Section {
  return listSection(name, codec, {
    all: (state) =>
      [...mapOf(state).values()].sort((left, right) => left[key] < right[key] ? -1 : 1),
    add: (state, item) => mapOf(state).set(item[key], item),
  });
}

/** Returns a section that stores a map from names to values as a sorted list of pairs. */
export function valueSection<Value>(
  name: string,
  key: t.Codec<string>,
  value: t.Codec<Value>,
  mapOf: (state: MetadataState) => Map<string, Value>,
): Section {
  return listSection(name, t.record<{ key: string; value: Value }>({ key, value }), {
    all: (state) =>
      [...mapOf(state).keys()].sort().map((key) => ({ key, value: mapOf(state).get(key)! })),
    add: (state, { key, value }) => mapOf(state).set(key, value),
  });
}

export function setSection(name: string, setOf: (state: MetadataState) => Set<string>): Section {
  return listSection(name, t.token, {
    all: (state) => [...setOf(state)].sort(),
    add: (state, item) => setOf(state).add(item),
  });
}

interface ListSectionOptions<T> {
  /** Returns all records of the section. The records must be immutable. */
  all(state: MetadataState): Iterable<T>;
  add(state: MetadataState, item: T): unknown;
  /** Decodes version 1 of the section. A section that has this decoder is written as version 2. */
  readonly decodeVersion1?: (saved: Packable, description: string) => readonly T[];
}

export function listSection<T>(
  name: string,
  codec: t.Codec<T>,
  { all, add, decodeVersion1 }: ListSectionOptions<T>,
): Section {
  return {
    name,
    version: decodeVersion1 === undefined ? 1 : 2,
    save(state) {
      // The list is copied because commands are applied while a checkpoint is written.
      const records = [...all(state)];
      // Records are encoded lazily because encoding all records of a large cluster takes about a
      // second.
      const encoded = () => records.values().map((record) => codec.encode(record));
      return { length: records.length, [Symbol.iterator]: encoded };
    },
    load(state, saved, version) {
      const decode = version === 1 && decodeVersion1 !== undefined
        ? decodeVersion1
        : t.list(codec).decode;
      for (const item of decode(saved, `${name} section`)) add(state, item);
    },
  };
}
