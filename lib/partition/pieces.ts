/**
 * PURE. This module converts between a large batch and its log entries. The batch is cut into
 * `piece` commands of one mebibyte, which are followed by one `large_batch` command that applies
 * it. Log entries, replication messages and journal records thus keep their usual sizes.
 *
 * The leader appends all these entries at once. Raft's log matching property then guarantees that
 * the pieces precede the last command in every log that has it, so the state machine keeps no state
 * for them. Pieces without a last command remain after a leader change, and get no offsets. The
 * offset index names the first piece, so a log that starts after it has none of the batch.
 */

import { TrilogError } from "../base/errors.ts";
import {
  BATCH_HEADER_BYTES,
  type BatchHeader,
  readDetachedHeader,
} from "../protocol/batch/batch_header.ts";
import { limits } from "../base/limits.ts";
import {
  type CommandOf,
  decodeCommand,
  encodeCommand,
  isBatch,
  type PartitionCommand,
} from "./commands.ts";

const PIECE_BYTES = 1024 * 1024;
/** The maximum number of log entries of one batch. */
export const MAX_BATCH_ENTRIES = Math.ceil(limits.largeBatchBytes / PIECE_BYTES) + 1;

/** A produced batch, or a command that contains a batch. */
export type BatchProposal =
  | { readonly kind: "batch"; readonly batch: Uint8Array }
  | CommandOf<"append_unique">
  | CommandOf<"append_resumed">
  | CommandOf<"place">
  | (CommandOf<"restore_at"> & { readonly batch: Uint8Array });

/** Returns the data of the log entries of a large batch. */
export function entriesOfLarge(proposal: BatchProposal): Uint8Array[] {
  const { batch } = proposal;
  const pieces = Array.from({ length: pieceCount(batch.length) }, (_, number) => {
    const bytes = batch.subarray(number * PIECE_BYTES, (number + 1) * PIECE_BYTES);
    return encodeCommand({ kind: "piece", number, bytes });
  });
  const header = batch.slice(0, BATCH_HEADER_BYTES);
  const entry = proposal.kind === "batch" ? header : encodeCommand({ ...proposal, batch: header });
  return [...pieces, encodeCommand({ kind: "large_batch", pieces: pieces.length, entry })];
}

function pieceCount(sizeBytes: number): number {
  return Math.ceil(sizeBytes / PIECE_BYTES);
}

/** Returns the header of the large batch that begins in an entry, or null if none begins there. */
export function largeHeaderIn(data: Uint8Array): BatchHeader | null {
  const command = commandIn(data);
  const isFirstPiece = command?.kind === "piece" && command.number === 0;
  return isFirstPiece ? readDetachedHeader(command.bytes) : null;
}

/** Returns the number of preceding entries that belong to the same batch as an entry. */
export function entriesBefore(data: Uint8Array): number {
  const command = commandIn(data);
  if (command?.kind === "piece") return command.number;
  return command?.kind === "large_batch" ? command.pieces : 0;
}

/**
 * Joins the pieces of a batch into `batch`, which must have its size. `dataOf` returns the data of
 * the entry with the given distance from the first piece.
 */
export function joinPieces(batch: Uint8Array, dataOf: (number: number) => Uint8Array): void {
  for (let number = 0; number < pieceCount(batch.length); number += 1) {
    const piece = commandIn(dataOf(number));
    if (piece?.kind !== "piece" || piece.number !== number) {
      throw new TrilogError("malformed", `Cannot read batch: its piece ${number} is missing`);
    }
    batch.set(piece.bytes, number * PIECE_BYTES);
  }
}

function commandIn(data: Uint8Array): PartitionCommand | null {
  return data.length === 0 || isBatch(data) ? null : decodeCommand(data);
}
