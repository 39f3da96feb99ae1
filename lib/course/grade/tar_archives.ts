/** This module reads the regular files of a tar archive, which may be compressed with gzip. */

import * as zlib from "node:zlib";
import { Parser } from "tar/core";

export interface TarFile {
  /** The name as the archive gives it, which may point anywhere. */
  readonly name: string;
  readonly content: Uint8Array;
}

const REGULAR_FILES = ["File", "OldFile", "ContiguousFile"];
const MAGIC = "ustar";
const MAGIC_OFFSET = 257;

/** The oldest format has no signature, so it is recognised only if it is compressed. */
export function isTar(data: Uint8Array): boolean {
  const magic = data.subarray(MAGIC_OFFSET, MAGIC_OFFSET + MAGIC.length);
  return isGzip(data) || String.fromCharCode(...magic) === MAGIC;
}

function isGzip(data: Uint8Array): boolean {
  return data[0] === 0x1f && data[1] === 0x8b;
}

/**
 * Returns the files without the links and devices, or null if the archive inflates to more than
 * `maxBytes`. Throws if it is damaged.
 */
export function filesInTar(data: Uint8Array, maxBytes: number): TarFile[] | null {
  const tar = isGzip(data) ? inflated(data, maxBytes) : data;
  if (tar === null) return null;
  const parser = new Parser({ strict: true });
  parser.push(tar);
  parser.end();
  const files: TarFile[] = [];
  for (let event = parser.next(); event !== undefined; event = parser.next()) {
    if (event.type !== "entry" || !REGULAR_FILES.includes(event.entry.type)) continue;
    const { path, size } = event.entry;
    files.push({ name: path, content: tar.subarray(parser.offset, parser.offset + size) });
  }
  return files;
}

function inflated(data: Uint8Array, maxOutputLength: number): Uint8Array | null {
  try {
    return zlib.gunzipSync(data, { maxOutputLength });
  } catch (thrown) {
    if ((thrown as { code?: string }).code === "ERR_BUFFER_TOO_LARGE") return null;
    throw thrown;
  }
}
