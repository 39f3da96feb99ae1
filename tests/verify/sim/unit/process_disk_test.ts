/** These tests check a process's view of its disk, and the hooks that inject faults into it. */

import { assertEquals, assertRejects, assertThrows } from "@std/assert";
import { Prng } from "../../../../lib/base/prng.ts";
import { SimDisk } from "../../../../lib/verify/sim/disk/disk.ts";
import {
  type AttemptHook,
  DeadProcess,
  type DiskOperation,
  type OperationHook,
  processDisk,
} from "../../../../lib/verify/sim/disk/process_disk.ts";
import { SimProcess } from "../../../../lib/verify/sim/process.ts";
import { Scheduler } from "../../../../lib/verify/sim/scheduler.ts";
import { replaceFile } from "../../../../lib/consensus/storage/file_format.ts";

/** Returns a process and its disk. The process is killed after the operation `killAfter`. */
function world(killAfter?: DiskOperation, beforeOperation?: AttemptHook) {
  const process = new SimProcess(new Scheduler(), "a");
  const disk = new SimDisk(process, new Prng(1));
  const seen: string[] = [];
  const done: OperationHook = (operation, path) => {
    seen.push(`${operation} ${path}`);
    if (operation === killAfter) process.kill();
  };
  return { process, disk, own: processDisk(disk, process, done, beforeOperation), seen };
}

const BYTES = new Uint8Array([1, 2, 3]);

Deno.test("a process's disk reports each operation after it has completed", () => {
  const { own, seen } = world();
  replaceFile(own, "", "x", BYTES);
  const temporary = ["remove", "create", "write", "sync"].map((operation) => `${operation} x.tmp`);
  assertEquals(seen, [...temporary, "rename x", "sync_directory "]);
});

Deno.test("a process that is killed at an operation has completed it, and does nothing more", () => {
  for (const operation of ["create", "write", "sync", "rename"] as const) {
    const { disk, own, seen } = world(operation);
    assertThrows(() => replaceFile(own, "", "x", BYTES), DeadProcess);
    assertEquals(seen.at(-1)?.split(" ")[0], operation);
    assertEquals(disk.list(""), operation === "rename" ? ["x"] : ["x.tmp"]);
  }
});

Deno.test("an operation fails without effect if the hook before it throws", async () => {
  const attempts: string[] = [];
  const { disk, own } = world(undefined, (attempt, path) => {
    attempts.push(`${attempt} ${path}`);
    if (attempt === "rename" || attempt === "sync_later") throw new Error("on purpose");
  });
  own.open("x", "create").close();
  const file = own.open("x", "write");
  await assertRejects(() => file.sync(), Error, "on purpose");
  assertThrows(() => own.rename("x", "y"), Error, "on purpose");
  assertEquals(attempts, ["create x", "open x", "sync_later x", "rename y"]);
  assertEquals(disk.list(""), ["x"]);
});

Deno.test("a dead process neither reads nor writes", () => {
  const { process, own } = world();
  own.makeDirectory("d");
  const file = own.open("d/x", "create");
  process.kill();
  assertThrows(() => own.exists("d"), DeadProcess);
  assertThrows(() => own.remove("d"), DeadProcess);
  assertThrows(() => file.size(), DeadProcess);
  assertThrows(() => file.writeAt(0, BYTES), DeadProcess);
});
