/** These tests check the inspection of a data directory and the discovery of its groups. */

import { assert, assertEquals } from "@std/assert";
import type { Disk } from "../../../lib/consensus/storage/disks/disk.ts";
import { listGroups } from "../../../lib/consensus/storage/directory/groups.ts";
import { groupDirectory } from "../../../lib/consensus/storage/directory/layout.ts";
import { openDataDirectory } from "../../../lib/consensus/storage/directory/identity.ts";
import {
  type GroupCheck,
  inspectDirectory,
  recordsOf,
  verifyDirectory,
} from "../../../lib/consensus/storage/recovery/inspect.ts";
import { CorruptFileError } from "../../../lib/consensus/storage/recovery/corrupt_file.ts";
import { RecordKind } from "../../../lib/consensus/storage/record.ts";
import {
  change,
  commands,
  identity,
  membershipOf,
  opening,
  openLog,
  storeSnapshot,
  trim,
} from "./fixtures.ts";
import { JournalDisk } from "./journal_disk.ts";
import { before } from "./hooks.ts";

const hardState = { term: 2, vote: "r2", commit: 12 };

function twoGroups(): JournalDisk {
  const disk = new JournalDisk();
  openDataDirectory(disk, opening).close();
  const log = openLog(disk, { segmentBytes: 600, directory: groupDirectory(1) });
  for (let index = 1; index <= 11; index += 2) log.append(hardState, commands(index, index + 1, 1));
  log.append(null, [change(13, 2, membershipOf("r1", "r2"))]);
  trim(log, storeSnapshot(log, 4, 1));
  log.close();
  const other = openLog(disk, { group: "../x", directory: groupDirectory(2) });
  other.append({ term: 1, vote: null, commit: 0 }, []);
  return disk;
}

Deno.test("groups are stored in numbered directories and identified by their file headers", () => {
  const groups = listGroups(twoGroups());
  assertEquals(groups.map(({ directory, identity }) => [directory, identity?.group]), [
    ["groups/00000001", "p/1/0"],
    ["groups/00000002", "../x"],
  ]);
});

Deno.test("a group that cannot be read does not hide the others", () => {
  const disk = twoGroups();
  const image = new Map(disk.image());
  for (const path of image.keys()) {
    const ofFirst = path.startsWith("groups/00000001/") && path.endsWith(".segment");
    if (ofFirst) image.set(path, new Uint8Array(50));
  }
  const [first, second] = listGroups(new JournalDisk(image));
  assert(first.identity === null && first.fault instanceof CorruptFileError, "the fault is named");
  assertEquals(second.identity?.group, "../x");
});

Deno.test("an inspection shows everything and changes nothing", () => {
  const disk = twoGroups();
  const changes = disk.count;
  const { identity: owner, groups, faults } = inspectDirectory(disk);
  assertEquals([owner?.replicaId, owner?.startCounter, faults], ["r1", 1, []]);
  assertEquals(groups.map((group) => group.identity?.group), [identity.group, "../x"]);
  const [first, second] = groups;
  assertEquals(first.faults, []);
  assertEquals(first.log?.hardState, hardState);
  assertEquals(first.log?.last, { index: 13, term: 2 });
  assertEquals(first.log?.base?.last, { index: 4, term: 1 });
  assertEquals(first.log?.membership, membershipOf("r1", "r2"));
  assertEquals(first.snapshots.map(({ stateBytes }) => stateBytes), [100]);
  assert(first.segments.length > 1, "there are several segments");
  assertEquals(first.segments.map(({ indexed }) => indexed).slice(-2), [true, null]);
  const entries = first.segments.reduce((sum, segment) => sum + segment.entries, 0);
  assertEquals(entries, 13 - first.segments[0].first + 1);
  assertEquals(second.log?.hardState, { term: 1, vote: null, commit: 0 });
  assertEquals(disk.count, changes);
});

Deno.test("the records of a segment are listed in file order", () => {
  const disk = twoGroups();
  const [group] = inspectDirectory(disk).groups;
  const newest = group.segments[group.segments.length - 1];
  const kinds = [...recordsOf(disk, group.directory, newest)].map(({ kind }) => kind);
  assertEquals(kinds.slice(-2), [RecordKind.entry, RecordKind.base]);
});

Deno.test("verify names every damaged file with its offset", () => {
  const disk = twoGroups();
  const image = disk.image();
  const damaged: string[] = [];
  for (const [path, bytes] of image) {
    // The sync mark is the evidence for the end of the log, so it must stay intact.
    if (/reserve|lock|synced|00000002\//.test(path)) continue;
    bytes[bytes.length >> 1] ^= 1;
    damaged.push(path);
  }
  const faults = verifyDirectory(new JournalDisk(image));
  assertEquals([...new Set(faults.map(({ file }) => file))].sort(), damaged.sort());
  assert(faults.every(({ offset }) => offset !== null), "every fault has a place");
  const harmless = faults.filter((fault) => fault.harmless).map(({ file }) => file);
  assertEquals(harmless.sort(), damaged.filter((file) => /index|starts|opened/.test(file)).sort());
  assert(harmless.length > 1, "indexes are checked");
});

Deno.test("a directory in use has no faults, whatever happens between two reads", () => {
  const disk = new JournalDisk();
  openDataDirectory(disk, opening).close();
  const log = openLog(disk, { segmentBytes: 600 });
  for (let index = 1; index <= 21; index += 2) log.append(hardState, commands(index, index + 1, 1));
  log.syncNow();
  const meta = storeSnapshot(log, 8, 1);
  storeSnapshot(log, 4, 1);
  const image = disk.image();
  /** Simulates a running server, which trims, rolls, syncs and updates its sync mark. */
  const change = (busy: Disk) => {
    const running = openLog(busy, { segmentBytes: 600 });
    running.append(hardState, commands(23, 40, 2));
    running.syncNow();
    running.append(hardState, commands(41, 44, 2));
    running.syncNow();
    running.mark();
    trim(running, meta);
    running.removeSnapshot(4);
  };
  let reads = 1;
  for (let count = 1; count < 200; count += 1) {
    const busy = new JournalDisk(image);
    let readsLeft = count;
    before(busy, "open", (_, mode) => mode === "read" && --readsLeft === 0 && change(busy));
    assertEquals(verifyDirectory(busy), [], `the change came at read ${count}`);
    if (busy.count > 0) reads += 1;
  }
  assert(reads > 20, "the change came at many places");
});

Deno.test("an additional check is run for every group", () => {
  const check: GroupCheck = (_, { directory }) => {
    throw new CorruptFileError(`${directory}/hosting`, 16, "it is not what was written");
  };
  const faults = verifyDirectory(twoGroups(), { groups: [check] });
  assertEquals(faults.map(({ file, harmless }) => [file, harmless]), [
    ["groups/00000001/hosting", false],
    ["groups/00000002/hosting", false],
  ]);
});
