/** These tests check in which unit a disk counts its free blocks. */

import { assert, assertEquals } from "@std/assert";
import { statfsSync } from "node:fs";
import { blockBytesOf } from "../../../lib/base/platform/deno_block_size.ts";
import { denoFiles } from "../../../lib/base/platform/deno_files.ts";
import { nodeFiles } from "../../../lib/base/platform/system_node_files.ts";
import { FileDisk } from "../../../lib/consensus/storage/disks/system_file_disk.ts";
import { findProgram, outputOf } from "../../../tools/harness/programs.ts";

const DIRECTORY = import.meta.dirname!;
const stat = Deno.build.os === "linux" ? findProgram("stat") : null;

Deno.test("the free space is counted in the file system's blocks, not in its transfers", () => {
  const freeBytesWith = (blockBytes: number | null) =>
    new FileDisk(DIRECTORY, () => {}, { ...denoFiles(), blockBytesOf: () => blockBytes }, "--data")
      .freeBytes()!;
  // Other programs change the free space between the two readings.
  const ratio = freeBytesWith(null) / freeBytesWith(statfsSync(DIRECTORY).bsize / 256);
  assert(ratio > 128 && ratio < 512, String(ratio));
});

Deno.test("the block size is the one that `stat` prints", { ignore: stat === null }, async () => {
  const printed = await outputOf([stat!, "--file-system", "--format=%S", DIRECTORY]);
  assertEquals(blockBytesOf(DIRECTORY), Number(printed));
  assertEquals(blockBytesOf(`${DIRECTORY}/missing`), null);
});

Deno.test("under Node.js too, the block size is the one that `stat` prints", {
  ignore: stat === null,
}, async () => {
  const printed = await outputOf([stat!, "--file-system", "--format=%S", DIRECTORY]);
  assertEquals(nodeFiles(null).blockBytesOf(DIRECTORY), Number(printed));
});
