/**
 * This module derives message ids, sequence numbers and receipt handles from the partition and the
 * offset of a message.
 */

import { createHash } from "node:crypto";
import { charactersOf } from "../../../base/encoding/bytes.ts";
import { crc32c } from "../../../base/encoding/crc32c.ts";
import type { Receipt } from "../../../protocol/mod.ts";
import { SqsError } from "../errors.ts";
import { bytesOfToken, quoted } from "./parameters.ts";

const HEX_BYTES = Array.from({ length: 256 }, (_, byte) => byte.toString(16).padStart(2, "0"));
const MAX_CACHED_PARTITIONS = 10_000;
const MAX_HANDLE_CHARACTERS = 1_024;
const HANDLE = /^[0-9a-f]{8} (\S+) (\d{1,15}) (\d{1,15}) (\d{1,15}) \S+$/;
const CHECKSUM_CHARACTERS = 8;
/** Handles are built in this buffer, because allocating one takes longer than the rest. */
const handleBytes = new Uint8Array(MAX_HANDLE_CHARACTERS);
const encoder = new TextEncoder();

/** The UUID of each recently used partition, so that a message id needs no hash of its own. */
const partitionUuids = new Map<string, string>();

export function sha256Of(data: string | Uint8Array): string {
  return createHash("sha256").update(data).digest("hex");
}

/** Returns the UUID that stands for a text. It has the form of a random one. */
export function uuidOf(text: string): string {
  return sha256Of(text).replace(/^(.{8})(.{4})(.{3})(.{3})(.{12}).*/, "$1-$2-4$3-8$4-$5");
}

/** Returns the id of the message at an offset. No two offsets of a partition have the same id. */
export function messageIdOf(clusterId: string, partitionId: string, offset: number): string {
  // Applications use message ids to detect duplicates, so the ids must differ between clusters. Two
  // clusters may have the same partition ids, so the key includes the cluster id.
  const key = `${clusterId} ${partitionId}`;
  let uuid = partitionUuids.get(key);
  if (uuid === undefined) {
    if (partitionUuids.size >= MAX_CACHED_PARTITIONS) partitionUuids.clear();
    partitionUuids.set(key, uuid = uuidOf(key));
  }
  const first = scrambled(offset ^ parseInt(uuid.slice(0, 8), 16));
  const last = scrambled(first ^ Math.floor(offset / 2 ** 32) ^ parseInt(uuid.slice(28), 16));
  return hexWord(first) + uuid.slice(8, 28) + hexWord(last);
}

/**
 * Mixes the bits of a 32-bit word without mapping two words to the same result. The ids of adjacent
 * messages then differ in their first digits, which are often all that a log shows.
 */
function scrambled(word: number): number {
  const product = Math.imul(word ^ word >>> 16, 0x9e3779b1);
  return product ^ product >>> 15;
}

function hexWord(word: number): string {
  return HEX_BYTES[word >>> 24] + HEX_BYTES[word >>> 16 & 0xff] + HEX_BYTES[word >>> 8 & 0xff] +
    HEX_BYTES[word & 0xff];
}

/** Like Amazon's, the numbers have twenty digits, so they can also be compared as text. */
export function sequenceNumberOf(offset: number): string {
  return `1${String(offset).padStart(19, "0")}`;
}

/** A handle has a checksum, so that a damaged one cannot delete another message. */
export function receiptHandleOf(queue: string, receipt: Receipt): string {
  const { partitionId, offset, attempt, receivedAtMs } = receipt;
  const text = `00000000 ${partitionId} ${offset} ${attempt} ${receivedAtMs} ${queue}`;
  const { written } = encoder.encodeInto(text, handleBytes);
  const checksum = hexWord(crc32c(handleBytes, CHECKSUM_CHARACTERS, written));
  for (let at = 0; at < CHECKSUM_CHARACTERS; at += 1) handleBytes[at] = checksum.charCodeAt(at);
  return handleBytes.subarray(0, written).toBase64({ alphabet: "base64url", omitPadding: true });
}

/** Throws `ReceiptHandleIsInvalid` unless the handle was made for a queue of this name. */
export function receiptOf(queue: string, handle: string): Receipt {
  const bytes = handle.length > MAX_HANDLE_CHARACTERS ? null : bytesOfToken(handle, "base64url");
  const match = bytes && HANDLE.exec(charactersOf(bytes));
  if (match !== null) {
    const [offset, attempt, receivedAtMs] = [+match[2], +match[3], +match[4]];
    const receipt = { partitionId: match[1], offset, attempt, receivedAtMs };
    if (receiptHandleOf(queue, receipt) === handle) return receipt;
  }
  const message = `The input receipt handle "${quoted(handle)}" is not a valid receipt handle.`;
  throw new SqsError("ReceiptHandleIsInvalid", message);
}
