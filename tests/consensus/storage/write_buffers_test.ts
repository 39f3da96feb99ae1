/** These tests check segments whose last bytes are in a write buffer and in the journal only. */

import { assert, assertEquals } from "@std/assert";
import { Prng } from "../../../lib/base/prng.ts";
import { raftOptions } from "../../../lib/consensus/multiraft/raft_options.ts";
import {
  FileInUseError,
  NoDescriptorError,
  tryWrite,
} from "../../../lib/consensus/storage/disks/disk.ts";
import { verifyDirectory } from "../../../lib/consensus/storage/recovery/inspect.ts";
import { PAGE_BYTES } from "../../../lib/consensus/storage/journal/journal_batch.ts";
import { withJournal } from "../../../lib/consensus/storage/journal/journal_view.ts";
import { JOURNAL_RESERVE_FILE } from "../../../lib/consensus/storage/directory/layout.ts";
import { RECORD_HEADER_BYTES } from "../../../lib/consensus/storage/record.ts";
import type { LogStore } from "../../../lib/consensus/storage/store.ts";
import {
  BufferedFile,
  WriteBufferPool,
} from "../../../lib/consensus/storage/journal/write_buffers.ts";
import { throwsWith } from "../../support/refusals.ts";
import { VirtualClock } from "../../support/virtual_time.ts";
import { Register, TestCluster, TIMING } from "../multiraft/cluster.ts";
import { allEntries, command, commands, storeSnapshot, trim } from "./fixtures.ts";
import { before, onOpened } from "./hooks.ts";
import { JournalDisk } from "./journal_disk.ts";
import { appendTo, MIB, openAt, start } from "./journaled.ts";

/** This journal has files of 32 pages, and four buffers of 4 KiB. */
const JOURNAL_BYTES = MIB / 4;
const ENTRY_BYTES = 160;
const RECORD_BYTES = RECORD_HEADER_BYTES + ENTRY_BYTES;
/** Of the first ten entries, three are written directly, before the log is given a buffer. */
const BUFFERED_BYTES = (10 - 3) * RECORD_BYTES;
/** The disk space that is reserved for one buffer, which is its size and one more page. */
const SLOT_BYTES = 4096 + PAGE_BYTES;
const SEGMENT = "groups/00000001/00000001-0000000000000001.segment";

/** Returns logs whose entries 4 to 10 are acknowledged, but are not in their segments yet. */
async function logsWithBufferedEntries(count = 1) {
  const disk = new JournalDisk();
  const clock = new VirtualClock(10_000);
  const descriptors = { areExhausted: false, Refusal: NoDescriptorError };
  onOpened(disk, ".segment", (file, path) =>
    before(file, "writeAt", () => {
      if (descriptors.areExhausted) throw new descriptors.Refusal("write", path, null);
    }));
  const journaled = start(disk, JOURNAL_BYTES, clock);
  const logs = Array.from({ length: count }, (_, at) => openAt(journaled, at + 1));
  for (let index = 1; index <= 10; index += 1) await appendTo(logs, ENTRY_BYTES);
  assertEquals(unwrittenBytes(disk, logs[0]), BUFFERED_BYTES);
  return { disk, clock, descriptors, journaled, logs, log: logs[0] };
}

function unwrittenBytes(disk: JournalDisk, log: LogStore): number {
  const directory = `groups/0000000${log.identity.group.split("/")[1]}`;
  return log.bytes() - disk.open(SEGMENT.replace("groups/00000001", directory), "read").size();
}

function assertHasEntriesUpTo(log: LogStore, last: number): void {
  assertEquals(allEntries(log), commands(1, last, 1, ENTRY_BYTES));
}

/** Checks the first log after a kill and after a power failure. */
function assertCrashKeepsEntriesUpTo(disk: JournalDisk, last: number): void {
  for (const after of [new JournalDisk(disk.image()), disk.afterPowerLoss()]) {
    assertHasEntriesUpTo(openAt(start(after), 1), last);
  }
}

/** Lets another program take every byte that becomes free, until the result is called. */
function keepFull(disk: JournalDisk): () => void {
  disk.capacityBytes = 0;
  return () => disk.capacityBytes = Infinity;
}

/**
 * Appends entries up to index 21 to the first log, and up to 20 to the second. Each sync takes one
 * page, so the next one needs a second file of the journal, which a full disk cannot provide.
 */
async function fillJournalFile([first, second]: readonly LogStore[]): Promise<void> {
  while (second.lastIndex() < 20) await appendTo([second], ENTRY_BYTES);
  while (first.lastIndex() < 21) await appendTo([first], ENTRY_BYTES);
}

Deno.test("small appends reach their segment in few writes, and recent entries are read from memory", async () => {
  const { disk, log } = await logsWithBufferedEntries();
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
  assertEquals(sizes.size, 2, "the segment has grown only once");
  assertHasEntriesUpTo(log, 30);
  assertCrashKeepsEntriesUpTo(disk, 30);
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
  const { disk, logs } = await logsWithBufferedEntries(6);
  const haveBuffers = () => logs.map((log) => unwrittenBytes(disk, log) > 0);
  assertEquals(haveBuffers(), [true, true, true, true, false, false]);
  // A host calls `mark` when a log becomes idle, which flushes its buffer.
  logs[1].mark();
  await appendTo([logs[5]], ENTRY_BYTES);
  assertEquals(haveBuffers(), [true, false, true, true, false, true]);
  assertEquals(disk.open(JOURNAL_RESERVE_FILE, "read").size(), 4 * SLOT_BYTES);
});

Deno.test("a disk with little free space gets no write buffers", async () => {
  const disk = new JournalDisk().fill(MIB);
  const log = openAt(start(disk, JOURNAL_BYTES), 1);
  for (let index = 1; index <= 10; index += 1) log.append(null, [command(index, 1, ENTRY_BYTES)]);
  assertEquals(unwrittenBytes(disk, log), 0);
  await log.sync();
});

Deno.test("on a full disk, buffers use their reserved space, entries are refused and votes are stored", async () => {
  const { disk, logs, log } = await logsWithBufferedEntries(3);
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
  assertCrashKeepsEntriesUpTo(disk, log.lastIndex());
  assertEquals(openAt(start(disk.afterPowerLoss()), 1).recovered.hardState, hardState);
});

Deno.test("a server that was killed with write buffers starts on a full disk", async () => {
  const { disk } = await logsWithBufferedEntries(3);
  // Elections have used up the reserves of the groups.
  const image = [...disk.image()].filter(([path]) => !/^groups.*reserve$/.test(path));
  const next = start(new JournalDisk(new Map(image)).fill(0));
  for (const number of [1, 2, 3]) assertHasEntriesUpTo(openAt(next, number), 10);
});

Deno.test("if another program takes the reserved space, a sync waits and nothing is lost", async () => {
  const { disk, clock, logs, log } = await logsWithBufferedEntries(2);
  const freeSpace = keepFull(disk);
  await fillJournalFile(logs);
  let isSynced = false;
  const synced = appendTo([log], ENTRY_BYTES).then(() => isSynced = true);
  await clock.run(1_000);
  assertEquals(isSynced, false);
  for (const each of logs) throwsWith("disk_full", () => each.append(null, [command(21, 2)]));
  log.mark();
  assertHasEntriesUpTo(log, 22);
  assertCrashKeepsEntriesUpTo(disk, 21);
  freeSpace();
  await clock.settle(synced);
  await appendTo(logs, ENTRY_BYTES);
  assertCrashKeepsEntriesUpTo(disk, 23);
});

Deno.test("a log that is closed before its buffer can be written is not opened without those entries", async () => {
  const { disk, clock, descriptors, journaled, log } = await logsWithBufferedEntries();
  descriptors.areExhausted = true;
  log.close();
  throwsWith("disk_full", () => openAt(journaled, 1));
  assertCrashKeepsEntriesUpTo(disk, 10);
  descriptors.areExhausted = false;
  const again = openAt(journaled, 1);
  await clock.run(1_000);
  await appendTo([again], ENTRY_BYTES);
  assertCrashKeepsEntriesUpTo(disk, 11);
  assertEquals(disk.open(JOURNAL_RESERVE_FILE, "read").size(), SLOT_BYTES, "no space was given up");
});

Deno.test("a replica can be closed while its sync waits for disk space", async () => {
  const { disk, clock, journaled, logs, log } = await logsWithBufferedEntries(2);
  const [{ host }] = new TestCluster(1, []).nodes;
  const raft = raftOptions(TIMING);
  host.open({ group: "g", machine: new Register(), store: log, raft, compaction: "previous" });
  const freeSpace = keepFull(disk);
  await fillJournalFile(logs);
  const synced = appendTo([log], ENTRY_BYTES);
  await clock.run(1_000);
  host.close("g");
  assertCrashKeepsEntriesUpTo(disk, 21);
  freeSpace();
  await clock.settle(synced);
  await clock.run(1_000);
  assertHasEntriesUpTo(openAt(journaled, 1), 22);
});

Deno.test("the journal keeps entries whose buffer cannot be written, however much others write", async () => {
  const { disk, clock, journaled, log } = await logsWithBufferedEntries();
  const other = openAt(journaled, 2);
  const end = before(WriteBufferPool.prototype, "write", (_file, _position, bytes) => {
    if (bytes.length === BUFFERED_BYTES) throw new NoDescriptorError("write", SEGMENT, null);
  });
  try {
    for (let batch = 0; batch < 100; batch += 1) {
      await appendTo([other], 3_000);
      await clock.run(1);
    }
    assertCrashKeepsEntriesUpTo(disk, 10);
  } finally {
    end();
  }
  await clock.run(1_000);
  assertEquals(unwrittenBytes(disk, log), 0);
});

Deno.test("no crash loses an entry while buffers fill, the journal wraps around and a log rolls", async () => {
  const { disk, clock, logs } = await logsWithBufferedEntries(2);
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
  const { disk, journaled, log } = await logsWithBufferedEntries();
  log.close();
  journaled.close();
  const after = disk.afterPowerLoss();
  after.remove("journal");
  assertHasEntriesUpTo(openAt(start(after), 1), 10);
});

Deno.test("verify finds no fault in a running server, even with an outdated view of the journal", async () => {
  const { disk, log } = await logsWithBufferedEntries();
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
  const { disk } = await logsWithBufferedEntries();
  const end = onOpened(disk, "journal/1", (file) => {
    end();
    const readAt = file.readAt.bind(file);
    file.readAt = (position, into) => {
      const count = readAt(position, into);
      // The reader sees one batch as not yet written, although it sees the batches after it.
      const isReadOfBatches = position === PAGE_BYTES && count > 7 * PAGE_BYTES;
      if (isReadOfBatches) into.fill(0, 6 * PAGE_BYTES, 7 * PAGE_BYTES);
      return count;
    };
  });
  assertEquals(verifyDirectory(withJournal(disk)), []);
});

Deno.test("a segment that another program holds costs no reserved space", async () => {
  const { disk, descriptors, log } = await logsWithBufferedEntries();
  const reservedBytes = () => disk.open(JOURNAL_RESERVE_FILE, "read").size();
  const bytesBefore = reservedBytes();
  descriptors.areExhausted = true;
  descriptors.Refusal = FileInUseError;
  assertEquals([log.mark(), reservedBytes()], [false, bytesBefore]);
});
