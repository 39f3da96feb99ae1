/**
 * MACHINE. This module frames the snapshot of a coordinator partition. Without the tables of feature
 * level 4, a snapshot is one MessagePack value, which every release can read. With them, it is a
 * stream: the bytes of that value in pieces, a null, and the frames of each table.
 */

import { concatBytes } from "../base/encoding/bytes.ts";
import * as t from "../base/encoding/codec.ts";
import { TrilogError } from "../base/errors.ts";
import type { Packable } from "../base/encoding/msgpack.ts";
import { StateReader, streamOf } from "../consensus/multiraft/snapshots/state_stream.ts";
import { CoordinatorOutbox } from "./workflows/outbox/outbox.ts";
import { ResultTable } from "./jobs/results/result_table.ts";
import { RecordTable } from "./workflows/record_table.ts";
import type { ServerLimits } from "../base/server_limits.ts";

/** The tables that can be large, and are therefore written and read in small steps. */
export interface StreamedTables {
  readonly results: ResultTable;
  readonly records: RecordTable;
  readonly outbox: CoordinatorOutbox;
}

export const SNAPSHOT_VERSION = 1;
/** A snapshot that is one value has two fields, the version and the state. */
const SNAPSHOT_FIELDS = 2;
/** The streams of the key-value store, which brokers also host, have lower versions than this. */
const STREAM_VERSION = 128;
const PIECE_BYTES = 64 * 1024;

/**
 * Returns whether a snapshot was written by a coordinator partition. The first byte of a value holds
 * its number of fields, and the snapshots of all other state machines have more fields.
 */
export function isCoordinatorSnapshot(start: Uint8Array): boolean {
  const { version } = new StateReader([start]);
  return version === null ? (start[0] & 0x0f) === SNAPSHOT_FIELDS : version >= STREAM_VERSION;
}

export function requireKnownSnapshot(start: Uint8Array): void {
  const isStream = new StateReader([start]).version !== null;
  requireVersion(start[1], isStream ? STREAM_VERSION : SNAPSHOT_VERSION);
}

function requireVersion(version: number, known: number): void {
  if (version === known) return;
  const reason = `a newer trilog has written version ${version}`;
  throw new TrilogError("unsupported_version", `Cannot restore groups: ${reason}`);
}

/** Returns the parts of a snapshot. `state` is everything but the streamed tables. */
export function snapshotParts(
  state: Uint8Array,
  { results, records, outbox }: StreamedTables,
): Iterable<Uint8Array> {
  if (results.isEmpty && records.isUnused && outbox.isUnused) return [state];
  const tables = [results.freeze(), records.freeze(), outbox.freeze()];
  return streamOf(STREAM_VERSION, framesOf(state, tables));
}

function* framesOf(
  state: Uint8Array,
  tables: readonly Iterable<Packable>[],
): Generator<Packable, void, void> {
  for (let at = 0; at < state.length; at += PIECE_BYTES) yield state.subarray(at, at + PIECE_BYTES);
  yield null;
  for (const frames of tables) yield* frames;
}

/** Reads the parts of {@link snapshotParts} in small steps. */
export function* readSnapshot(
  parts: Iterable<Uint8Array>,
  limits: ServerLimits,
): Generator<void, StreamedTables & { state: Uint8Array }, void> {
  const reader = new StateReader(parts);
  const isStream = reader.version !== null;
  if (isStream) requireVersion(reader.version!, STREAM_VERSION);
  const pieces: Uint8Array[] = [];
  for (const piece of isStream ? reader.list() : reader.remainingParts()) {
    // The reader of a file may reuse its buffer.
    pieces.push(t.binary.decode(piece, "groups").slice());
    yield;
  }
  const state = concatBytes(pieces);
  requireVersion(state[1], SNAPSHOT_VERSION);
  return {
    state,
    results: isStream ? yield* ResultTable.load(reader) : new ResultTable(),
    records: isStream ? yield* RecordTable.load(reader) : new RecordTable(),
    outbox: isStream
      ? yield* CoordinatorOutbox.load(reader, limits)
      : new CoordinatorOutbox(limits),
  };
}
