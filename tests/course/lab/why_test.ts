/**
 * These tests check that the lab's explanations refer to existing files, and that the page's
 * checksum equals the native one.
 */

import { assertEquals } from "@std/assert";
import { existsSync } from "@std/fs";
import { join } from "@std/path";
import { crc32 as native } from "node:zlib";
import { Prng } from "../../../lib/base/prng.ts";
import { RULES } from "../../../lib/course/lab/engine/why.ts";
import { crc32 } from "../../../lib/course/lab/page/zlib.ts";

const ROOT = join(import.meta.dirname!, "../../..");

Deno.test("every explanation refers to a file in the repository", () => {
  const missing = Object.values(RULES).filter(({ file }) => !existsSync(join(ROOT, file)));
  assertEquals(missing, []);
});

Deno.test("the checksum in the page equals the native one, in one piece and in two", () => {
  const random = new Prng(1);
  for (let length = 0; length < 300; length += 7) {
    const bytes = Uint8Array.from({ length }, () => random.below(256));
    const cut = random.below(length + 1);
    assertEquals(crc32(bytes), native(bytes));
    assertEquals(crc32(bytes.subarray(cut), crc32(bytes.subarray(0, cut))), native(bytes));
  }
});
