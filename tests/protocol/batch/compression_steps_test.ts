/** This test checks that compressing a large batch does not block the event loop. */

import { assert } from "@std/assert";
import { equalBytes } from "../../../lib/base/encoding/bytes.ts";
import { compressInParts, decompress } from "../../../lib/protocol/batch/compression.ts";

Deno.test("snappy and lz4 compress at most a mebibyte in one turn", async () => {
  const bytes = new Uint8Array(2.5 * 1024 * 1024);
  for (let at = 0; at < bytes.length; at += 997) bytes[at] = at >> 8;
  for (const compression of ["snappy", "lz4"] as const) {
    let turns = 0;
    const packed = await compressInParts(compression, bytes, () => Promise.resolve(void turns++));
    assert(turns >= 3, `${compression} took ${turns} turns`);
    assert(equalBytes(decompress(compression, packed, bytes.length), bytes));
  }
});
