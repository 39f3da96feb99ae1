/**
 * These tests check the behavior that is specific to segment files, such as rolling, fast opening
 * and reads across files.
 */

import { assert, assertEquals, assertThrows } from "@std/assert";
import { TrilogError } from "../../../lib/base/errors.ts";
import { SegmentSize } from "../../../lib/consensus/storage/segment_size.ts";
import type { LogStore } from "../../../lib/consensus/storage/store.ts";
import {
  allEntries,
  command,
  commands,
  directory,
  openLog,
  storeSnapshot,
  trim,
} from "./fixtures.ts";
import { JournalDisk } from "./journal_disk.ts";

const segmentBytes = 1_000;

function startsOf(log: LogStore): number[] {
  return log.segmentStarts().map(({ first }) => first);
}

/** Returns a log with 400-byte entries, so that a segment is closed after two or three of them. */
function filled(disk: JournalDisk, last: number): LogStore {
  const log = openLog(disk, { segmentBytes });
  for (let index = 1; index <= last; index += 1) log.append(null, [command(index, 1, 400)]);
  return log;
}

Deno.test("the starts of segments follow rolls, replaced suffixes, trims and restarts", () => {
  const disk = new JournalDisk();
  const log = openLog(disk, { segmentBytes });
  assertEquals(startsOf(log), []);
  for (let index = 1; index <= 8; index += 1) log.append(null, [command(index, 1, 400)]);
  const starts = startsOf(log);
  assert(starts.length > 3 && starts[0] === 1, `${starts}`);
  log.append(null, [command(starts[1] + 1, 2)]);
  assertEquals(startsOf(log).slice(0, 2), starts.slice(0, 2));
  assert(!startsOf(log).includes(starts[3]), "a segment without entries has no start");
  const expected = startsOf(log);
  log.close();
  const again = openLog(disk, { segmentBytes });
  assertEquals(startsOf(again), expected);
  trim(again, storeSnapshot(again, starts[1] - 1, 1));
  assertEquals(startsOf(again), expected.slice(1));
  assertEquals(again.firstIndex(), starts[1]);
});

Deno.test("the newest segment's bytes grow with each append, and all are counted", () => {
  const disk = new JournalDisk();
  const log = openLog(disk, { segmentBytes: 2_000 });
  for (let index = 1; index <= 4; index += 1) {
    log.append(null, [command(index, 1, index === 1 ? 2_000 : 400)]);
  }
  const before = log.segmentStarts().at(-1)!.bytes;
  const total = log.bytes();
  log.append(null, [command(5, 1, 10)]);
  assertEquals(log.segmentStarts().at(-1)!.bytes - before, 50);
  assertEquals(log.bytes() - total, 50);
  const sizes = [...disk.image()].filter(([path]) => path.endsWith(".segment"));
  assertEquals(log.bytes(), sizes.reduce((sum, [, bytes]) => sum + bytes.length, 0));
});

/** Returns entries from `from` on with these timestamps. */
function withTimestamps(from: number, ...timestampsMs: number[]) {
  return timestampsMs.map((timeMs, at) => ({ ...command(from + at, 1), timeMs }));
}

const ROLL_EACH_SECOND = { rollAfterMs: 1_000, retainedBytes: 0 };

Deno.test("segments roll by the timestamps of their entries, within an append and after reopening", () => {
  const disk = new JournalDisk();
  let log = openLog(disk);
  log.append(null, withTimestamps(1, 100, 5_000));
  log.limitSegments(ROLL_EACH_SECOND);
  log.append(null, withTimestamps(3, 5_100));
  assertEquals(startsOf(log), [1, 3], "the first entry is read back: it is too old");
  log.append(null, withTimestamps(4, 5_200, 6_099, 6_100, 6_200, 9_000));
  assertEquals(startsOf(log), [1, 3, 6, 8]);
  log.close();
  log = openLog(disk);
  assertEquals(startsOf(log), [1, 3, 6, 8]);
  assertEquals(allEntries(log).map(({ index }) => index), [1, 2, 3, 4, 5, 6, 7, 8]);
  log.append(null, withTimestamps(9, 20_000));
  assertEquals(startsOf(log), [1, 3, 6, 8], "without a limit a segment ends by its size only");
  log.limitSegments(ROLL_EACH_SECOND);
  log.append({ term: 2, vote: null, commit: 0 }, []);
  assertEquals(startsOf(log), [1, 3, 6, 8], "a hard state has no stamp");
  log.append(null, withTimestamps(10, 20_001));
  assertEquals(startsOf(log), [1, 3, 6, 8, 10]);
  log.append(null, withTimestamps(9, 20_002, 21_500));
  assertEquals(allEntries(log).at(-1)?.timeMs, 21_500, "entries are replaced over a segment's end");
  log.close();
});

Deno.test("entries without a timestamp do not make a segment old, even after reopening", () => {
  const disk = new JournalDisk();
  let log = openLog(disk);
  log.limitSegments(ROLL_EACH_SECOND);
  log.append(null, withTimestamps(1, 0, 0, 5_000));
  log.close();
  log = openLog(disk);
  log.limitSegments(ROLL_EACH_SECOND);
  log.append(null, withTimestamps(4, 5_999, 6_000));
  assertEquals(startsOf(log), [1, 5]);
});

Deno.test("a second pacing or wrapper cannot silently replace the first", () => {
  const log = openLog(new JournalDisk());
  const pace = () => log.paceRolls({ onRollDue: () => {} });
  const wrap = () => log.wrapAppends(() => {});
  pace();
  wrap();
  assertThrows(pace, Error, "one pacing");
  assertThrows(wrap, Error, "one wrapper");
});

Deno.test("a roll by age may wait, unless the next entry would keep old entries much longer", () => {
  const log = openLog(new JournalDisk());
  log.limitSegments(ROLL_EACH_SECOND);
  log.paceRolls({ onRollDue: (roll, mayWait) => void (mayWait || roll()) });
  log.append(null, withTimestamps(1, 100, 2_099, 3_098, 4_098));
  assertEquals(startsOf(log), [1, 4]);
  log.roll();
  assertEquals(log.isTooOldFor(9_000), false, "an empty segment is never old");
  log.append(null, withTimestamps(5, 9_000));
  assertEquals(startsOf(log), [1, 4, 5]);
});

Deno.test("a read spans as many segments as it needs, and can be repeated", () => {
  const log = filled(new JournalDisk(), 40);
  assert(log.segmentStarts().length > 10, "there are more segments than files kept open");
  for (let round = 0; round < 2; round += 1) {
    assertEquals(allEntries(log), commands(1, 40, 1, 400));
    for (let from = 40; from >= 1; from -= 3) {
      assertEquals(log.read(from, 1)[0], command(from, 1, 400));
    }
  }
});

Deno.test("opening a long log reads its end, not its closed segments", () => {
  const disk = new JournalDisk();
  const log = openLog(disk, { segmentBytes: 200_000 });
  for (let index = 1; index <= 100; index += 1) log.append(null, [command(index, 1, 20_000)]);
  log.close();
  const again = new JournalDisk(disk.image());
  const opened = openLog(again, { segmentBytes: 200_000 });
  assertEquals(opened.lastIndex(), 100);
  assert(again.bytesRead < 450_000, `${again.bytesRead} of 2,000,000 bytes were read`);
  assertEquals(opened.read(37, 1), [command(37, 1, 20_000)]);
});

Deno.test("a read takes little more from the disk than it was asked for", () => {
  const disk = new JournalDisk();
  const log = openLog(disk, { segmentBytes: 4_000_000 });
  for (let index = 1; index <= 100; index += 1) log.append(null, [command(index, 1, 30_000)]);
  const before = disk.bytesRead;
  assertEquals(log.read(1, 1_000_000).length, 33);
  assert(disk.bytesRead - before < 1_100_000, `${disk.bytesRead - before} bytes were read`);
});

Deno.test("readers at the end of the log read little more than the new data, and others can read earlier entries", () => {
  const disk = new JournalDisk();
  const log = openLog(disk, { segmentBytes: 4_000_000 });
  for (let index = 1; index <= 300; index += 1) {
    log.append(null, [command(index, 1, 100)]);
    const before = disk.bytesRead;
    for (const _ of ["one", "other"]) assertEquals(log.read(index, 1e6), [command(index, 1, 100)]);
    assert(disk.bytesRead - before < 500, `${disk.bytesRead - before} bytes were read`);
  }
  assertEquals(log.read(299, 1), [command(299, 1, 100)]);
  log.append(null, [command(299, 2, 50), command(300, 2, 50)]);
  assertEquals(log.read(298, 1e6), [command(298, 1, 100), ...commands(299, 300, 2, 50)]);
});

Deno.test("writing the sync mark does not sync, and an unchanged mark is not rewritten", () => {
  const disk = new JournalDisk();
  const log = openLog(disk, { segmentBytes: 200_000 });
  log.append(null, commands(1, 10, 1));
  log.syncNow();
  const before = disk.count;
  disk.failSyncs = true;
  for (let count = 0; count < 5; count += 1) log.mark();
  assertEquals(disk.count - before, 1, "one write of the mark, no sync");
});

Deno.test("a log under load updates its sync mark every mebibyte", () => {
  const disk = new JournalDisk();
  const log = openLog(disk, { segmentBytes: 2 ** 30 });
  const marks = () => disk.image().get(`${directory}/synced`)!;
  const first = marks();
  for (let index = 1; index <= 9; index += 1) log.append(null, [command(index, 1, 100_000)]);
  log.syncNow();
  assertEquals(marks(), first);
  for (let index = 10; index <= 11; index += 1) log.append(null, [command(index, 1, 100_000)]);
  log.syncNow();
  assert(marks().some((byte, at) => byte !== first[at]), "it was marked");
});

Deno.test("segments are small on a small disk and under a small limit, and no smaller than needed", () => {
  const MIB = 1024 * 1024;
  const disk = new JournalDisk();
  const size = new SegmentSize(disk, 64 * MIB, 0);
  assertEquals(size.bytesFor(0), 64 * MIB);
  assertEquals(size.bytesFor(80 * MIB), 10 * MIB);
  assertEquals(size.bytesFor(1), MIB);
  disk.capacityBytes = 16 * MIB;
  size.measure(8 * MIB);
  assertEquals(size.bytesFor(0), 3 * MIB, "what the log has counts as room");
  assertEquals(new SegmentSize(disk, 1_000, 0).bytesFor(0), 1_000);
});

Deno.test("the log of another replica of the same group is refused, and left as it is", () => {
  const disk = new JournalDisk();
  const open = (replica: string) => openLog(disk, { replica });
  const log = open("r1");
  log.append(null, commands(1, 3, 1));
  log.close();
  assertThrows(() => open("r2"), TrilogError, "it belongs to replica r1, not to r2");
  assertEquals(allEntries(open("r1")), commands(1, 3, 1));
});
