/**
 * PURE. This module encodes the header with which a state names its history files, so that it can be
 * sent, verified and trimmed without its state machine. A state may have no such header.
 *
 *      0  the byte 0xc1, which starts no MessagePack value, and "history"
 *      8  u32  length of the list of files
 *     12  the list as MessagePack, followed by the state machine's own bytes
 */

import { concatBytes, equalBytes, utf8, viewOf } from "../../../base/encoding/bytes.ts";
import * as t from "../../../base/encoding/codec.ts";
import { pack, unpack } from "../../../base/encoding/msgpack.ts";

export const historyFile = t.record({
  /** The index of the checkpoint that holds the same items. Only later ones refer to the file. */
  index: t.whole,
  /** The CRC-32 and the size of the content. */
  checksum: t.whole,
  size: t.whole,
});
export type HistoryFile = t.Decoded<typeof historyFile>;
const historyFiles = t.list(historyFile);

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
  state: { read(offset: number, length: number): Uint8Array },
): { readonly files: readonly HistoryFile[]; readonly length: number } {
  const length = referencesLength(state.read(0, LIST_AT));
  return { files: decodeReferences(state.read(0, length)), length };
}
