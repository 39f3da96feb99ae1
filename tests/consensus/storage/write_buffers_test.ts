/** These tests check segments whose last bytes are in a write buffer and in the journal only. */

import { assert, assertEquals } from "@std/assert";
import { Prng } from "../../../lib/base/prng.ts";
import { raftOptions } from "../../../lib/consensus/multiraft/raft_options.ts";
import { NoDescriptorError, tryWrite } from "../../../lib/consensus/storage/disk.ts";
import { verifyDirectory } from "../../../lib/consensus/storage/inspect.ts";
import { withJournal } from "../../../lib/consensus/storage/journal_view.ts";
import { JOURNAL_RESERVE_FILE } from "../../../lib/consensus/storage/layout.ts";
import type { LogStore } from "../../../lib/consensus/storage/store.ts";
import { BufferedFile, WriteBufferPool } from "../../../lib/consensus/storage/write_buffers.ts";
import { throwsWith } from "../../refusals.ts";
import { VirtualClock } from "../../virtual_time.ts";
import { Register, TestCluster, TIMING } from "../multiraft/cluster.ts";
import { allEntries, command, commands, storeSnapshot, trim } from "./fixtures.ts";
import { before, onOpened } from "./hooks.ts";
import { JournalDisk } from "./journal_disk.ts";
import { appendTo, MIB, openAt, start } from "./journaled.ts";

/** This journal has files of 32 pages, and four buffers of 4 KiB. */
const JOURNAL_BYTES = MIB / 4;
const ENTRY_BYTES = 160;
const SEGMENT = "groups/00000001/00000001-0000000000000001.segment";

/** Returns logs whose entries 4 to 10 are acknowledged, but are not in their segments yet. */
async function buffering(count = 1) {
  const disk = new JournalDisk();
  const clock = new VirtualClock(10_000);
  const fault = { isOn: false };
  onOpened(disk, ".segment", (file, path) =>
    before(file, "writeAt", () => {
      if (fault.isOn) throw new NoDescriptorError("write", path, null);
    }));
  const journaled = start(disk, JOURNAL_BYTES, clock);
  const logs = Array.from({ length: count }, (_, at) => openAt(journaled, at + 1));
  for (let index = 1; index <= 10; index += 1) await appendTo(logs, ENTRY_BYTES);
  assertEquals(unwrittenBytes(disk, logs[0]), 7 * 200);
  return { disk, clock, fault, journaled, logs, log: logs[0] };
}

function unwrittenBytes(disk: JournalDisk, log: LogStore): number {
  const directory = `groups/0000000${log.identity.group.split("/")[1]}`;
  return log.bytes() - disk.open(SEGMENT.replace("groups/00000001", directory), "read").size();
}

function assertHolds(log: LogStore, last: number): void {
  assertEquals(allEntries(log), commands(1, last, 1, ENTRY_BYTES));
}

/** Checks the first log after a kill and after a power failure. */
function assertSurvives(disk: JournalDisk, last: number): void {
  for (const after of [new JournalDisk(disk.image()), disk.afterPowerLoss()]) {
    assertHolds(openAt(start(after), 1), last);
  }
}

/** Lets another program take every byte that becomes free, until the result is called. */
function keepFull(disk: JournalDisk): () => void {
  disk.capacityBytes = 0;
  return () => disk.capacityBytes = Infinity;
}

Deno.test("small appends reach their segment in few writes, and recent entries are read from memory", async () => {
  const { disk, log } = await buffering();
  const { bytesRead } = disk;
  for (let index = 1; index <= 10; index += 1) log.read(index, 0);
  const coldBytes = disk.bytesRead - bytesRead;
  await appendTo([log], ENTRY_BYTES);
  assertEquals(log.read(11, MIB), [command(11, 1, ENTRY_BYTES)]);
  assertEquals(disk.bytesRead - bytesRead, coldBytes);
  const sizes = new Set<number>();
  while (log.lastIndex() < 30) {
    await appendTo([log], ENTRY_BYTES);
    sizes.add(disk.open(SEGMENT, "read").size());
  }
  assertEquals(sizes.size, 2);
  assertHolds(log, 30);
  assertSurvives(disk, 30);
});

Deno.test("a buffered file reads like a plain one after any sequence of writes", () => {
  const random = new Prng(1);
  const disk = new JournalDisk();
  const plain = disk.open("plain", "create");
  const file = new BufferedFile(disk.open("buffered", "create"), new WriteBufferPool(disk, 4096));
  for (let step = 0; step < 1_000; step += 1) {
    const end = plain.size();
    const bytes = new Uint8Array(1 + random.below(40)).fill(step);
    const position = Math.max(0, end - random.below(100));
    if (random.chance(0.9)) {
      plain.writeAt(end, bytes);
      file.appendBuffered(end, bytes);
    } else if (random.chance(0.5)) [plain, file].forEach((each) => each.writeAt(position, bytes));
    else [plain, file].forEach((each) => each.truncate(position));
    const [from, length] = [position + random.below(60), random.below(120)];
    const [expected, found] = [plain, file].map((each) => {
      const into = new Uint8Array(length);
      return [each.size(), into.subarray(0, each.readAt(from, into)).join()];
    });
    assertEquals(found, expected, `step ${step}`);
  }
});

Deno.test("the number of write buffers is limited, and an idle log returns its buffer", async () => {
  const { disk, logs } = await buffering(6);
  const holders = () => logs.map((log) => unwrittenBytes(disk, log) > 0);
  assertEquals(holders(), [true, true, true, true, false, false]);
  logs[1].mark();
  await appendTo([logs[5]], ENTRY_BYTES);
  assertEquals(holders(), [true, false, true, true, false, true]);
  assertEquals(disk.open(JOURNAL_RESERVE_FILE, "read").size(), 4 * 8192);
});

Deno.test("a disk with little free space gets no write buffers", async () => {
  const disk = new JournalDisk().fill(MIB);
  const log = openAt(start(disk, JOURNAL_BYTES), 1);
  for (let index = 1; index <= 10; index += 1) log.append(null, [command(index, 1, ENTRY_BYTES)]);
  assertEquals(unwrittenBytes(disk, log), 0);
  await log.sync();
});

Deno.test("on a full disk, buffers use their reserved space, entries are refused and votes are stored", async () => {
  const { disk, logs, log } = await buffering(3);
  disk.fill(0);
  const append = () => log.append(null, [command(log.lastIndex() + 1, 1, ENTRY_BYTES)]);
  while (tryWrite(append)) assert(log.lastIndex() < 100, "the disk is reported as full");
  for (const each of logs) {
    disk.fill(0);
    each.mark();
    assertEquals(unwrittenBytes(disk, each), 0);
  }
  disk.fill(0);
  throwsWith("disk_full", append);
  const hardState = { term: 2, vote: "r2", commit: 0 };
  log.append(hardState, []);
  await log.sync();
  assertSurvives(disk, log.lastIndex());
  assertEquals(openAt(start(disk.afterPowerLoss()), 1).recovered.hardState, hardState);
});

Deno.test("a server that was killed with write buffers starts on a full disk", async () => {
  const { disk } = await buffering(3);
  // Elections have used up the reserves of the groups.
  const image = [...disk.image()].filter(([path]) => !/^groups.*reserve$/.test(path));
  const next = start(new JournalDisk(new Map(image)).fill(0));
  for (const number of [1, 2, 3]) assertHolds(openAt(next, number), 10);
});

Deno.test("if another program takes the reserved space, a sync waits and nothing is lost", async () => {
  const { disk, clock, logs, log } = await buffering(2);
  const freeSpace = keepFull(disk);
  // The second file of the journal cannot be created, so the first one fills up.
  while (logs[1].lastIndex() < 20) await appendTo([logs[1]], ENTRY_BYTES);
  while (log.lastIndex() < 21) await appendTo([log], ENTRY_BYTES);
  let isSynced = false;
  const synced = appendTo([log], ENTRY_BYTES).then(() => isSynced = true);
  await clock.run(1_000);
  assertEquals(isSynced, false);
  for (const each of logs) throwsWith("disk_full", () => each.append(null, [command(21, 2)]));
  log.mark();
  assertHolds(log, 22);
  assertSurvives(disk, 21);
  freeSpace();
  await clock.settle(synced);
  await appendTo(logs, ENTRY_BYTES);
  assertSurvives(disk, 23);
});

Deno.test("a log that is closed before its buffer can be written is not opened without those entries", async () => {
  const { disk, clock, fault, journaled, log } = await buffering();
  fault.isOn = true;
  log.close();
  throwsWith("disk_full", () => openAt(journaled, 1));
  assertSurvives(disk, 10);
  fault.isOn = false;
  const again = openAt(journaled, 1);
  await clock.run(1_000);
  await appendTo([again], ENTRY_BYTES);
  assertSurvives(disk, 11);
  assertEquals(disk.open(JOURNAL_RESERVE_FILE, "read").size(), 8192, "no space was given up");
});

Deno.test("a replica can be closed while its sync waits for disk space", async () => {
  const { disk, clock, journaled, logs, log } = await buffering(2);
  const [{ host }] = new TestCluster(1, []).nodes;
  const raft = raftOptions(TIMING);
  host.open({ group: "g", machine: new Register(), store: log, raft, compaction: "previous" });
  const freeSpace = keepFull(disk);
  while (logs[1].lastIndex() < 20) await appendTo([logs[1]], ENTRY_BYTES);
  while (log.lastIndex() < 21) await appendTo([log], ENTRY_BYTES);
  const synced = appendTo([log], ENTRY_BYTES);
  await clock.run(1_000);
  host.close("g");
  assertSurvives(disk, 21);
  freeSpace();
  await clock.settle(synced);
  await clock.run(1_000);
  assertHolds(openAt(journaled, 1), 22);
});

Deno.test("the journal keeps entries whose buffer cannot be written, however much others write", async () => {
  const { disk, clock, journaled, log } = await buffering();
  const other = openAt(journaled, 2);
  const end = before(WriteBufferPool.prototype, "write", (_file, _position, bytes) => {
    if (bytes.length === 7 * 200) throw new NoDescriptorError("write", SEGMENT, null);
  });
  try {
    for (let batch = 0; batch < 100; batch += 1) {
      await appendTo([other], 3_000);
      await clock.run(1);
    }
    assertSurvives(disk, 10);
  } finally {
    end();
  }
  await clock.run(1_000);
  assertEquals(unwrittenBytes(disk, log), 0);
});

Deno.test("a crash anywhere while buffers fill, the journal wraps around and a log rolls", async () => {
  const { disk, clock, logs } = await buffering(2);
  const first = disk.count;
  const batchEnds = new Set<number>();
  for (let index = 11; index <= 70; index += 1) {
    await appendTo(logs, ENTRY_BYTES);
    batchEnds.add(disk.count);
    if (index % 20 === 0) logs[0].roll();
    await clock.run(1);
  }
  // The crashes after the journal's own writes and syncs are in journal_crash_test.ts.
  for (let count = first; count <= disk.count; count += 1) {
    if (batchEnds.has(count) || batchEnds.has(count + 1)) continue;
    const last = 10 + [...batchEnds].filter((end) => end <= count).length;
    const next = start(new JournalDisk(disk.imageAfter(count, { kind: "lost" })));
    for (const log of [openAt(next, 1), openAt(next, 2)]) {
      assert(allEntries(log).length >= last, `entries are lost after change ${count}`);
    }
  }
});

Deno.test("a clean shutdown leaves complete segments, which need no journal", async () => {
  const { disk, journaled, log } = await buffering();
  log.close();
  journaled.close();
  const after = disk.afterPowerLoss();
  after.remove("journal");
  assertHolds(openAt(start(after), 1), 10);
});

Deno.test("verify finds no fault in a running server, even with an outdated view of the journal", async () => {
  const { disk, log } = await buffering();
  const view = withJournal(disk);
  await appendTo([log], ENTRY_BYTES);
  log.mark();
  assertEquals(verifyDirectory(view), []);
  log.roll();
  for (let index = 12; index <= 20; index += 1) await appendTo([log], ENTRY_BYTES);
  trim(log, storeSnapshot(log, 11, 1));
  assertEquals(disk.exists(SEGMENT), false);
  assertEquals(verifyDirectory(view), []);
});

Deno.test("verify reads the journal again if a batch was written just behind its reader", async () => {
  const { disk } = await buffering();
  const end = onOpened(disk, "journal/1", (file) => {
    end();
    const readAt = file.readAt.bind(file);
    file.readAt = (position, into) => {
      const count = readAt(position, into);
      if (position === 4096 && count > 7 * 4096) into.fill(0, 6 * 4096, 7 * 4096);
      return count;
    };
  });
  assertEquals(verifyDirectory(withJournal(disk)), []);
});
