/**
 * This module reads a zip file at a cost that its declared sizes limit. fflate's `unzipSync` goes
 * on inflating beyond a false size, and reads the whole index again for each file.
 */

import * as zlib from "node:zlib";
import { strFromU8 } from "fflate";

interface ZipFile {
  readonly name: string;
  readonly bytes: number;
  readonly read: () => Uint8Array;
}

const END_SIGNATURE = 0x06054b50;
const LOCATOR_SIGNATURE = 0x07064b50;
const ENTRY_SIGNATURE = 0x02014b50;
const END_BYTES = 22;
const LOCATOR_BYTES = 20;
const MAX_COMMENT_BYTES = 0xffff;
/** A field with this value has its real one in the entry's Zip64 extension. */
const EXTENDED = 0xffffffff;
const ZIP64_TAG = 1;
const UTF8_FLAG = 0x800;
const STORED = 0;
const DEFLATED = 8;

/** This function and each `read` throw if the file is damaged. */
export function filesInZip(data: Uint8Array): ZipFile[] {
  const view = new DataView(data.buffer, data.byteOffset, data.length);
  const u16 = (at: number) => view.getUint16(at, true);
  const u32 = (at: number) => view.getUint32(at, true);
  const u64 = (at: number) => Number(view.getBigUint64(at, true));
  const first = Math.max(0, data.length - END_BYTES - MAX_COMMENT_BYTES);
  let end = data.length - END_BYTES;
  while (end >= first && u32(end) !== END_SIGNATURE) end -= 1;
  if (end < first) throw new Error("invalid zip data");
  const locator = end - LOCATOR_BYTES;
  const end64 = locator >= 0 && u32(locator) === LOCATOR_SIGNATURE ? u64(locator + 8) : null;
  const count = end64 === null ? u16(end + 8) : u64(end64 + 32);
  let entry = end64 === null ? u32(end + 16) : u64(end64 + 48);
  const files: ZipFile[] = [];
  while (files.length < count) {
    if (u32(entry) !== ENTRY_SIGNATURE) throw new Error("invalid zip data");
    const nameEnd = entry + 46 + u16(entry + 28);
    const extrasEnd = nameEnd + u16(entry + 30);
    let extra = nameEnd;
    while (extra < extrasEnd && u16(extra) !== ZIP64_TAG) extra += 4 + u16(extra + 2);
    let extensions = 0;
    const [size, packedSize, header] = [u32(entry + 24), u32(entry + 20), u32(entry + 42)]
      .map((value) => value === EXTENDED ? u64(extra + 4 + 8 * extensions++) : value);
    const start = header + 30 + u16(header + 26) + u16(header + 28);
    if (start + packedSize > data.length) throw new Error("invalid zip data");
    const [name, method] = [data.subarray(entry + 46, nameEnd), u16(entry + 10)];
    files.push({
      name: strFromU8(name, (u16(entry + 8) & UTF8_FLAG) === 0),
      bytes: Math.max(size, packedSize),
      read: () => unpacked(data.subarray(start, start + packedSize), method, size),
    });
    entry = extrasEnd + u16(entry + 32);
  }
  return files;
}

function unpacked(packed: Uint8Array, method: number, size: number): Uint8Array {
  if (method === STORED || packed.length === 0) return packed;
  if (method !== DEFLATED) throw new Error(`unknown compression type ${method}`);
  return zlib.inflateRawSync(packed, { maxOutputLength: Math.max(1, size) });
}
