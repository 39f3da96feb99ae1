/**
 * These tests check that corruption of durable bytes is detected and reported, and that opening the
 * log never modifies corrupt files.
 */

import { assert, assertEquals, assertThrows } from "@std/assert";
import { TrilogError } from "../../../lib/base/errors.ts";
import { silentLogger } from "../../../lib/base/logging/logger.ts";
import { openDataDirectory } from "../../../lib/consensus/storage/directory/identity.ts";
import {
  inspectDirectory,
  verifyDirectory,
} from "../../../lib/consensus/storage/recovery/inspect.ts";
import { FORMAT_VERSION, preamble } from "../../../lib/consensus/storage/file_format.ts";
import { CorruptFileError } from "../../../lib/consensus/storage/recovery/corrupt_file.ts";
import {
  allEntries,
  command,
  commands,
  directory,
  opening,
  openLog,
  pathsOf,
  storeSnapshot,
  trim,
} from "./fixtures.ts";
import { type Image, JournalDisk } from "./journal_disk.ts";

const SEGMENT_BYTES = 700;
const LAST_INDEX = 30;
const hardState = { term: 4, vote: "r2", commit: 20 };

/** Returns a cleanly closed log of several segments that starts at a snapshot. */
function intactImage(): Image {
  const disk = new JournalDisk();
  openDataDirectory(disk, opening).close();
  const log = openLog(disk, { segmentBytes: SEGMENT_BYTES });
  for (let index = 1; index < LAST_INDEX; index += 3) {
    log.append({ ...hardState, commit: index - 1 }, commands(index, index + 2, 1));
  }
  log.append(hardState, []);
  trim(log, storeSnapshot(log, 10, 1, new Uint8Array(500).fill(5)));
  log.close();
  return disk.image();
}

const intact = intactImage();
const segments = pathsOf(intact, ".segment");
const newest = segments[segments.length - 1];
const mark = `${directory}/synced`;

function withFile(path: string, bytes: Uint8Array | null): Image {
  const image = new Map(intact);
  if (bytes === null) image.delete(path);
  else image.set(path, bytes);
  return image;
}

function flipped(path: string, position: number, mask = 0x40): Image {
  const bytes = intact.get(path)!.slice();
  bytes[position] ^= mask;
  return withFile(path, bytes);
}

function open(image: Image) {
  return openLog(new JournalDisk(image), { segmentBytes: SEGMENT_BYTES });
}

/** Asserts that the log is intact. */
function assertIntact(image: Image, description: string): void {
  const log = open(image);
  assertEquals(log.recovered.hardState, hardState, description);
  assertEquals(allEntries(log, 11), commands(11, LAST_INDEX, 1), description);
}

/** Asserts that opening fails with the file and offset, and leaves the disk unchanged. */
function assertCorrupt(image: Image, file: string, atMost: number, description: string): void {
  const disk = new JournalDisk(image);
  const open = () => openLog(disk, { segmentBytes: SEGMENT_BYTES });
  const thrown = assertThrows(open, CorruptFileError, "", description);
  assertEquals(thrown.file, file, description);
  assert(thrown.offset <= atMost, `${description}: offset ${thrown.offset}`);
  assertEquals(disk.count, 0, `${description}: the disk was changed`);
  const named = verifyDirectory(disk).map((fault) => fault.file);
  assert(named.includes(file), `${description}: verify names ${named}`);
}

Deno.test("a log that was closed properly has no faults", () => {
  assertEquals(verifyDirectory(new JournalDisk(intact)), []);
  assertIntact(intact, "sound");
});

/** Without index files every segment is scanned when the log is opened. */
function unindexed(image: Image): Image {
  return new Map([...image].filter(([path]) => !path.endsWith(".index")));
}

/**
 * With index files, opening reads only the headers of closed segments. Corruption after a header
 * must be found by `verify` and by the first read that reaches it, and wrong data must never be
 * returned.
 */
function assertNothingWrongIsRead(image: Image, file: string, description: string): void {
  const disk = new JournalDisk(image);
  assert(verifyDirectory(disk).some((fault) => fault.file === file), `${description}: verify`);
  try {
    const log = openLog(disk, { segmentBytes: SEGMENT_BYTES });
    assertEquals(allEntries(log, 11), commands(11, LAST_INDEX, 1), description);
  } catch (thrown) {
    assert(thrown instanceof CorruptFileError && thrown.file === file, `${description}: ${thrown}`);
  }
}

Deno.test("a flipped bit anywhere below a segment's synced position is reported as corruption", () => {
  for (const path of segments) {
    for (let position = 0; position < intact.get(path)!.length; position += 1) {
      const image = flipped(path, position, 1 << (position % 8));
      assertCorrupt(unindexed(image), path, position, `${path} at ${position}`);
      if (position % 5 === 0) assertNothingWrongIsRead(image, path, `${path} at ${position}`);
    }
  }
});

/** Returns the newest segment of a log whose process was killed between a write and its sync. */
function killed(): { readonly image: Image; readonly path: string; readonly synced: number } {
  const disk = new JournalDisk(intact);
  const log = openLog(disk, { segmentBytes: SEGMENT_BYTES });
  log.append(null, [command(LAST_INDEX + 1, 1)]);
  log.syncNow();
  log.mark();
  log.append(null, [command(LAST_INDEX + 2, 1)]);
  const [path, bytes] = [...disk.image()].filter(([name]) => name.endsWith(".segment")).at(-1)!;
  return { image: disk.image(), path, synced: bytes.length - 64 };
}

Deno.test("a flipped bit beyond the synced position loses only data that was never synced", () => {
  const { image, path, synced } = killed();
  for (let position = synced; position < synced + 64; position += 1) {
    const bytes = image.get(path)!.slice();
    bytes[position] ^= 1 << (position % 8);
    const torn = new Map(image).set(path, bytes);
    assertEquals(verifyDirectory(new JournalDisk(torn)), []);
    assertEquals(inspectDirectory(new JournalDisk(torn)).groups[0].unsyncedBytes, 64);
    const disk = new JournalDisk(torn);
    const log = openLog(disk, { segmentBytes: SEGMENT_BYTES });
    assertEquals(allEntries(log, 11), commands(11, LAST_INDEX + 1, 1));
    const aside = [...disk.image().keys()].filter((name) => name.includes("/set-aside/"));
    assertEquals(disk.image().get(aside[0]), bytes.slice(synced));
  }
});

Deno.test("zeros over the last page or sector of an idle log are reported as corruption, closed or not", () => {
  const { image, path, synced } = killed();
  const idle = new Map(image).set(path, image.get(path)!.slice(0, synced));
  for (
    const [description, logs, file] of [["idle", idle, path], ["closed", intact, newest]] as const
  ) {
    const length = logs.get(file)!.length;
    for (const lost of [1, 40, 64, 512, 4096]) {
      const from = Math.max(0, length - lost);
      const zeroed = logs.get(file)!.slice();
      zeroed.fill(0, from);
      for (const bytes of [zeroed, zeroed.slice(0, from)]) {
        const damaged = new Map(logs).set(file, bytes);
        assertCorrupt(damaged, file, length, `${description}: ${lost} bytes of ${length}`);
      }
    }
  }
});

Deno.test("a newest segment that is empty, truncated after its header or missing is reported as corruption", () => {
  const { image } = killed();
  const header = openLog(new JournalDisk(image), { segmentBytes: SEGMENT_BYTES });
  header.close();
  const bytes = intact.get(newest)!;
  const headerEnd = 16 + 40 + new DataView(bytes.buffer).getUint32(16 + 4, true);
  for (const length of [0, 1, 16, headerEnd - 1, headerEnd]) {
    assertCorrupt(withFile(newest, bytes.slice(0, length)), newest, length, `cut to ${length}`);
  }
  assertCorrupt(withFile(newest, null), mark, 0, "the mark names it");
  const unmarked = new Map(withFile(newest, null));
  unmarked.delete(mark);
  const index = pathsOf(intact, ".index").at(-1)!;
  assertCorrupt(unmarked, index, 0, "the index of the one before proves that it was there");
});

Deno.test("a corrupt sync mark is harmless if the log is intact", () => {
  for (let position = 0; position < intact.get(mark)!.length; position += 1) {
    const image = flipped(mark, position);
    const faults = verifyDirectory(new JournalDisk(image));
    assertEquals(faults.map(({ file, harmless }) => [file, harmless]), [[mark, true]]);
    assertIntact(image, `at ${position}`);
  }
  for (const length of [0, 8, 39]) {
    assertIntact(withFile(mark, intact.get(mark)!.slice(0, length)), `cut to ${length}`);
  }
  assertIntact(withFile(mark, null), "gone");
  const blank = withFile(mark, new Uint8Array(40));
  assertEquals(verifyDirectory(new JournalDisk(blank)), [], "a power loss may leave it so");
});

Deno.test("the sync mark of another group is ignored", () => {
  const other = new JournalDisk();
  const log = openLog(other, { group: "p/2/0" });
  log.append(null, commands(1, 900, 1));
  log.close();
  assertIntact(withFile(mark, other.image().get(mark)!), "another group's");
});

Deno.test("a synced record that a misdirected write put elsewhere is reported as corruption", () => {
  const bytes = intact.get(newest)!.slice();
  const record = bytes.slice(bytes.length - 42);
  bytes.set(record, bytes.length - 120);
  assertCorrupt(withFile(newest, bytes), newest, bytes.length, "a record in another's place");
});

Deno.test("a valid record at the wrong position in its segment is reported as corruption", () => {
  const disk = new JournalDisk();
  const log = openLog(disk);
  log.append({ term: 1, vote: "r1", commit: 0 }, []);
  log.append({ term: 2, vote: "r2", commit: 0 }, []);
  log.close();
  const [path, bytes] = [...disk.image()].find(([name]) => name.endsWith(".segment"))!;
  const recordBytes = 42;
  const second = bytes.length - recordBytes;
  const stale = bytes.slice();
  stale.set(bytes.subarray(second - recordBytes, second), second);
  const image = new Map(disk.image()).set(path, stale);
  const thrown = assertThrows(() => openLog(new JournalDisk(image)), CorruptFileError);
  assertEquals([thrown.file, thrown.offset], [path, second]);
});

Deno.test("another group's segment under this group's name is reported as corruption", () => {
  const other = new JournalDisk();
  openLog(other, { group: "p/2/0" }).close();
  const [path, bytes] = [...other.image()].find(([name]) => name.endsWith(".segment"))!;
  const image = new Map([[path, bytes]]);
  const thrown = assertThrows(() => open(image), CorruptFileError, "belongs to group p/2/0");
  assertEquals(thrown.file, path);
});

Deno.test("a segment with the wrong number is reported as corruption", () => {
  const image = withFile(segments[1], intact.get(segments[0])!);
  assertThrows(() => open(image), CorruptFileError, segments[1]);
});

Deno.test("a missing segment in the middle is reported as corruption", () => {
  for (const path of segments.slice(1, -1)) {
    assertThrows(() => open(withFile(path, null)), CorruptFileError, "are missing", path);
    assert(verifyDirectory(new JournalDisk(withFile(path, null))).length > 0, path);
  }
});

Deno.test("a log whose segments are all missing is not mistaken for a new one", () => {
  const image = new Map([...intact].filter(([path]) => !path.endsWith(".segment")));
  assertThrows(() => open(image), CorruptFileError, "term and vote, are missing");
});

Deno.test("an empty segment is always corruption, because it was synced before it got its name", () => {
  assertCorrupt(withFile(segments[0], new Uint8Array(0)), segments[0], 0, "not the newest");
  const later = `${directory}/00000099-0000000000000031.segment`;
  assertCorrupt(withFile(later, new Uint8Array(0)), later, 0, "the newest");
  const only = new Map([[segments[0], new Uint8Array(0)]]);
  assertThrows(() => open(only), CorruptFileError, "too short");
});

Deno.test("a file of a newer format version is refused and left alone", () => {
  for (const path of [newest, segments[0]]) {
    const bytes = intact.get(path)!.slice();
    bytes.set(preamble("trilogSG", FORMAT_VERSION + 1));
    const disk = new JournalDisk(withFile(path, bytes));
    const thrown = assertThrows(() => openLog(disk), TrilogError, `version ${FORMAT_VERSION + 1}`);
    assertEquals([thrown.code, disk.count], ["unsupported_version", 0]);
  }
});

Deno.test("an unreadable segment is treated as corrupt", () => {
  const disk = new JournalDisk(intact);
  disk.failReads = true;
  assertThrows(() => openLog(disk), CorruptFileError, "the disk cannot read it");
});

Deno.test("a read of entries that became corrupt after opening fails with the file and offset", () => {
  const disk = new JournalDisk(intact);
  const log = openLog(disk, { segmentBytes: SEGMENT_BYTES });
  const path = segments[1];
  const file = disk.open(path, "write");
  const size = file.size();
  file.writeAt(size - 3, new Uint8Array([1]));
  const thrown = assertThrows(() => allEntries(log), CorruptFileError);
  assertEquals(thrown.file, path);
  const lost = log.read(log.lastIndex(), 1);
  assertEquals(lost.length, 1, "other segments are still read");
});

Deno.test("a corrupt index file only causes a scan", () => {
  const indexes = pathsOf(intact, ".index");
  assert(indexes.length > 1, "closed segments have index files");
  for (const path of indexes) {
    for (let position = 0; position < intact.get(path)!.length; position += 5) {
      assertIntact(flipped(path, position), `${path} at ${position}`);
    }
    assertIntact(withFile(path, null), `${path} missing`);
    assertIntact(withFile(path, intact.get(path)!.slice(0, 30)), `${path} cut`);
  }
});

Deno.test("corruption anywhere in the log's base snapshot is detected", () => {
  const [path, bytes] = [...intact].find(([name]) => name.endsWith(".snapshot"))!;
  for (let position = 0; position < bytes.length; position += 1) {
    const image = flipped(path, position);
    assertEquals(verifyDirectory(new JournalDisk(image)).map(({ file }) => file), [path]);
    const read = () => open(image).openSnapshot(10)!.read(0, 1_000);
    assertThrows(read, CorruptFileError, path, `at ${position}`);
  }
  assertThrows(
    () => open(withFile(path, null)),
    CorruptFileError,
    "snapshot at the start of the log",
  );
  assertThrows(() => open(withFile(path, bytes.slice(0, -1))), CorruptFileError, path);
});

Deno.test("a damaged snapshot that the log does not need is not listed and not removed", () => {
  const disk = new JournalDisk(intact);
  const log = openLog(disk, { segmentBytes: SEGMENT_BYTES });
  storeSnapshot(log, 20, 1);
  log.close();
  const path = `${directory}/0000000000000020-0000000000000001.snapshot`;
  const image = new Map(disk.image());
  image.set(path, image.get(path)!.slice(0, -2));
  const faults = verifyDirectory(new JournalDisk(image));
  assertEquals(faults.map(({ file, harmless }) => [file, harmless]), [[path, true]]);
  const again = new JournalDisk(image);
  const warnings: unknown[] = [];
  const logger = { ...silentLogger, warn: (...line: unknown[]) => warnings.push(line) };
  const reopened = openLog(again, { segmentBytes: SEGMENT_BYTES, logger });
  assertEquals(reopened.snapshots().map(({ last }) => last.index), [10]);
  assert(JSON.stringify(warnings).includes(path), "a warning names it");
  assert(again.exists(path), "it is left alone");
});
