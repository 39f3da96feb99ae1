/** Logs whose superfluous commands a release has emptied are read, repaired and passed on. */

import { assert, assertEquals, assertThrows } from "@std/assert";
import { type Entry, EntryKind } from "../../../lib/consensus/raft/types.ts";
import { CorruptFileError } from "../../../lib/consensus/storage/corrupt_file.ts";
import {
  emptiedRecord,
  RecordKind,
  type StoredRecord,
} from "../../../lib/consensus/storage/record.ts";
import { finish } from "../../../lib/consensus/storage/file_format.ts";
import { openSegment, recordsIn, rewriteSegment } from "../../../lib/consensus/storage/segment.ts";
import { listSegments } from "../../../lib/consensus/storage/segment_chain.ts";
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
/** Commands of this length stand for positions, which a later one makes superfluous. */
const POSITION_BYTES = 75;
const isPosition = (command: Uint8Array) => command.length === POSITION_BYTES;

/** A log in which three of four entries are positions, with a membership and two terms. */
function written(disk: JournalDisk): LogStore {
  const log = openLog(disk, settings);
  for (let index = 1; index <= 80; index += 1) {
    const term = index < 30 ? 1 : 2;
    const entry = index === 9
      ? change(9, 1, membershipOf("r1", "r2"))
      : command(index, term, index % 4 === 0 ? 24 : POSITION_BYTES);
    log.append({ term, vote: "r1", commit: index - 1 }, [entry]);
  }
  log.syncNow();
  return log;
}

/** The same after a release has emptied the positions before an entry in its closed segments. */
function emptied(disk: JournalDisk, before: number): LogStore {
  written(disk).close();
  for (const place of listSegments(disk, directory).slice(0, -1)) {
    const old = openSegment({ disk, directory, identity }, place);
    const bytes = old.file.size();
    const entries = [...recordsIn(old, bytes, () => {})]
      .filter(({ kind }) => kind === RecordKind.entry);
    const isGone = ({ index, payload }: StoredRecord) => index < before && isPosition(payload);
    let count = 0;
    const records = entries.flatMap((entry, at) => {
      if (!isGone(entry)) return [entry];
      count += 1;
      if (entries[at + 1]?.term === entry.term && isGone(entries[at + 1])) return [];
      const emptied = emptiedRecord({ ...entry, index: entry.index - count + 1 }, count);
      count = 0;
      return [emptied];
    });
    finish(rewriteSegment({ disk, directory, identity }, old, bytes, records, () => {}));
  }
  return openLog(disk, settings);
}

/** Emptied entries have the stamp of the last one of their row. */
function withoutStamps(entries: readonly Entry[]) {
  return entries.map(({ timeMs, ...entry }) => {
    return entry.kind === EntryKind.emptied ? entry : { timeMs, ...entry };
  });
}

Deno.test("every entry of an emptied log has its index and term, also one by one and after a restart", () => {
  const whole = written(new JournalDisk());
  const lastStart = whole.segmentStarts().at(-1)!.first;
  const expected = allEntries(whole).map((entry) => {
    const isGone = entry.index < Math.min(61, lastStart) && isPosition(entry.data);
    return isGone ? { ...entry, kind: EntryKind.emptied, data: new Uint8Array(0) } : entry;
  });
  const disk = new JournalDisk();
  let log = emptied(disk, 61);
  assert(log.bytes() < whole.bytes() / 2);
  for (let start = 0; start < 2; start += 1) {
    const found = allEntries(log);
    assertEquals(withoutStamps(found), withoutStamps(expected as Entry[]));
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

Deno.test("a log that is fed with emptied entries gives them back", () => {
  const from = emptied(new JournalDisk(), 100);
  const disk = new JournalDisk();
  const to = openLog(disk, settings);
  to.append({ term: 2, vote: null, commit: 0 }, allEntries(from));
  assertEquals(allEntries(to), allEntries(from));
  assertEquals(allEntries(openLog(new JournalDisk(disk.image()), settings)), allEntries(from));
});

Deno.test("a lost end and rot in an emptied segment are found, and rot is mended", () => {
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
  assertEquals(damaged.mend(damage, entries.slice(damage.first - 1, damage.last)), null);
  assertEquals(withoutStamps(allEntries(damaged)), withoutStamps(entries));
});
