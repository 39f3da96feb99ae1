/**
 * This module packs a folder into one file, which is a brotli-compressed MessagePack list of paths
 * and contents.
 */

import { walkSync } from "@std/fs";
import { basename, dirname, join, relative } from "@std/path";
import { brotliCompressSync, brotliDecompressSync, constants } from "node:zlib";
import { pack, unpack } from "../../lib/base/encoding/msgpack.ts";

/** The files that are not packed, which are lock files, disk space reserves and server logs. */
const EXCLUDED_FILES = /(^|\/)(lock|reserve)$|(^|\/)logs\//;

/** A broker's spare file begins with its target size. */
const SPARE_HEADER_BYTES = 8;

/** The filler of a spare file is never read and does not compress, so zeros replace it. */
function contentOf(path: string): Uint8Array {
  const bytes = Deno.readFileSync(path);
  return basename(path) === "spare" ? bytes.fill(0, SPARE_HEADER_BYTES) : bytes;
}

export function packFolder(folder: string): Uint8Array {
  const files = [...walkSync(folder, { includeDirs: false })]
    .map(({ path }) => relative(folder, path)).filter((path) => !EXCLUDED_FILES.test(path)).sort();
  const packed = pack(files.map((path) => [path, contentOf(join(folder, path))]));
  const params = { [constants.BROTLI_PARAM_LGWIN]: constants.BROTLI_MAX_WINDOW_BITS };
  return new Uint8Array(brotliCompressSync(packed, { params }));
}

/** Unpacks the output of {@link packFolder}. The files are readable only by their owner. */
export function unpackInto(folder: string, packed: Uint8Array): void {
  const files = unpack(new Uint8Array(brotliDecompressSync(packed)));
  for (const [path, bytes] of files as unknown as [string, Uint8Array][]) {
    Deno.mkdirSync(dirname(join(folder, path)), { recursive: true, mode: 0o700 });
    Deno.writeFileSync(join(folder, path), bytes, { mode: 0o600 });
  }
}
