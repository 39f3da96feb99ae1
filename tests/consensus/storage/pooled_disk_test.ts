/** These tests check that a pooled disk transparently supports more files than descriptors. */

import { assert, assertEquals } from "@std/assert";
import { textOf, utf8 } from "../../../lib/base/encoding/bytes.ts";
import { Prng } from "../../../lib/base/prng.ts";
import {
  type Disk,
  type DiskFile,
  NoDescriptorError,
} from "../../../lib/consensus/storage/disks/disk.ts";
import { readOrCorrupt } from "../../../lib/consensus/storage/recovery/corrupt_file.ts";
import { PooledDisk } from "../../../lib/consensus/storage/disks/pooled_disk.ts";
import { allEntries, command, commands, openLog, storeSnapshot } from "./fixtures.ts";
import { JournalDisk } from "./journal_disk.ts";
import { before } from "./hooks.ts";
import { codeOf, throwsWith } from "../../support/refusals.ts";

/** A disk that counts its open files and limits them like a process. */
class CountingDisk extends JournalDisk {
  openFiles = 0;
  peakOpen = 0;
  limit = Infinity;

  override open(path: string, mode: "read" | "write" | "create"): DiskFile {
    if (this.openFiles >= this.limit) throw new NoDescriptorError("open", path, null);
    const file = super.open(path, mode);
    this.openFiles += 1;
    this.peakOpen = Math.max(this.peakOpen, this.openFiles);
    before(file, "close", () => this.openFiles -= 1);
    return file;
  }
}

const text = (file: DiskFile) => {
  const bytes = new Uint8Array(file.size());
  file.readAt(0, bytes);
  return textOf(bytes);
};

function create(disk: Disk, path: string, content = path): DiskFile {
  const file = disk.open(path, "create");
  file.writeAt(0, utf8(content));
  file.syncNow();
  return file;
}

Deno.test("many logs work with few descriptors, and all of them recover", () => {
  const inner = new CountingDisk();
  const pool = new PooledDisk(inner, 3);
  const random = new Prng(5);
  const open = (group: number) =>
    openLog(pool, { segmentBytes: 900, group: `p/${group}/0`, directory: `groups/${group}` });
  const logs = Array.from({ length: 12 }, (_, group) => open(group));
  const written = logs.map(() => 0);
  for (let round = 0; round < 400; round += 1) {
    const group = random.below(logs.length);
    const next = written[group] + 1;
    logs[group].append({ term: 1, vote: "r1", commit: written[group] }, [command(next, 1)]);
    written[group] = next;
    if (random.chance(0.5)) logs[group].syncNow();
    if (random.chance(0.2)) assertEquals(allEntries(logs[group]), commands(1, next, 1));
    if (random.chance(0.1)) logs[group].mark();
  }
  assert(inner.peakOpen <= 5, `${inner.peakOpen} files were open at a time`);
  logs.forEach((log) => log.close());
  assertEquals(inner.openFiles, 0, "closed files have no descriptor");
  written.forEach((last, group) => {
    const again = open(group);
    assertEquals(allEntries(again), commands(1, last, 1));
    again.close();
  });
});

Deno.test("a file with unsynced writes is synced before its descriptor is closed", () => {
  const inner = new CountingDisk();
  const pool = new PooledDisk(inner, 1);
  const file = pool.open("a", "create");
  file.writeAt(0, utf8("unsynced"));
  const syncs = inner.syncedPaths.length;
  create(pool, "b");
  assertEquals(inner.syncedPaths.length - syncs, 2, "one more than b needs");
  assertEquals(text(file), "unsynced");
  inner.failSyncs = true;
  file.syncNow();
});

Deno.test("a sync that fails while a descriptor is being reclaimed affects only that file's user", () => {
  const inner = new CountingDisk();
  const pool = new PooledDisk(inner, 1);
  const file = pool.open("a", "create");
  file.writeAt(0, utf8("lost"));
  inner.failSyncs = true;
  const other = pool.open("b", "create");
  inner.failSyncs = false;
  other.writeAt(0, utf8("kept"));
  assertEquals(text(other), "kept");
  // A read must also fail without reporting corruption, because the written data may be lost.
  const read = () => readOrCorrupt(file, "a", 0, new Uint8Array(4));
  for (const operation of [() => file.syncNow(), () => file.writeAt(0, utf8("x")), read]) {
    throwsWith("disk_failed", operation);
  }
});

Deno.test("renamed files are found again, removed and replaced ones stay open", () => {
  const inner = new CountingDisk();
  const pool = new PooledDisk(inner, 1);
  const moved = create(pool, "d/moved", "moved");
  const removed = create(pool, "d/removed", "removed");
  const replaced = create(pool, "d/replaced", "old");
  pool.rename("d/moved", "d/elsewhere");
  pool.remove("d/removed");
  create(pool, "d/new", "new").close();
  pool.rename("d/new", "d/replaced");
  pool.rename("d", "e");
  for (let round = 0; round < 3; round += 1) {
    create(pool, `other${round}`).close();
    assertEquals([moved, removed, replaced].map(text), ["moved", "removed", "old"]);
  }
  assertEquals(text(pool.open("e/replaced", "read")), "new");
});

Deno.test("a file that is being synced keeps its descriptor until that has ended", async () => {
  const inner = new CountingDisk();
  const pool = new PooledDisk(inner, 4);
  const file = pool.open("a", "create");
  file.writeAt(0, utf8("a"));
  const synced = file.sync();
  for (const name of ["b", "c", "d", "e"]) create(pool, name);
  assertEquals([inner.openFiles, pool.descriptors], [3, 4], "the sync has a descriptor, too");
  await synced;
  assertEquals(text(file), "a");
  for (const name of ["f", "g", "h"]) create(pool, name);
  assertEquals(pool.descriptors, 4);
});

Deno.test("if many files are synced together, most are synced synchronously", async () => {
  const inner = new CountingDisk();
  const pool = new PooledDisk(inner, 8);
  const files = Array.from({ length: 20 }, (_, at) => pool.open(`f${at}`, "create"));
  for (const file of files) file.writeAt(0, utf8("x"));
  const syncs = files.map((file) => file.sync());
  assert(pool.descriptors <= 10, `${pool.descriptors} descriptors`);
  await Promise.all(syncs);
  const after = inner.afterPowerLoss();
  assertEquals(after.list("").length, 0, "no directory was synced");
  assertEquals(files.map(text), files.map(() => "x"));
});

Deno.test("if the process runs out of descriptors, the pool closes its own", () => {
  const inner = new CountingDisk();
  const pool = new PooledDisk(inner, 100);
  const files = Array.from({ length: 10 }, (_, at) => create(pool, `f${at}`));
  inner.limit = inner.openFiles;
  assertEquals(text(pool.open("f0", "read")), "f0");
  files.forEach((file, at) => assertEquals(text(file), `f${at}`));
  inner.limit = 0;
  files.forEach((file) => file.close());
  throwsWith("disk_full", () => pool.open("f0", "read"));
  inner.limit = 1;
  assertEquals(text(pool.open("f0", "read")), "f0", "it goes on when there is one again");
});

Deno.test("a log refuses entries while no file can be opened, and recovers automatically", () => {
  const inner = new CountingDisk();
  const log = openLog(new PooledDisk(inner, 4), { segmentBytes: 500 });
  for (let index = 1; index <= 40; index += 1) log.append(null, [command(index, 1)]);
  log.syncNow();
  storeSnapshot(log, 20, 1);
  inner.limit = 0;
  const append = () => log.append(null, [command(log.lastIndex() + 1, 1)]);
  const codes = new Set(Array.from({ length: 20 }, () => codeOf(append)));
  codes.delete("none");
  assertEquals([...codes], ["disk_full"], "a new segment needs a file");
  inner.limit = Infinity;
  for (let next = log.lastIndex() + 1; next <= 60; next += 1) log.append(null, [command(next, 1)]);
  log.syncNow();
  assertEquals(allEntries(log), commands(1, 60, 1));
});

Deno.test("entries that cannot be read for lack of a descriptor are not reported as corrupt", () => {
  const inner = new CountingDisk();
  const pool = new PooledDisk(inner, 4);
  const log = openLog(pool, { segmentBytes: 500 });
  for (let index = 1; index <= 40; index += 1) log.append(null, [command(index, 1)]);
  log.syncNow();
  assertEquals(log.read(1, 1), [command(1, 1)]);
  // Other files take the log's descriptors, and then the process runs out.
  const others = Array.from({ length: 4 }, (_, at) => create(pool, `f${at}`));
  for (const file of others) file.close();
  inner.limit = 0;
  throwsWith("disk_full", () => log.read(1, 1));
  inner.limit = Infinity;
  assertEquals(log.read(1, 1), [command(1, 1)]);
});

Deno.test("a log accepts nothing more if the name of its new segment cannot be synced", () => {
  const disk = new JournalDisk();
  const log = openLog(disk, { segmentBytes: 500 });
  while (log.bytes() < 500) log.append(null, [command(log.lastIndex() + 1, 1)]);
  const heal = before(disk, "syncDirectory", (path) => {
    throw new NoDescriptorError("sync directory", path, null);
  });
  const next = command(log.lastIndex() + 1, 1);
  throwsWith("disk_failed", () => log.append(null, [next]));
  heal();
  // After a crash the new segment may be valid, and a vote written to the previous one would be
  // lost.
  const vote = { term: 9, vote: "r2", commit: 0 };
  throwsWith("disk_failed", () => log.append(vote, []));
});
