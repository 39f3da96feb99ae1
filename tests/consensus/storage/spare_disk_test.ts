/** These tests check how a broker's spare file grows, and which writes may use its space. */

import { assert, assertAlmostEquals, assertEquals } from "@std/assert";
import { deflateSync } from "node:zlib";
import { Prng } from "../../../lib/base/prng.ts";
import { tryWrite, withFile } from "../../../lib/consensus/storage/disks/disk.ts";
import { RESERVE_BYTES } from "../../../lib/consensus/storage/disks/reserve.ts";
import { SpareDisk } from "../../../lib/consensus/storage/disks/spare_disk.ts";
import { SimDisk } from "../../../lib/verify/sim/disk/disk.ts";
import { SimProcess } from "../../../lib/verify/sim/process.ts";
import { Scheduler } from "../../../lib/verify/sim/scheduler.ts";
import { commands, directory, openLog } from "./fixtures.ts";

const KIB = 1024;
const SPARE_BYTES = 256 * KIB;

function open(device) {
  return new SpareDisk(device, { onWritten() {}, onRemoved() {}, onFull() {} });
}

function resize(disk: SpareDisk, bytes: number): void {
  while (disk.resize(bytes));
}

function newDevice() {
  return new SimDisk(new SimProcess(new Scheduler(), "b1"), new Prng(1));
}

/** Returns a device on which only the spare file holds unused space. */
function fullDevice() {
  const device = newDevice();
  const disk = open(device);
  resize(disk, SPARE_BYTES);
  device.fill(0);
  return { device, disk };
}

/** Appends to a file until the disk refuses, and returns the file's size. */
function fill(disk: SpareDisk, path: string): number {
  return withFile(disk, path, "either", (file) => {
    while (tryWrite(() => file.writeAt(file.size(), new Uint8Array(KIB))));
    return file.size();
  });
}

Deno.test("data gets half of the spare file, progress another quarter, and cleanup the rest", () => {
  const { disk } = fullDevice();
  disk.writeFor("data", () => assertEquals(fill(disk, "1.segment"), SPARE_BYTES / 2));
  assert(disk.isSpent);
  assertAlmostEquals(fill(disk, "1.segment"), SPARE_BYTES * 3 / 4, KIB);
  disk.writeFor("cleanup", () => assert(fill(disk, "1.segment") >= SPARE_BYTES - KIB));
});

Deno.test("a checkpoint may use the whole spare file, and the journal none of it", () => {
  const { disk } = fullDevice();
  disk.makeDirectory("journal");
  assertEquals(fill(disk, "journal/1"), 0);
  assert(fill(disk, "1.snapshot.1.tmp") >= SPARE_BYTES - KIB);
});

Deno.test("a spent spare file is still spent after a restart, until space is freed", () => {
  const { device, disk } = fullDevice();
  fill(disk, "1.segment");
  const restarted = open(device);
  resize(restarted, SPARE_BYTES);
  assert(restarted.isSpent);
  assertEquals(fill(restarted, "2.segment"), 0, "the last quarter is still reserved");
  restarted.remove("1.segment");
  resize(restarted, SPARE_BYTES);
  assertEquals([restarted.isSpent, restarted.sizeBytes], [false, SPARE_BYTES]);
});

Deno.test("a new spare file takes at most half of the free space, and shrinks with the data", () => {
  const device = newDevice();
  device.fill(SPARE_BYTES);
  const disk = open(device);
  resize(disk, 0);
  assert(!device.exists("spare"));
  resize(disk, 100 * SPARE_BYTES);
  assertEquals([disk.isSpent, device.freeBytes()], [false, SPARE_BYTES / 2]);
  resize(disk, KIB);
  assertEquals(device.freeBytes(), SPARE_BYTES - KIB);
});

Deno.test("a spare file that an operator has deleted is written again", () => {
  const { device, disk } = fullDevice();
  device.remove("spare");
  resize(disk, SPARE_BYTES);
  assertEquals(withFile(device, "spare", "read", (file) => file.size()), SPARE_BYTES);
});

Deno.test("the spare file cannot be compressed", () => {
  const bytes = new Uint8Array(SPARE_BYTES);
  withFile(fullDevice().device, "spare", "read", (file) => file.readAt(0, bytes));
  assert(deflateSync(bytes).length >= SPARE_BYTES);
});

/** Opens a log whose reserve was lost, on a device that is full apart from the spare file. */
function logWithoutReserve({ hidesLimit = false } = {}) {
  const device = newDevice();
  const disk = open(device);
  resize(disk, SPARE_BYTES);
  openLog(disk).close();
  device.remove(`${directory}/reserve`);
  device.fill(KIB);
  // Under a quota, the file system reports space that no file can get.
  if (hidesLimit) device.freeBytes = () => 2 ** 30;
  return { device, disk, log: openLog(disk) };
}

for (const hidesLimit of [false, true]) {
  const where = hidesLimit ? "under a quota" : "on a full disk";
  Deno.test(`the spare file takes the place of a lost reserve ${where}`, () => {
    const { device, disk, log } = logWithoutReserve({ hidesLimit });
    log.append({ term: 1, vote: null, commit: 0 }, commands(1, 1, 1));
    assertEquals([log.lastIndex(), disk.sizeBytes], [1, SPARE_BYTES]);
    device.setCapacity(null);
    log.append(null, commands(2, 2, 1));
    const size = withFile(device, `${directory}/reserve`, "read", (file) => file.size());
    assertEquals(size, RESERVE_BYTES);
  });
}

Deno.test("a log without a reserve refuses entries when the spare file could not store a vote", () => {
  const { device, disk, log } = logWithoutReserve();
  disk.writeFor("cleanup", () => fill(disk, "1.segment"));
  device.fill(KIB);
  assert(!tryWrite(() => log.append(null, commands(1, 1, 1))));
  log.append({ term: 1, vote: null, commit: 0 }, []);
});

Deno.test("a spent spare file gets freed space before a lost reserve does", () => {
  const { device, disk, log } = logWithoutReserve();
  disk.writeFor("data", () => fill(disk, "1.segment"));
  disk.remove("1.segment");
  log.append({ term: 1, vote: null, commit: 0 }, commands(1, 1, 1));
  assert(!device.exists(`${directory}/reserve`));
});
