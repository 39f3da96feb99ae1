/** This test reads a journal with more batches than a function call can have arguments. */

import { assertEquals } from "@std/assert";
import type { Disk, DiskFile } from "../../../lib/consensus/storage/disks/disk.ts";
import { Magic, preamble } from "../../../lib/consensus/storage/file_format.ts";
import { openDataDirectory } from "../../../lib/consensus/storage/directory/identity.ts";
import {
  BatchWriter,
  journalSeed,
  PAGE_BYTES,
} from "../../../lib/consensus/storage/journal/journal_batch.ts";
import { withJournal } from "../../../lib/consensus/storage/journal/journal_view.ts";
import { journalFile } from "../../../lib/consensus/storage/directory/layout.ts";
import { directory, opening, openLog } from "./fixtures.ts";
import { JournalDisk } from "./journal_disk.ts";

/**
 * Returns a journal file for the first start of `r1`, in which each page is a batch with one byte
 * for a segment.
 */
function smallBatches(count: number): DiskFile {
  const seed = journalSeed({ replicaId: "r1", startCounter: 1 }, 1);
  const writer = new BatchWriter();
  const bytes = new Uint8Array(1);
  const page = (at: number) => {
    if (at === 0) return preamble(Magic.journal);
    const part = { directory: 1, segment: 1, position: 9_999 + at, length: 1, bytes };
    return writer.build({ seed, position: at * PAGE_BYTES }, at, 1, [part]);
  };
  const file = Object.create(new JournalDisk(new Map([["file", bytes]])).open("file", "read"));
  file.size = () => (count + 1) * PAGE_BYTES;
  file.readAt = (position: number, into: Uint8Array) => {
    for (let at = 0; at < into.length; at += PAGE_BYTES) {
      into.set(page((position + at) / PAGE_BYTES).subarray(0, into.length - at), at);
    }
    return into.length;
  };
  return file;
}

Deno.test("a large journal may hold any number of small batches", () => {
  const disk = new JournalDisk();
  openDataDirectory(disk, opening);
  openLog(disk).close();
  const segment = `${directory}/00000001-0000000000000001.segment`;
  const large: Disk = Object.create(disk);
  large.exists = (path) => path === journalFile(1) || disk.exists(path);
  large.open = (path, mode) =>
    path === journalFile(1) ? smallBatches(150_000) : disk.open(path, mode);
  assertEquals(withJournal(large).open(segment, "read").size(), 160_000);
});
