/**
 * This module salvages a corrupt log in an unclean recovery. The state of the new epoch is that of
 * the newest intact checkpoint and of the entries after it, up to the first lost one. The log is
 * "cut" there, because the effect of every later entry depends on the lost one.
 *
 * Coordinator partitions and the key-value store need nothing but that state. A message partition
 * also keeps its older entries, whose offsets the state knows. The offsets of lost entries become
 * gaps. See "Salvage" in DESIGN.md.
 */

import { decodeMembership, NO_MEMBERS } from "../../consensus/raft/membership.ts";
import {
  type Entry,
  EntryKind,
  type Membership,
  type SnapshotMeta,
} from "../../consensus/raft/types.ts";
import { AppliedState } from "../../consensus/multiraft/applied_state.ts";
import { restoreState } from "../../consensus/multiraft/snapshots/state_stream.ts";
import { DamagedLog, type IndexRange } from "../../consensus/storage/recovery/damaged_log.ts";
import type { LogSource, SnapshotSource } from "../../consensus/storage/recovery/log_copy.ts";
import { openSnapshotFile } from "../../consensus/storage/snapshots/snapshot_format.ts";
import type { LogDirectory } from "../../consensus/storage/store.ts";
import { EMPTY_BYTES } from "../../base/encoding/bytes.ts";
import { levelOf } from "../../base/levels.ts";
import { commandKindOf, decodeCommand, encodeCommand } from "../../partition/commands.ts";
import { PartitionMachine } from "../../partition/machine.ts";
import { entriesBefore } from "../../partition/pieces.ts";
import type { SalvageResponse } from "../../protocol/mod.ts";
import type { ServerLimits } from "../../base/server_limits.ts";
import { HistoryFiles } from "../../consensus/storage/snapshots/history_files.ts";

export interface Salvage {
  readonly outcome: SalvageResponse;
  /** The log that the new epoch copies. */
  readonly source: LogSource;
}

const EMPTY_STATE: SnapshotMeta = {
  last: { index: 0, term: 0 },
  timeMs: 0,
  membership: NO_MEMBERS,
};

/** Reads the whole log and determines what can be kept. It changes no file. */
export async function planSalvage(
  logDir: LogDirectory,
  holdsMessages: boolean,
  yieldNow: () => Promise<void>,
  limits: ServerLimits,
): Promise<Salvage> {
  const log = await DamagedLog.scan(logDir, yieldNow);
  const machine = holdsMessages ? await restoreUsable(log, limits, yieldNow) : null;
  const start = log.checkpoint ?? EMPTY_STATE;
  const ranges = log.intactRanges();
  const next = start.last.index + 1;
  const cut = ranges.find(({ first, last }) => first <= next && next <= last)?.last ?? next - 1;
  const later = ranges.filter(({ first }) => first > cut);
  const end = cut < next ? start : metaOf(log.read(cut)[0], start);
  const outcome = {
    lastTerm: end.last.term,
    lastIndex: cut,
    endOffset: 0,
    lostOffsets: [],
    isCut: cut < log.lastIndex || log.hasInvalidEnd || log.lastIndex === 0,
    droppedEntries: later.reduce((sum, { first, last }) => sum + last - first + 1, 0),
  };
  if (machine === null) {
    const openBase = () => openSnapshotFile(logDir, start.last);
    const read = (from: number) => log.read(from).filter(({ index }) => index <= cut);
    return { outcome, source: sourceOf(log, { base: log.checkpoint, end, openBase, read }) };
  }
  const state = new AppliedState(machine, start);
  for await (const entry of entriesOf(log, [{ first: next, last: cut }], yieldNow)) {
    state.apply(entry, log.term);
  }
  const { startOffset, membership } = await applyCleanup(
    machine,
    state.meta.membership,
    entriesOf(log, later, yieldNow),
  );
  // Their outcomes may be lost, and the next commit of the same producer would then commit them.
  if (outcome.isCut) machine.abortOpenTransactions();
  const whole = ranges.map((range) => withoutPartialBatch(log, range));
  const lostOffsets = machine.keepOnly(whole, startOffset);
  return {
    outcome: { ...outcome, endOffset: machine.endOffset, lostOffsets },
    source: messagesSource(log, machine, { ...state.meta, membership }),
  };
}

/** Restores the newest checkpoint whose history can be read, and makes it the log's checkpoint. */
async function restoreUsable(
  log: DamagedLog,
  limits: ServerLimits,
  yieldNow: () => Promise<void>,
): Promise<PartitionMachine> {
  const files = new HistoryFiles(log.logDir, "read");
  const firstIndex = log.intactRanges().at(0)?.first ?? Infinity;
  while (log.checkpoint !== null) {
    const machine = new PartitionMachine(limits);
    machine.history.attach(files);
    using reader = openSnapshotFile(log.logDir, log.checkpoint.last);
    restoreState(machine, reader.parts());
    if (await machine.history.salvage(firstIndex, yieldNow)) return machine;
    await log.rejectCheckpoint(yieldNow);
  }
  return new PartitionMachine(limits);
}

async function* entriesOf(
  log: DamagedLog,
  ranges: readonly IndexRange[],
  yieldNow: () => Promise<void>,
): AsyncGenerator<Entry, void, void> {
  for (const { first, last } of ranges) {
    for (let next = first; next <= last;) {
      const entries = log.read(next).filter(({ index }) => index <= last);
      next += entries.length;
      yield* entries;
      await yieldNow();
    }
  }
}

/**
 * Applies the deletions and the copies of compaction that follow the cut. They name their offsets,
 * so they do not depend on the lost entry, and the originals of the copies may be gone. Returns the
 * offset before which messages were deleted on purpose, and the membership with the final level.
 */
async function applyCleanup(
  machine: PartitionMachine,
  membership: Membership,
  entries: AsyncIterable<Entry>,
): Promise<{ startOffset: number; membership: Membership }> {
  let { startOffset } = machine;
  for await (const { index, term, timeMs, kind, data } of entries) {
    if (kind === EntryKind.membership) membership = decodeMembership(data);
    const command = kind === EntryKind.command ? innerKindOf(data) : null;
    if (command !== "place" && command !== "trim" && command !== "delete_before") continue;
    const [before, level] = [machine.startOffset, levelOf(membership)];
    const context = { index, term, timeMs, level, isOfFirstRelease: machine.isOfFirstRelease };
    machine.apply(command === "delete_before" ? upToEnd(data, machine) : data, context);
    if (command !== "place" && machine.startOffset > before) startOffset = machine.startOffset;
  }
  return { startOffset, membership };
}

/** Limits a deletion to the end offset, because the state machine refuses one beyond it. */
function upToEnd(data: Uint8Array, { endOffset }: PartitionMachine): Uint8Array {
  const command = decodeCommand(data);
  const isBeyond = command.kind === "delete_before" && command.offset > endOffset;
  return isBeyond ? encodeCommand({ ...command, offset: endOffset }) : data;
}

function innerKindOf(data: Uint8Array): ReturnType<typeof commandKindOf> {
  const kind = commandKindOf(data);
  const command = kind === "large_batch" ? decodeCommand(data) : null;
  return command?.kind === "large_batch" ? commandKindOf(command.entry) : kind;
}

/** Shortens a range that ends within the pieces of a large batch. */
function withoutPartialBatch(log: DamagedLog, { first, last }: IndexRange): IndexRange {
  const [{ data }] = log.read(last);
  const isPiece = commandKindOf(data) === "piece";
  return { first, last: isPiece ? last - entriesBefore(data) - 1 : last };
}

/**
 * Returns a log whose base already holds the final state, and whose entries are no-ops that still
 * carry their batches. Replaying them as commands would shift the offsets after each lost entry.
 */
function messagesSource(
  log: DamagedLog,
  machine: PartitionMachine,
  final: SnapshotMeta,
): LogSource {
  const { lowestIndex } = machine;
  const state = machine.snapshot();
  const read = (from: number) =>
    log.read(from).map(({ kind, data, ...entry }): Entry => ({
      ...entry,
      kind: EntryKind.noop,
      data: kind === EntryKind.membership ? EMPTY_BYTES : data,
    }));
  let [base, end] = [final, final];
  if (lowestIndex !== Infinity) {
    // The first entry of a log is never a batch, so the base has an index above 0.
    base = metaOf({ ...log.read(lowestIndex)[0], index: lowestIndex - 1 }, final);
    const lastIntact = log.intactRanges().at(-1)!.last;
    end = metaOf(log.read(lastIntact)[0], final);
  }
  const openBase = () => ({ meta: base, parts: () => [state], close() {} });
  return sourceOf(log, { base: base.last.index === 0 ? null : base, end, openBase, read });
}

function metaOf({ index, term, timeMs }: Entry, { membership }: SnapshotMeta): SnapshotMeta {
  return { last: { index, term }, timeMs, membership };
}

interface SourceParts {
  readonly base: SnapshotMeta | null;
  /** The position and timestamp of the last entry to copy. */
  readonly end: Pick<SnapshotMeta, "last" | "timeMs">;
  readonly openBase: () => SnapshotSource;
  readonly read: (from: number) => Entry[];
}

function sourceOf(log: DamagedLog, { base, end, openBase, read }: SourceParts): LogSource {
  return {
    recovered: {
      hardState: { term: log.term, vote: null, commit: 0 },
      snapshot: base,
      last: end.last,
      lastTimeMs: end.timeMs,
      baseMembership: (base ?? EMPTY_STATE).membership,
    },
    firstIndex: () => (base?.last.index ?? 0) + 1,
    exportSnapshot: openBase,
    read,
    close() {},
  };
}
