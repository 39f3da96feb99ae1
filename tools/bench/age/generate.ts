/**
 * This module appends batches to the partition of stopped servers, with the checkpoints and history
 * files that the server would write. The batches repeat in "cycles" of 100, with one to three
 * messages each. A cycle begins with an aborted and a committed transaction. The value of a message
 * is its position in its cycle, so that a reader can check every offset.
 */

import { EMPTY_BYTES } from "../../../lib/base/encoding/bytes.ts";
import { AppliedState } from "../../../lib/consensus/multiraft/applied_state.ts";
import { restoreState } from "../../../lib/consensus/multiraft/snapshots/state_stream.ts";
import { type Entry, EntryKind } from "../../../lib/consensus/raft/types.ts";
import { listGroups } from "../../../lib/consensus/storage/directory/groups.ts";
import { DenoDisk } from "../../../lib/consensus/storage/disks/deno_disk.ts";
import { openSegmentLog } from "../../../lib/consensus/storage/segment_log.ts";
import type { LogStore, SnapshotWriter } from "../../../lib/consensus/storage/store.ts";
import { BatchBuilder, type FinishOptions } from "../../../lib/protocol/batch/batch_writer.ts";
import { readReplicaManifest } from "../../../lib/broker/replicas/replica_manifest.ts";
import { encodeCommand } from "../../../lib/partition/commands.ts";
import { PartitionMachine } from "../../../lib/partition/machine.ts";

export const TOPIC = "old";
export const SEGMENT_BYTES = 64 * 2 ** 20;
const COUNTS = Array.from({ length: 100 }, (_, at) => at < 2 ? 1 : [2, 1, 3, 1][(at - 2) % 4]);
export const CYCLE_MESSAGES = COUNTS.reduce((sum, count) => sum + count);
const CYCLES_PER_APPEND = 10;
/** The last segment always has this many batches, so that each restart replays the same amount. */
const REPLAYED_BATCHES = 400_000;
const LOG_TO_STATE_RATIO = 8;

function batchAt(position: number, count: number, options?: FinishOptions): Uint8Array {
  const builder = new BatchBuilder(128);
  for (let at = 0; at < count; at += 1) builder.add(null, Uint8Array.of(position + at), Date.now());
  return builder.finish(options);
}

function openPartition(root: string): LogStore {
  const disk = new DenoDisk(root);
  const { directory, identity } = listGroups(disk)
    .find(({ directory }) => readReplicaManifest(disk, directory)?.topic === TOPIC)!;
  const options = { directory, identity: identity!, bootstrap: null, segmentBytes: SEGMENT_BYTES };
  return openSegmentLog(disk, options);
}

function replayed(store: LogStore, machine: PartitionMachine): AppliedState {
  const { baseMembership: membership, hardState } = store.recovered;
  const meta = store.snapshots().at(-1) ?? { last: { index: 0, term: 0 }, timeMs: 0, membership };
  machine.history.attach(store.history);
  using reader = store.openSnapshot(meta.last.index);
  if (reader !== null) restoreState(machine, reader.parts());
  const state = new AppliedState(machine, meta);
  while (state.index < store.lastIndex()) {
    for (const entry of store.read(state.index + 1, 2 ** 20)) state.apply(entry, hardState.term);
  }
  return state;
}

/** Replicas stop at different entries, so this copies the newest log's. Returns that log. */
function aligned(stores: readonly LogStore[], term: number): LogStore {
  const lastTerm = (store: LogStore) => store.termAt(store.lastIndex())!;
  const [newest, ...others] = stores.toSorted((one, other) =>
    lastTerm(other) - lastTerm(one) || other.lastIndex() - one.lastIndex()
  );
  // In a term of their own, the new entries conflict with none that a replica has known.
  for (const store of stores) store.append({ ...store.recovered.hardState, term, vote: null }, []);
  for (const store of others) {
    let index = Math.min(store.lastIndex(), newest.lastIndex());
    while (store.termAt(index) !== newest.termAt(index)) index -= 1;
    for (; index < newest.lastIndex(); index = store.lastIndex()) {
      store.append(null, newest.read(index + 1, 2 ** 20));
    }
  }
  return newest;
}

function commit(writers: readonly SnapshotWriter[], parts: Iterable<Uint8Array>): number {
  for (const part of parts) for (const writer of writers) writer.write(part);
  for (const writer of writers) writer.commit();
  return writers[0].size;
}

/** Returns the size of the checkpoint. */
function checkpoint(
  stores: readonly LogStore[],
  machine: PartitionMachine,
  state: AppliedState,
): number {
  const bytes = commit(stores.map((store) => store.beginSnapshot(state.meta)), machine.freeze());
  const moves = machine.history.movesAt(state.index);
  for (let move = moves.next(state.level); move !== null; move = moves.next(state.level)) {
    commit(stores.map(({ history }) => history.begin(move.file)), [move.content]);
    move.finish();
  }
  return bytes;
}

/** Returns a function that returns the commands of the next cycle. */
function cyclesOf(producerId: number): () => readonly Uint8Array[] {
  let position = 2;
  const plain = COUNTS.slice(2).map((count) => batchAt((position += count) - count, count));
  const commands = [EMPTY_BYTES, EMPTY_BYTES, EMPTY_BYTES, EMPTY_BYTES, ...plain];
  let sequence = 0;
  return () => {
    for (const at of [0, 1]) {
      const options = {
        producerId,
        producerEpoch: 0,
        baseSequence: sequence,
        isTransactional: true,
      };
      const decision = { term: 1, index: sequence += 1 };
      const ended = [{ producerId, producerEpoch: 0, decision, commit: at === 1 }];
      commands[2 * at] = batchAt(at, 1, options);
      commands[2 * at + 1] = encodeCommand({ kind: "close", ended, beganAt: null });
    }
    return commands;
  };
}

export interface OffsetRange {
  readonly from: number;
  readonly to: number;
}

/** Appends `batches` batches to the partition in the data directories of all its brokers. */
export function generate(roots: readonly string[], batches: number): OffsetRange {
  const stores = roots.map(openPartition);
  const term = 1 + Math.max(...stores.map(({ recovered }) => recovered.hardState.term));
  const store = aligned(stores, term);
  const machine = new PartitionMachine();
  const state = replayed(store, machine);
  const from = machine.endOffset;
  const nextCycle = cyclesOf(1_000_000 + state.index);
  let dueAtBytes = 0;
  for (let left = batches; left > 0; left -= CYCLES_PER_APPEND * COUNTS.length) {
    if (left === REPLAYED_BATCHES) stores.forEach((one) => one.roll());
    const timeMs = Math.max(Date.now(), state.meta.timeMs);
    const entries: Entry[] = [];
    let { index } = state;
    for (let cycle = 0; cycle < CYCLES_PER_APPEND; cycle += 1) {
      for (const data of nextCycle()) {
        entries.push({ index: index += 1, term, timeMs, kind: EntryKind.command, data });
      }
    }
    for (const one of stores) one.append(null, entries);
    const startsSegment = store.segmentStarts().at(-1)!.first === state.index + 1;
    if (startsSegment && (left === REPLAYED_BATCHES || store.bytes() >= dueAtBytes)) {
      dueAtBytes = store.bytes() + LOG_TO_STATE_RATIO * checkpoint(stores, machine, state);
    }
    for (const entry of entries) state.apply(entry, term);
  }
  for (const one of stores) one.close();
  const to = from + batches / COUNTS.length * CYCLE_MESSAGES;
  if (machine.endOffset === to) return { from, to };
  throw new Error(`Cannot generate the batches: they end at ${machine.endOffset} instead of ${to}`);
}
