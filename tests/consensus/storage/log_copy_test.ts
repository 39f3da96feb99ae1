/** These tests check copying a log into a new group for unclean recovery. */

import { assertEquals } from "@std/assert";
import { EntryKind } from "../../../lib/consensus/raft/types.ts";
import { copyLog } from "../../../lib/consensus/storage/recovery/log_copy.ts";
import {
  allEntries,
  change,
  commands,
  membershipOf,
  openLog,
  storeSnapshot,
  trim,
} from "./fixtures.ts";
import { JournalDisk } from "./journal_disk.ts";
import type { LogStore } from "../../../lib/consensus/storage/store.ts";

const alone = membershipOf("r9");
const last = new Uint8Array([1, 2, 3]);

function openCopy(disk: JournalDisk) {
  const place = { group: "p/1/0@2", directory: "groups/00000002" };
  return openLog(disk, { ...place, bootstrap: alone, segmentBytes: 500 });
}

/** Closes, reopens and copies a log, and returns the reopened copy. */
async function copied(disk: JournalDisk, from: LogStore, term = 0, commands: Uint8Array[] = []) {
  from.close();
  const source = openLog(disk, { segmentBytes: 500 });
  const to = openCopy(disk);
  let pauses = 0;
  const yieldNow = () => Promise.resolve(void (pauses += 1));
  await copyLog(source, to, { membership: alone, term, commands, yieldNow });
  to.close();
  return { source, copy: openCopy(disk), pauses };
}

Deno.test("a copy has the same entries, no old membership, and a term above all earlier ones", async () => {
  const disk = new JournalDisk();
  const from = openLog(disk, { segmentBytes: 500 });
  from.append({ term: 4, vote: "r2", commit: 3 }, commands(1, 40, 4));
  from.append(null, [change(41, 4, membershipOf("r1", "r2")), ...commands(42, 45, 4)]);
  const { source, copy, pauses } = await copied(disk, from, 7, [last]);
  assertEquals(pauses, 1);
  const entries = allEntries(source);
  const expected = entries.map((entry) =>
    entry.kind === EntryKind.membership
      ? { ...entry, kind: EntryKind.noop, data: new Uint8Array() }
      : entry
  );
  const added = { index: 46, term: 7, kind: EntryKind.command, timeMs: entries[44].timeMs };
  assertEquals(allEntries(copy), [...expected, { ...added, data: last }]);
  const { hardState, memberships, baseMembership, snapshot } = copy.recovered;
  assertEquals(hardState, { term: 7, vote: null, commit: 0 });
  assertEquals([memberships, baseMembership, snapshot], [[], alone, null]);
});

Deno.test("a log that begins at a snapshot is copied with it, under the new membership", async () => {
  const disk = new JournalDisk();
  const from = openLog(disk, { segmentBytes: 500 });
  from.append({ term: 3, vote: null, commit: 40 }, []);
  for (let at = 1; at <= 60; at += 10) from.append(null, commands(at, at + 9, 3));
  const first = from.segmentStarts()[1].first;
  const state = new Uint8Array(2_000_000).map((_, at) => at % 251);
  trim(from, storeSnapshot(from, first - 1, 3, state));
  const { source, copy } = await copied(disk, from);
  assertEquals(copy.firstIndex(), first);
  assertEquals(allEntries(copy), allEntries(source));
  assertEquals(copy.recovered.baseMembership, alone);
  assertEquals(copy.recovered.hardState, { term: 3, vote: null, commit: first - 1 });
  using reader = copy.openSnapshot(first - 1)!;
  assertEquals(reader.read(0, reader.size), state);
  assertEquals(reader.meta.membership, alone);
});

Deno.test("a log whose trim was interrupted is copied from its base on", async () => {
  const disk = new JournalDisk();
  const from = openLog(disk, { segmentBytes: 500 });
  for (let at = 1; at <= 60; at += 10) from.append(null, commands(at, at + 9, 3));
  const { first } = from.segmentStarts()[1];
  from.recordBase(storeSnapshot(from, first - 1, 3, new Uint8Array(9)));
  const { source, copy } = await copied(disk, from);
  assertEquals(source.firstIndex(), 1);
  assertEquals(allEntries(copy), allEntries(source).slice(first - 1));
});
