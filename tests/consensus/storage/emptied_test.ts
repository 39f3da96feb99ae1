/**
 * These tests check that logs in which an earlier release emptied superseded commands can be read,
 * repaired and replicated.
 */

import { assert, assertEquals, assertThrows } from "@std/assert";
import { type Entry, EntryKind } from "../../../lib/consensus/raft/types.ts";
import { CorruptFileError } from "../../../lib/consensus/storage/recovery/corrupt_file.ts";
import {
  emptiedRecord,
  RecordKind,
  type StoredRecord,
} from "../../../lib/consensus/storage/record.ts";
import { runToCompletion } from "../../../lib/consensus/storage/file_format.ts";
import { openSegment, recordsIn, rewriteSegment } from "../../../lib/consensus/storage/segment.ts";
import { listSegments } from "../../../lib/consensus/storage/recovery/segment_chain.ts";
import type { LogStore } from "../../../lib/consensus/storage/store.ts";
import {
  allEntries,
  change,
  command,
  directory,
  identity,
  membershipOf,
  openLog,
  pathsOf,
} from "./fixtures.ts";
import { JournalDisk } from "./journal_disk.ts";

const settings = { segmentBytes: 2_000 };
/** Commands of this length represent committed offsets, which a later one supersedes. */
const OFFSET_COMMAND_BYTES = 75;
const isOffsetCommand = (command: Uint8Array) => command.length === OFFSET_COMMAND_BYTES;

/**
 * Returns a log in which three of four entries are committed offsets, with a membership and two
 * terms.
 */
function written(disk: JournalDisk): LogStore {
  const log = openLog(disk, settings);
  for (let index = 1; index <= 80; index += 1) {
    const term = index < 30 ? 1 : 2;
    const entry = index === 9
      ? change(9, 1, membershipOf("r1", "r2"))
      : command(index, term, index % 4 === 0 ? 24 : OFFSET_COMMAND_BYTES);
    log.append({ term, vote: "r1", commit: index - 1 }, [entry]);
  }
  log.syncNow();
  return log;
}

/**
 * Returns that log after the offsets before the entry `before` have been emptied in its closed
 * segments.
 */
function emptied(disk: JournalDisk, before: number): LogStore {
  written(disk).close();
  for (const place of listSegments(disk, directory).slice(0, -1)) {
    const old = openSegment({ disk, directory, identity }, place);
    const bytes = old.file.size();
    const entries = [...recordsIn(old, bytes, () => {})]
      .filter(({ kind }) => kind === RecordKind.entry);
    const isGone = ({ index, payload }: StoredRecord) => index < before && isOffsetCommand(payload);
    let count = 0;
    const records = entries.flatMap((entry, at) => {
      if (!isGone(entry)) return [entry];
      count += 1;
      if (entries[at + 1]?.term === entry.term && isGone(entries[at + 1])) return [];
      const emptied = emptiedRecord({ ...entry, index: entry.index - count + 1 }, count);
      count = 0;
      return [emptied];
    });
    runToCompletion(rewriteSegment({ disk, directory, identity }, old, bytes, records, () => {}));
  }
  return openLog(disk, settings);
}

/**
 * Removes the timestamps of emptied entries, which all get the timestamp of the last one in their
 * run.
 */
function withoutTimestamps(entries: readonly Entry[]) {
  return entries.map(({ timeMs, ...entry }) => {
    return entry.kind === EntryKind.emptied ? entry : { timeMs, ...entry };
  });
}

Deno.test("every entry of an emptied log has its index and term, also one by one and after a restart", () => {
  const whole = written(new JournalDisk());
  const lastStart = whole.segmentStarts().at(-1)!.first;
  const expected = allEntries(whole).map((entry) => {
    const isGone = entry.index < Math.min(61, lastStart) && isOffsetCommand(entry.data);
    return isGone ? { ...entry, kind: EntryKind.emptied, data: new Uint8Array(0) } : entry;
  });
  const disk = new JournalDisk();
  let log = emptied(disk, 61);
  assert(log.bytes() < whole.bytes() / 2);
  for (let start = 0; start < 2; start += 1) {
    const found = allEntries(log);
    assertEquals(withoutTimestamps(found), withoutTimestamps(expected as Entry[]));
    const stamps = found.map(({ timeMs }) => timeMs);
    assertEquals(stamps, stamps.toSorted((left, right) => left - right), "stamps never go back");
    for (let from = 1; from <= 80; from += 1) {
      assertEquals(log.read(from, 0), found.slice(from - 1, from), `entry ${from} by itself`);
    }
    assertEquals(log.recovered.hardState, { term: 2, vote: "r1", commit: 79 });
    log.close();
    log = openLog(disk, settings);
  }
});

Deno.test("emptied entries that are appended to a log can be read back", () => {
  const from = emptied(new JournalDisk(), 100);
  const disk = new JournalDisk();
  const to = openLog(disk, settings);
  to.append({ term: 2, vote: null, commit: 0 }, allEntries(from));
  assertEquals(allEntries(to), allEntries(from));
  assertEquals(allEntries(openLog(new JournalDisk(disk.image()), settings)), allEntries(from));
});

Deno.test("truncation and corruption of an emptied segment are detected, and corruption is repaired", () => {
  const disk = new JournalDisk();
  const log = emptied(disk, 100);
  const entries = allEntries(log);
  log.close();
  const image = disk.image();
  const [path] = pathsOf(image, ".segment");
  const opened = (bytes: Uint8Array) =>
    openLog(new JournalDisk(new Map(image).set(path, bytes)), settings);
  const bytes = image.get(path)!;
  assertThrows(() => opened(bytes.slice(0, -1)), CorruptFileError, "1 bytes are missing");
  const rotten = bytes.slice();
  rotten[bytes.length - 5] ^= 1;
  const damaged = opened(rotten);
  assertThrows(() => allEntries(damaged), CorruptFileError);
  const damage = damaged.findDamage(1)!;
  assertEquals(damaged.repairWith(damage, entries.slice(damage.first - 1, damage.last)), null);
  assertEquals(withoutTimestamps(allEntries(damaged)), withoutTimestamps(entries));
});
