/**
 * This module packs a folder into one file, which is a brotli-compressed MessagePack list of paths
 * and contents.
 */

import { assertEquals } from "@std/assert";
import { existsSync, walkSync } from "@std/fs";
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

type PackedFile = [path: string, content: Uint8Array];

/** A release may store over 300 MB, and the tests of one release follow each other. */
let latest: { readonly file: string; readonly files: readonly PackedFile[] } | undefined;

function filesIn(file: string): readonly PackedFile[] {
  if (latest?.file !== file) {
    const packed = brotliDecompressSync(Deno.readFileSync(file));
    const bytes = new Uint8Array(packed.buffer, packed.byteOffset, packed.length);
    latest = { file, files: unpack(bytes) as unknown as PackedFile[] };
  }
  return latest.files;
}

/**
 * Unpacks a file that holds the output of {@link packFolder}, or only the top-level entries in
 * `names`. The files are readable only by their owner.
 */
export function unpackInto(folder: string, file: string, names?: readonly string[]): void {
  const chosen = filesIn(file).filter(([path]) => names?.includes(path.split("/")[0]) ?? true);
  for (const [path, bytes] of chosen) {
    Deno.mkdirSync(dirname(join(folder, path)), { recursive: true, mode: 0o700 });
    Deno.writeFileSync(join(folder, path), bytes, { mode: 0o600 });
  }
  // A server would start without a missing directory, as if it were new.
  const missing = names?.filter((name) => !existsSync(join(folder, name))) ?? [];
  assertEquals(missing, [], `${file} lacks entries`);
}
