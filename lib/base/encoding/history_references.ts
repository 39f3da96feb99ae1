/**
 * PURE. This module encodes the header with which a state names its history files, so that it can be
 * sent, verified and trimmed without its state machine. A state may have no such header.
 *
 *      0  the byte 0xc1, which starts no MessagePack value, and "history"
 *      8  u32  length of the list of files
 *     12  the list as MessagePack, followed by the state machine's own bytes
 */

import { concatBytes, equalBytes, utf8, viewOf } from "./bytes.ts";
import * as t from "./codec.ts";
import { pack, unpack } from "./msgpack.ts";

export const historyFile = t.record({
  /** The index of the checkpoint that holds the same items. Only later ones refer to the file. */
  index: t.whole,
  /** The CRC-32 and the size of the content. */
  checksum: t.whole,
  size: t.whole,
});
export type HistoryFile = t.Decoded<typeof historyFile>;
const historyFiles = t.list(historyFile);

export type HistoryFileId = Omit<HistoryFile, "size">;

interface StoredState {
  readonly size: number;
  read(offset: number, length: number): Uint8Array;
}

/** What a state machine needs of its history files. */
export interface HistorySource {
  /** Returns up to `length` bytes of a file. Throws `corrupt` if it is damaged or missing. */
  read(file: HistoryFileId, offset: number, length: number): Uint8Array;
  /** Opens the checkpoint from which a file can be rebuilt, or returns null if it is gone. */
  openOrigin(file: HistoryFileId): (StoredState & Disposable) | null;
  /** Replaces a damaged file. If it cannot be written, its content stays in memory. */
  repair(file: HistoryFileId, content: Uint8Array): void;
}

const MARK = new Uint8Array([0xc1, ...utf8("history")]);
export const LIST_AT = MARK.length + 4;

export function encodeReferences(files: readonly HistoryFile[]): Uint8Array {
  const list = pack(historyFiles.encode(files));
  const header = concatBytes([MARK, new Uint8Array(4), list]);
  viewOf(header).setUint32(MARK.length, list.length, true);
  return header;
}

/** Returns the length of the header of a state that begins with `start`, or 0 if it has none. */
export function referencesLength(start: Uint8Array): number {
  if (start.length < LIST_AT || !equalBytes(start.subarray(0, MARK.length), MARK)) return 0;
  return LIST_AT + viewOf(start).getUint32(MARK.length, true);
}

/** Decodes a whole header. Empty bytes name no file. */
export function decodeReferences(header: Uint8Array): readonly HistoryFile[] {
  if (header.length === 0) return [];
  return historyFiles.decode(unpack(header.subarray(LIST_AT)), "history files");
}

export function readReferences(
  state: StoredState,
): { readonly files: readonly HistoryFile[]; readonly length: number } {
  const length = referencesLength(state.read(0, LIST_AT));
  return { files: decodeReferences(state.read(0, length)), length };
}
