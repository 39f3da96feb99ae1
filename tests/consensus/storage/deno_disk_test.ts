/**
 * These tests check that the real disk translates the operating system's behavior to the contract
 * of `Disk`.
 */

import { assert, assertEquals, assertThrows } from "@std/assert";
import { fromFileUrl, join } from "@std/path";
import { TrilogError } from "../../../lib/base/errors.ts";
import { DenoDisk, lockHolder } from "../../../lib/consensus/storage/disks/deno_disk.ts";
import { writeFully } from "../../../lib/consensus/storage/disks/system_file_disk.ts";
import { rejectsWith, throwsWith } from "../../support/refusals.ts";
import { temporaryDirectory } from "../../support/surroundings.ts";
import { allEntries, commands, directory, openLog, storeSnapshot, trim } from "./fixtures.ts";
import { skipIf, skipWithoutMount } from "../../../tools/harness/skipping.ts";

Deno.test("a file system that cannot sync directories causes one warning and is still used", () => {
  const root = temporaryDirectory();
  const { prototype } = Deno.FsFile;
  const { syncSync } = prototype;
  const warnings: string[] = [];
  const disk = new DenoDisk(root, (reason) => warnings.push(reason));
  const failWith = (code: string) => {
    prototype.syncSync = () => {
      throw Object.assign(new Error(`${code} (os error 23)`), { code });
    };
  };
  try {
    for (const code of ["EINVAL", "EBADF"]) {
      failWith(code);
      disk.syncDirectory("");
    }
    failWith("EIO");
    assertThrows(() => disk.syncDirectory(""), TrilogError, "EIO");
  } finally {
    prototype.syncSync = syncSync;
  }
  assertEquals(warnings, ["EINVAL"]);
});

Deno.test("a data directory that was renamed is named as the cause, and is not created again", async () => {
  const parent = temporaryDirectory();
  const root = join(parent, "data");
  const disk = new DenoDisk(root);
  disk.open("old", "create").close();
  throwsWith("disk_failed", () => disk.open("missing", "read"), "Cannot open missing");
  Deno.renameSync(root, join(parent, "moved"));
  for (
    const use of [
      () => disk.open("spare", "create"),
      () => disk.open("old", "write"),
      () => disk.rename("old", "new"),
      () => disk.inodeOf("old"),
      () => disk.list(""),
      () => disk.syncDirectory(""),
      () => disk.syncDirectories([""]),
      () => disk.makeDirectory("groups/1"),
    ]
  ) {
    const reason = "it was renamed, moved or deleted while it was in use. Move it back, or give " +
      "its new location with --data";
    await rejectsWith("disk_failed", () => Promise.try(use), `directory ${root}: ${reason}`);
  }
  assertEquals([...Deno.readDirSync(parent)].map(({ name }) => name), ["moved"]);
});

Deno.test("a file is written, extended, read, truncated and renamed", async () => {
  const disk = new DenoDisk(temporaryDirectory());
  disk.makeDirectory("a/b");
  const file = disk.open("a/b/one", "create");
  file.writeAt(0, new Uint8Array([1, 2, 3, 4]));
  file.writeAt(2, new Uint8Array([9]));
  await file.sync();
  file.writeAt(4, new Uint8Array([5, 6]));
  file.syncNow();
  const into = new Uint8Array(10);
  assertEquals(file.readAt(1, into), 5);
  assertEquals([...into], [2, 9, 4, 5, 6, 0, 0, 0, 0, 0]);
  file.truncate(3);
  assertEquals([file.size(), file.readAt(5, into)], [3, 0]);
  file.close();
  disk.rename("a/b/one", "a/two");
  disk.syncDirectory("a");
  disk.syncDirectory("");
  const lists = ["", "a", "a/b", "none"].map((path) => disk.list(path));
  assertEquals(lists, [["a"], ["b", "two"], [], []]);
  assertEquals([disk.exists("a/two"), disk.exists("a/b/one")], [true, false]);
  disk.remove("a");
  disk.remove("a");
  assertEquals(disk.list(""), []);
  assert((disk.freeBytes() ?? 0) > 0, "there is space");
});

Deno.test("creating a file that exists and opening one that does not are failures", () => {
  const disk = new DenoDisk(temporaryDirectory());
  disk.open("file", "create").close();
  throwsWith("disk_failed", () => disk.open("file", "create"), "open file");
  throwsWith("disk_failed", () => disk.open("missing", "read"), "open missing");
});

Deno.test("a write continues after a short write", () => {
  const taken: number[] = [];
  const bytes = Uint8Array.from({ length: 100 }, (_, at) => at);
  writeFully((part) => {
    const count = Math.min(part.length, 7 + taken.length);
    taken.push(...part.subarray(0, count));
    return count;
  }, bytes);
  assertEquals(taken, [...bytes]);
  assertThrows(() => writeFully(() => 0, bytes), Error, "wrote no bytes");
});

Deno.test("a file at the path of the data directory is refused with a clear message", () => {
  const root = temporaryDirectory();
  const file = join(root, "file");
  Deno.writeTextFileSync(file, "");
  const refused = assertThrows(() => new DenoDisk(file), TrilogError);
  assertEquals(refused.message, `Cannot use data directory ${file}: it is not a directory`);
  const below = assertThrows(() => new DenoDisk(join(file, "m1")), TrilogError);
  const expected = Deno.build.os === "windows"
    ? `Cannot use data directory ${join(file, "m1")}: it is not a directory`
    : `Cannot create ${join(file, "m1")}: Not a directory`;
  assertEquals(below.message, expected);
});

Deno.test("a lock excludes others in the same process until it is released", () => {
  const root = temporaryDirectory();
  const disk = new DenoDisk(root);
  const path = join(root, "lock");
  assertEquals(lockHolder(path), null);
  const lock = disk.lock("lock");
  assertEquals(lockHolder(path), Deno.pid);
  throwsWith("data_directory_locked", () => new DenoDisk(root).lock("lock"), root);
  lock.release();
  assertEquals(lockHolder(path), null);
  disk.lock("lock").release();
});

Deno.test("a lock excludes another process, until that is killed", async () => {
  const root = temporaryDirectory();
  const disk = new DenoDisk(root);
  const module = import.meta.resolve("../../../lib/consensus/storage/disks/deno_disk.ts");
  const code = `import { DenoDisk } from ${JSON.stringify(module)};
      new DenoDisk(Deno.args[0]).lock("lock");
      await Deno.stdout.write(new Uint8Array([76]));
      await Deno.stdin.read(new Uint8Array(1));`;
  const script = join(root, "holder.ts");
  Deno.writeTextFileSync(script, code);
  const config = fromFileUrl(new URL("../../../deno.json", import.meta.url));
  const holder = new Deno.Command(Deno.execPath(), {
    args: ["run", "-A", "--no-check", "--config", config, script, root],
    stdin: "piped",
    stdout: "piped",
    stderr: "null",
  }).spawn();
  const reader = holder.stdout.getReader();
  assertEquals((await reader.read()).value, new Uint8Array([76]));
  assertThrows(() => disk.lock("lock"), TrilogError, `process ${holder.pid} has locked it`);
  holder.kill("SIGKILL");
  await holder.status;
  await reader.cancel();
  await holder.stdin.close().catch(() => {});
  disk.lock("lock").release();
});

Deno.test("a failed sync is fatal even if the system reports a full disk", async () => {
  const disk = new DenoDisk(temporaryDirectory());
  const file = disk.open("file", "create");
  file.close();
  assertThrows(() => file.syncNow(), TrilogError, "Cannot sync file");
  await rejectsWith("disk_failed", () => file.sync(), "Cannot sync file");
});

/**
 * Mounts a file system of 1 MiB and returns a function that unmounts it, or null if this user may
 * not mount one.
 */
function mountSmall(at: string): (() => void) | null {
  const command = (name: string, ...args: string[]) => {
    try {
      return new Deno.Command(name, { args, stderr: "null" }).outputSync().success;
    } catch {
      return false;
    }
  };
  if (!command("mount", "-t", "tmpfs", "-o", "size=1m", "tmpfs", at)) return null;
  return () => assert(command("umount", "-l", at), "unmounted");
}

Deno.test({
  name: "a full file system refuses entries but accepts term and vote, and recovers when space " +
    "is freed",
  ignore: skipWithoutMount(),
  fn: () => {
    const root = temporaryDirectory();
    const unmount = mountSmall(root)!;
    try {
      const disk = new DenoDisk(root);
      const log = openLog(disk, { segmentBytes: 400_000 });
      let last = 0;
      const fillWith = (bytes: number) => {
        throwsWith("disk_full", () => {
          for (;;) {
            log.append(null, commands(last + 1, last + 1, 1, bytes));
            last += 1;
          }
        });
      };
      fillWith(50_000);
      fillWith(1_000);
      for (let term = 2; term <= 200; term += 1) {
        log.append({ term, vote: "r3", commit: 1 }, []);
        log.syncNow();
      }
      assert(!disk.exists(`${directory}/reserve`), "the reserve was given up");
      fillWith(1);
      log.close();
      const again = openLog(disk, { segmentBytes: 400_000 });
      assertEquals(again.recovered.hardState, { term: 200, vote: "r3", commit: 1 });
      assertEquals(again.read(last, 1).map((entry) => entry.index), [last]);
      assertEquals(allEntries(again).length, last);
      trim(again, storeSnapshot(again, last - 1, 1));
      again.append({ term: 201, vote: null, commit: 1 }, commands(last + 1, last + 1, 8));
      assertEquals(again.lastIndex(), last + 1);
      again.close();
    } finally {
      unmount();
    }
  },
});

Deno.test("a file system that reports no size has unknown free space, and is not full", {
  ignore: skipIf(Deno.build.os !== "linux", "only Linux has /proc"),
}, () => {
  assertEquals(new DenoDisk("/proc").freeBytes(), null);
});
