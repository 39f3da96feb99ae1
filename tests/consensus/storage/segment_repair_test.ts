/**
 * These tests check that corrupt entries in closed segments are repaired with entries from another
 * replica.
 */

import { assert, assertEquals, assertThrows } from "@std/assert";
import { Prng } from "../../../lib/base/prng.ts";
import { verifyDirectory } from "../../../lib/consensus/storage/recovery/inspect.ts";
import type { Entry } from "../../../lib/consensus/raft/types.ts";
import { segmentName } from "../../../lib/consensus/storage/directory/layout.ts";
import type { LogStore } from "../../../lib/consensus/storage/store.ts";
import {
  CorruptFileError,
  unlessCorrupt,
} from "../../../lib/consensus/storage/recovery/corrupt_file.ts";
import {
  allEntries,
  command,
  commands,
  directory,
  openLog,
  pathsOf,
  storeSnapshot,
  trim,
} from "./fixtures.ts";
import { type CrashMode, type Image, JournalDisk } from "./journal_disk.ts";

const SEGMENT_BYTES = 900;

/**
 * Returns a log of several segments, with hard states between entries and with superseded entries.
 */
function written(): Image {
  const disk = new JournalDisk();
  const log = openLog(disk, { segmentBytes: SEGMENT_BYTES });
  log.append({ term: 1, vote: "r1", commit: 0 }, commands(1, 4, 1));
  log.append({ term: 2, vote: "r2", commit: 2 }, []);
  log.append(null, commands(3, 6, 2));
  log.append({ term: 3, vote: null, commit: 4 }, commands(5, 9, 3));
  for (let index = 10; index < 40; index += 1) {
    log.append(index % 4 === 0 ? { term: 3, vote: null, commit: index - 1 } : null, [
      command(index, 3, 10 + (index * 37) % 90),
    ]);
  }
  log.append({ term: 4, vote: "r3", commit: 39 }, commands(40, 41, 4));
  log.close();
  return disk.image();
}

const intact = written();
const expected = allEntries(openLog(new JournalDisk(intact), { segmentBytes: SEGMENT_BYTES }));

/** Repairs the segment of an entry from `all`, and returns the number of steps. */
function repairSegment(
  log: LogStore,
  index: number,
  all: readonly Entry[],
  batchSize = Infinity,
): number {
  let damage = log.findDamage(index);
  assert(damage !== null, "what cannot be read is damage");
  let steps = 0;
  for (; damage !== null; steps += 1) {
    damage = log.repairWith(damage, all.slice(damage.first - 1, damage.last).slice(0, batchSize));
  }
  return steps;
}

/**
 * Repairs all corruption that a read of the whole log finds. `batchSize` is the number of entries that a
 * peer supplies at once.
 */
function repairAll(log: LogStore, batchSize: number): number {
  let repaired = 0;
  for (let next = log.firstIndex(); next <= log.lastIndex();) {
    const entries = unlessCorrupt(() => log.read(next, 200));
    next += entries?.length ?? 0;
    if (entries === null) repaired += repairSegment(log, next, expected, batchSize);
  }
  return repaired;
}

/**
 * Opens a log with its index files and by scanning, and asserts that it is intact and has these
 * entries.
 */
function reopened(image: Image, entries: readonly Entry[]): LogStore {
  const faults = verifyDirectory(new JournalDisk(image));
  assertEquals(faults.filter(({ file }) => file !== "identity"), []);
  const unindexed = new Map([...image].filter(([path]) => !path.endsWith(".index")));
  const logs = [image, unindexed].map((files) => openLog(new JournalDisk(files)));
  for (const log of logs) assertEquals(allEntries(log), entries);
  return logs[0];
}

/** Returns a log with zeros from byte 400 of its first segment on. */
function damagedLog(bytes: number) {
  const disk = new JournalDisk(intact);
  const log = openLog(disk, { segmentBytes: SEGMENT_BYTES });
  const file = disk.open(closedSegments(intact)[0], "write");
  file.writeAt(400, new Uint8Array(bytes));
  file.syncNow();
  return { disk, log, file };
}

function closedSegments(image: Image): string[] {
  return pathsOf(image, ".segment").slice(0, -1);
}

Deno.test("the entries of any corrupt range in a closed segment are restored", () => {
  const random = new Prng(5);
  let repaired = 0;
  for (const path of closedSegments(intact)) {
    const size = intact.get(path)!.length;
    for (let round = 0; round < 60; round += 1) {
      const disk = new JournalDisk(intact);
      const log = openLog(disk, { segmentBytes: SEGMENT_BYTES });
      const bytes = intact.get(path)!.slice();
      // Corrupt only bytes after the header, because other replicas cannot supply the header.
      const from = 300 + random.below(size - 300);
      const length = random.pick([1, 20, 200, size]);
      for (let at = from; at < Math.min(size, from + length); at += 1) bytes[at] ^= 0x5a;
      disk.open(path, "write").writeAt(0, bytes);
      const damaged = unlessCorrupt(() => allEntries(log))?.length !== expected.length;
      const times = repairAll(log, random.pick([1, 3, 100]));
      repaired += Number(times > 0);
      assertEquals(times > 0, damaged);
      assertEquals(allEntries(log), expected);
      log.close();
      if (!damaged) continue;
      const again = reopened(disk.image(), expected);
      assertEquals(again.recovered.hardState, { term: 4, vote: "r3", commit: 39 });
    }
  }
  assert(repaired > 50, `${repaired} repairs`);
});

Deno.test("damage in the newest segment closes it, and neither term nor vote is lost", () => {
  const disk = new JournalDisk();
  const log = openLog(disk);
  log.append({ term: 1, vote: "r1", commit: 0 }, commands(1, 5, 1));
  log.append({ term: 7, vote: "r2", commit: 3 }, commands(6, 9, 7));
  log.syncNow();
  const [path] = pathsOf(disk.image(), ".segment");
  const size = disk.image().get(path)!.length;
  disk.open(path, "write").writeAt(size - 600, new Uint8Array(600));
  assertThrows(() => allEntries(log), CorruptFileError);
  const all = [...commands(1, 5, 1), ...commands(6, 9, 7)];
  repairSegment(log, 9, all);
  assertEquals(allEntries(log), all);
  log.append(null, commands(10, 11, 7));
  log.close();
  const again = openLog(new JournalDisk(disk.image()));
  assertEquals(again.recovered.hardState, { term: 7, vote: "r2", commit: 3 });
  assertEquals(allEntries(again).length, 11);
});

Deno.test("entries that are too long are refused, and a segment without its header cannot be repaired", () => {
  const { log } = damagedLog(300);
  const damage = log.findDamage(1)!;
  const others = Array.from(
    { length: damage.last - damage.first + 1 },
    (_, at) => command(damage.first + at, log.termAt(damage.first + at)!, 999),
  );
  assertThrows(() => log.repairWith(damage, others), Error, "are larger than the original segment");
  const { log: hidden, file } = damagedLog(0);
  file.writeAt(20, new Uint8Array(60));
  assertThrows(() => hidden.findDamage(1), CorruptFileError);
});

Deno.test("entries that were replaced during a repair are not written again", () => {
  for (let from = 1; from <= 12; from += 1) {
    const { disk, log } = damagedLog(300);
    let left = log.findDamage(1);
    assert(left !== null && left.last > left.first, "several entries are damaged");
    const replaced = commands(from, from + 2, 9);
    log.append({ term: 9, vote: null, commit: 0 }, replaced);
    for (left = log.repairWith(left, []); left !== null;) {
      assert(left.last < from, `entry ${left.last} was replaced and is asked for`);
      left = log.repairWith(left, expected.slice(left.first - 1, left.last));
    }
    const all = [...expected.slice(0, from - 1), ...replaced];
    assertEquals(allEntries(log), all);
    const image = new Map(disk.imageAfter(disk.count, { kind: "lost" }));
    image.delete(closedSegments(intact)[0].replace(/-.*/, ".index"));
    reopened(image, all);
    reopened(disk.image(), all);
  }
});

Deno.test("a segment can be repaired repeatedly and in two ranges, but not without free space", () => {
  const { disk, log } = damagedLog(0);
  for (let round = 0; round < 3; round += 1) {
    const file = disk.open(closedSegments(intact)[0], "write");
    for (const at of [400, file.size() - 20]) file.writeAt(at, new Uint8Array(20).fill(9));
    disk.fill(300);
    const before = disk.count;
    assertThrows(() => repairAll(log, 100), Error, "no space left");
    assertEquals(disk.count, before);
    disk.capacityBytes = Infinity;
    repairAll(log, 2);
    reopened(disk.image(), expected);
  }
});

Deno.test("a large segment is copied in steps, between which the log may change in any way", () => {
  const all = commands(1, 9, 1, 400_000);
  const changes: ((log: LogStore) => Entry[] | null)[] = [
    () => all,
    (log) => {
      log.append(null, commands(2, 2, 2));
      return [all[0], command(2, 2)];
    },
    (log) => {
      log.append(null, commands(10, 10, 1));
      trim(log, storeSnapshot(log, 9, 1));
      return commands(10, 10, 1);
    },
    (log) => {
      log.close();
      return null;
    },
  ];
  for (const change of changes) {
    const disk = new JournalDisk();
    const log = openLog(disk, { segmentBytes: 1e9 });
    log.append(null, all);
    disk.open(`${directory}/${segmentName(1, 1)}`, "write").writeAt(900_000, new Uint8Array(9));
    let left = log.repairWith(log.findDamage(1)!, [all[2]]);
    assert(left !== null && left.last < left.first, "the copy is under way");
    assertEquals(log.read(1, 0), [all[0]]);
    const after = change(log);
    while (after !== null && left !== null) left = log.repairWith(left, []);
    assertEquals(disk.list(directory).filter((name) => name.endsWith(".tmp")), []);
    const hex = (entries: Entry[]) =>
      entries.map((entry) => ({ ...entry, data: entry.data.toHex() }));
    if (after === null) continue;
    for (const one of [log, openLog(new JournalDisk(disk.image()))]) {
      assertEquals(hex(allEntries(one)), hex(after));
    }
  }
});

Deno.test("a crash anywhere in a repair leaves damage that is repaired again, or none", () => {
  const { disk, log } = damagedLog(200);
  const begun = disk.count;
  repairAll(log, 3);
  assert(disk.count > begun + 3, `${disk.count - begun} changes`);
  for (let count = begun; count <= disk.count; count += 1) {
    const fates: CrashMode[] = [{ kind: "kept" }, { kind: "lost" }, { kind: "torn", bytes: 50 }];
    for (const mode of fates) {
      const again = openLog(new JournalDisk(disk.imageAfter(count, mode)), {
        segmentBytes: SEGMENT_BYTES,
      });
      repairAll(again, 100);
      assertEquals(allEntries(again), expected, `${mode.kind} after ${count - begun} changes`);
      again.close();
    }
  }
});
