/**
 * The record of entries whose commands are gone: releases emptied those that a later one made up for.
 * One such entry is a record without a payload; several that follow each other are one record, whose
 * payload is their number.
 *
 * Index and term stay, so nothing changes for Raft. Two logs may thus differ in the data of an
 * entry, but only where one has none.
 */

import { viewOf } from "../../base/bytes.ts";
import { type RecordFields, RecordKind, type RecordWriter } from "./record.ts";

/** Entries that follow each other in one term and whose commands are gone. */
export interface EmptiedRun {
  readonly first: number;
  readonly count: number;
  readonly term: number;
  readonly timeMs: number;
}

/** How many entries a record holds. */
export function countOf({ kind, payload }: RecordFields): number {
  if (kind === RecordKind.entry) return 1;
  if (kind !== RecordKind.emptied) return 0;
  return payload.length === 0 ? 1 : viewOf(payload).getUint32(0, true);
}

export function emptiedPayloadBytes(count: number): number {
  return count === 1 ? 0 : 4;
}

/** Adds the record of `count` entries whose commands are gone, the last one stamped `timeMs`. */
export function addEmptied(
  writer: RecordWriter,
  { first, count, term, timeMs }: EmptiedRun,
  filling = 0,
): void {
  const payload = new Uint8Array(emptiedPayloadBytes(count));
  if (count > 1) viewOf(payload).setUint32(0, count, true);
  writer.add(RecordKind.emptied, 0, first, term, timeMs, payload, filling);
}
