/** These tests check that folding a long input does not change its CRC-32C. */

import { assert, assertEquals } from "@std/assert";
import { crc32c, MIN_FOLDED_BYTES, setCrc32cFold } from "../../lib/base/encoding/crc32c.ts";
import { webAssemblyFold } from "../../lib/base/encoding/crc32c_fold.ts";
import { Prng } from "../../lib/base/prng.ts";

const random = new Prng(1);
const noise = new Uint8Array(
  Uint32Array.from({ length: 300_000 }, () => random.nextUint32()).buffer,
);

/** Returns the checksums of ranges with and without folding, and how many ranges were folded. */
function compare(bytes: Uint8Array, ranges: readonly (readonly [number, number])[]) {
  const checksums = () => ranges.map(([from, to]) => crc32c(bytes, from, to));
  const plain = checksums();
  const fold = webAssemblyFold();
  let foldedCount = 0;
  setCrc32cFold((...input) => {
    const folded = fold(...input);
    if (folded !== null) foldedCount += 1;
    return folded;
  });
  try {
    assertEquals(checksums(), plain);
  } finally {
    setCrc32cFold(null);
  }
  return foldedCount;
}

Deno.test("a folded input of any length and alignment has the checksum that the tables give", () => {
  const lengths = Array.from({ length: 400 }, () => MIN_FOLDED_BYTES + random.below(60_000));
  // These lengths end near the threshold, and near the ends of the first two parts.
  for (const middle of [MIN_FOLDED_BYTES + 40, 16_384 + 3_344, 2 * 16_384 + 3_344]) {
    for (let length = middle - 40; length <= middle + 40; length += 1) lengths.push(length);
  }
  lengths.push(1_100_003);
  const ranges = lengths.map((length) => {
    const from = random.below(1_000);
    return [from, from + length] as const;
  });
  assertEquals(compare(noise.subarray(3), ranges), ranges.length);
});

Deno.test("constant inputs are folded correctly, and short inputs are not folded", () => {
  for (const byte of [0, 0xff]) {
    const ranges = [[0, 50_000], [0, MIN_FOLDED_BYTES - 1]] as const;
    assertEquals(compare(new Uint8Array(50_000).fill(byte), ranges), 1);
  }
});

Deno.test("the tables do all the work where WebAssembly is missing or forbidden", () => {
  const original = WebAssembly;
  let attempts = 0;
  class Module {
    constructor() {
      attempts += 1;
      throw new original.CompileError("code generation is disallowed");
    }
  }
  try {
    for (const replacement of [undefined, { Module, Instance: original.Instance }]) {
      Object.assign(globalThis, { WebAssembly: replacement });
      assertEquals(compare(noise, [[0, 50_000], [1, 90_000]]), 0);
    }
  } finally {
    Object.assign(globalThis, { WebAssembly: original });
  }
  assert(attempts === 1, "a refused compilation is not repeated");
});
