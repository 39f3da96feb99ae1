/** These tests check that the journal grows in the background, and only as far as it is used. */

import { assert, assertEquals, assertRejects } from "@std/assert";
import { TrilogError } from "../../../lib/base/errors.ts";
import type { LogStore } from "../../../lib/consensus/storage/store.ts";
import { Prng } from "../../../lib/base/prng.ts";
import { quickDisk, SimDisk } from "../../../lib/verify/sim/disk/disk.ts";
import { SimProcess } from "../../../lib/verify/sim/process.ts";
import { VirtualClock } from "../../support/virtual_time.ts";
import { before, onOpened } from "./hooks.ts";
import { appendTo, MIB, openAt, start } from "./journaled.ts";

const STEP_BYTES = 256 * 1024;

function running(capacityBytes: number | null = null) {
  const clock = new VirtualClock(10_000);
  const process = new SimProcess(clock.scheduler, "a1");
  const disk = new SimDisk(process, new Prng(1), { ...quickDisk, capacityBytes });
  const journaled = start(disk, 4 * MIB, clock);
  const logs: LogStore[] = [openAt(journaled, 1), openAt(journaled, 2)];
  /** Writes batches of four pages. */
  const write = async (batches: number) => {
    for (let batch = 0; batch < batches; batch += 1) await clock.settle(appendTo(logs, 7_000));
  };
  const sizes = () =>
    ["journal/1", "journal/2"].map((path) =>
      disk.exists(path) ? Math.floor(disk.contentOf(path).cached.length / STEP_BYTES) : 0
    );
  const lastIndexesAfterPowerLoss = () => {
    disk.crash("lost");
    const next = start(disk);
    return [1, 2].map((number) => openAt(next, number).lastIndex());
  };
  return { clock, disk, journaled, write, sizes, lastIndexesAfterPowerLoss };
}

Deno.test("the journal grows with its use, and zeros go only into the file that takes no batches", async () => {
  const { disk, write, sizes, lastIndexesAfterPowerLoss } = running();
  await write(4);
  assertEquals(sizes(), [1, 0]);
  let current = "journal/1";
  disk.onWrite = (path, position) => {
    if (!/^journal.\d/.test(path) || position === 0) return;
    if (position < disk.contentOf(path).cached.length) current = path;
    else assert(path !== current, `a batch waits for the zeros at ${position} of ${path}`);
  };
  await write(20);
  assertEquals(sizes(), [1, 4]);
  await write(100);
  assertEquals(sizes(), [8, 8]);
  assertEquals(lastIndexesAfterPowerLoss(), [124, 124]);
});

Deno.test("a file takes no batches while it grows, and the other one is extended instead", async () => {
  const { disk, write, sizes, lastIndexesAfterPowerLoss } = running();
  const slow = Promise.withResolvers<void>();
  let syncs = 0;
  onOpened(disk, "journal/2", (file) => {
    const sync = file.sync.bind(file);
    file.sync = () => (syncs += 1) < 4 ? sync() : slow.promise.then(sync);
  });
  await write(30);
  assertEquals([sizes(), syncs], [[2, 3], 4]);
  slow.resolve();
  await write(30);
  assertEquals(lastIndexesAfterPowerLoss(), [60, 60]);
});

Deno.test("the second file is created without a blocking sync", async () => {
  const { disk, write, sizes } = running();
  let blockingSyncs = 0;
  onOpened(disk, "journal/2", (file) => before(file, "syncNow", () => blockingSyncs += 1));
  await write(24);
  assertEquals([sizes(), blockingSyncs], [[1, 4], 0]);
});

Deno.test("the journal grows to at most an eighth of a small disk", async () => {
  const { write, sizes } = running(20 * MIB);
  await write(100);
  assertEquals(sizes(), [4, 4]);
});

Deno.test("a full disk ends the growth, and the journal keeps working", async () => {
  const { disk, write, sizes, lastIndexesAfterPowerLoss } = running();
  let attempts = 0;
  onOpened(disk, "journal/2", (file, path) =>
    before(file, "writeAt", (position) => {
      if (position < 2 * STEP_BYTES || position < file.size()) return;
      attempts += 1;
      throw new TrilogError("disk_full", `Cannot write ${path}: no space left`);
    }));
  await write(60);
  assertEquals(sizes()[1], 2);
  assert(attempts <= 3, `the disk was asked ${attempts} times`);
  assertEquals(lastIndexesAfterPowerLoss(), [60, 60]);
});

Deno.test("after a failed sync of the growing file, nothing more is reported as durable", async () => {
  const { disk, write } = running();
  onOpened(disk, "journal/2", (file) => {
    file.sync = () => Promise.reject(new TrilogError("disk_failed", "Cannot sync: on purpose"));
  });
  await assertRejects(() => write(12), TrilogError, "on purpose");
});

Deno.test("a closed journal stops growing", async () => {
  const { clock, disk, journaled, write, sizes } = running();
  await write(4);
  onOpened(disk, "journal/2", (file) => {
    file.close = () => {};
    before(file, "sync", () => file.size() >= STEP_BYTES && journaled.close());
  });
  await write(12).catch(() => {});
  await clock.run(100);
  assertEquals(sizes(), [1, 1]);
});
