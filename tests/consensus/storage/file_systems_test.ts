/** These tests run the real disk under Windows's rules, and on a file system without syncs. */

import { assert, assertEquals, assertRejects, assertThrows } from "@std/assert";
import { join } from "@std/path";
import { TrilogError } from "../../../lib/base/errors.ts";
import { FileSystem } from "../../../lib/base/platform/deno_file_system.ts";
import { DenoDisk, lockHolder } from "../../../lib/consensus/storage/disks/deno_disk.ts";
import { FileInUseError } from "../../../lib/consensus/storage/disks/disk.ts";
import {
  openDataDirectory,
  replayBeforeOpen,
} from "../../../lib/consensus/storage/directory/identity.ts";
import { throwsWith } from "../../support/refusals.ts";
import { stubMethods, temporaryDirectory } from "../../support/surroundings.ts";
import { WindowsFiles } from "../../support/windows_files.ts";
import { opening } from "./fixtures.ts";
import { before } from "./hooks.ts";
import { appendTo, openAt, start } from "./journaled.ts";

function diskOn(system: FileSystem): DenoDisk {
  return new DenoDisk(temporaryDirectory(), (reason) => assert(false, reason), system);
}

Deno.test("Windows: directories are synced", async () => {
  using windows = new WindowsFiles();
  const disk = diskOn(windows);
  disk.syncDirectory("");
  await disk.syncDirectories([""]);
  const unix = new DenoDisk(disk.root, undefined, new FileSystem("linux"));
  throwsWith("disk_failed", () => unix.syncDirectory(""), "Access is denied");
});

Deno.test("Windows: the holder of a data directory is named, although its lock cannot be read", () => {
  using windows = new WindowsFiles();
  const disk = diskOn(windows);
  const lock = disk.lock("lock");
  throwsWith("data_directory_locked", () => disk.lock("lock"), `process ${Deno.pid}`);
  assertEquals(lockHolder(join(disk.root, "lock"), windows), Deno.pid);
  lock.release();
  assertEquals(lockHolder(join(disk.root, "lock"), windows), null);
});

Deno.test("Windows: a call waits for a scanner, and names the cause if the scanner stays", () => {
  using windows = new WindowsFiles();
  const calls = [
    (disk) => disk.rename("a", "b"),
    (disk) => disk.rename("a/file", "file"),
    (disk) => disk.remove("a"),
    (disk) => disk.open("a/file", "write").close(),
  ];
  for (const call of calls) {
    const disk = diskOn(windows);
    disk.makeDirectory("a");
    disk.open("a/file", "create").close();
    windows.scan(join(disk.root, "a/file"), 1_500, true);
    assertThrows(() => call(disk), FileInUseError, "another program has it open");
    // A second wait would outlast the scanner.
    assertThrows(() => call(disk), FileInUseError, "another program has it open");
    windows.block(500);
    call(disk);
    disk.makeDirectory("a");
    if (!disk.exists("a/file")) disk.open("a/file", "create").close();
    for (const path of ["b", "file"]) disk.remove(path);
    windows.scan(join(disk.root, "a/file"), 500, true);
    call(disk);
  }
});

Deno.test("Windows: a journal that a scanner holds stays whole, and prevents no start", async () => {
  using windows = new WindowsFiles();
  const disk = diskOn(windows);
  const lock = disk.lock.bind(disk);
  let held;
  disk.lock = (path) => held = lock(path);
  const journaled = start(disk);
  const log = openAt(journaled, 1);
  await appendTo([log], 100);
  log.close();
  const files = disk.list("journal");
  windows.scan(join(disk.root, "journal/1"), 60_000);
  journaled.closeAndRemove();
  held.release();
  assertEquals(disk.list("journal"), files);
  await replayBeforeOpen(disk, opening);
  openDataDirectory(disk, opening).close();
  const reopened = openAt(disk, 1);
  assertEquals(reopened.lastIndex(), 1);
  reopened.close();
});

Deno.test("a file system that cannot sync is refused with the reason and a remedy", async () => {
  for (const [os, number] of [["darwin", 45], ["linux", 95], ["windows", 50]] as const) {
    const error = new Error(`Operation not supported (os error ${number})`);
    using _ = stubMethods(Deno.FsFile.prototype, {
      sync: () => Promise.reject(error),
      syncSync: () => {
        throw error;
      },
    });
    const disk = diskOn(new FileSystem(os));
    const message = `Cannot use data directory ${disk.root}: its file system cannot sync files, ` +
      "so a power failure could lose what was written. Choose a directory on a local disk with --data";
    throwsWith("disk_failed", () => openDataDirectory(disk, opening), message);
    assert(!disk.exists("identity"));
    const file = disk.open("file", "create");
    await assertRejects(() => file.sync(), TrilogError, message);
    file.close();
  }
});

Deno.test("the name of a new data directory is synced, with those of its new ancestors", () => {
  const synced: string[] = [];
  const system = new FileSystem(Deno.build.os);
  before(system, "openDirectoryForSync", (path) => synced.push(path));
  const existing = temporaryDirectory();
  for (let start = 1; start <= 2; start += 1) {
    new DenoDisk(join(existing, "data", "broker"), undefined, system);
    assertEquals(synced, [join(existing, "data"), existing]);
  }
});
