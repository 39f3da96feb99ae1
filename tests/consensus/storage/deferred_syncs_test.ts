/** These tests check syncs that are deferred and performed together. */

import { assertEquals, assertRejects } from "@std/assert";
import { TrilogError } from "../../../lib/base/errors.ts";
import { DeferredSyncs } from "../../../lib/consensus/storage/disks/deferred_syncs.ts";
import { replaceFile } from "../../../lib/consensus/storage/file_format.ts";
import { JournalDisk } from "./journal_disk.ts";

const bytes = new Uint8Array([1, 2, 3]);

function after(disk: JournalDisk): string[] {
  return [...disk.imageAfter(disk.count, { kind: "lost" })]
    .map(([path, content]) => `${path} ${content.length}`).sort();
}

Deno.test("deferred syncs are durable after a flush, and not before", async () => {
  const disk = new JournalDisk();
  const syncs = new DeferredSyncs(disk);
  syncs.defer(() => replaceFile(syncs, "", "a", bytes));
  replaceFile(syncs, "", "b", bytes);
  syncs.defer(() => replaceFile(syncs, "", "gone", bytes));
  syncs.remove("gone");
  assertEquals(after(disk).includes("a 3"), false);
  await syncs.flush();
  assertEquals(after(disk), ["a 3", "b 3"]);
});

Deno.test("a deferred sync that fails is reported once by the flush", async () => {
  const disk = new JournalDisk();
  const syncs = new DeferredSyncs(disk);
  syncs.defer(() => replaceFile(syncs, "", "a", bytes));
  disk.failSyncs = true;
  await assertRejects(() => syncs.flush(), TrilogError);
  disk.failSyncs = false;
  await syncs.flush();
});
