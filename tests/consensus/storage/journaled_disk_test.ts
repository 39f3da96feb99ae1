/** These tests check the journal that lets many logs share one sync. */

import { assert, assertEquals, assertRejects, assertThrows } from "@std/assert";
import { TrilogError } from "../../../lib/base/errors.ts";
import { NoDescriptorError } from "../../../lib/consensus/storage/disks/disk.ts";
import { FORMAT_VERSION, preamble } from "../../../lib/consensus/storage/file_format.ts";
import type { JournaledDisk } from "../../../lib/consensus/storage/journal/journaled_disk.ts";
import {
  inspectJournal,
  withJournal,
} from "../../../lib/consensus/storage/journal/journal_view.ts";
import { CorruptFileError } from "../../../lib/consensus/storage/recovery/corrupt_file.ts";
import { listSegments } from "../../../lib/consensus/storage/recovery/segment_chain.ts";
import type { LogStore } from "../../../lib/consensus/storage/store.ts";
import { replayBeforeOpen } from "../../../lib/consensus/storage/directory/identity.ts";
import { verifyDirectory } from "../../../lib/consensus/storage/recovery/inspect.ts";
import { allEntries, command, commands, opening, openLog } from "./fixtures.ts";
import { type Image, JournalDisk } from "./journal_disk.ts";
import { appendTo, MIB, openAt, start } from "./journaled.ts";
import { before, onOpened, refuseSyncs } from "./hooks.ts";
import { throwsWith } from "../../support/refusals.ts";

function openBoth(disk: JournaledDisk): LogStore[] {
  return [openAt(disk, 1), openAt(disk, 2)];
}

/** Changes a byte in a page of a file. */
function damage(disk: JournalDisk, path: string, page: number): void {
  disk.open(path, "write").writeAt(page * 4096 + 60, new Uint8Array([0x5a]));
}

/** Returns the names of the files that were synced while `operation` ran. */
async function syncedBy(disk: JournalDisk, operation: () => Promise<unknown>): Promise<string[]> {
  const earlier = disk.syncedPaths.length;
  await operation();
  return disk.syncedPaths.slice(earlier).map((path) => path.split("/")[0]);
}

Deno.test("logs that write in one turn share one sync, and a large write is synced directly", async () => {
  const disk = new JournalDisk();
  const journaled = start(disk);
  const logs = [1, 2, 3, 4].map((number) => openAt(journaled, number));
  const writeAll = (bytes: number) => () => appendTo(logs, bytes);
  await writeAll(100)();
  assertEquals(await syncedBy(disk, writeAll(100)), ["journal"]);
  assertEquals(await syncedBy(disk, writeAll(300_000)), ["groups", "groups", "groups", "groups"]);
  assertEquals(await syncedBy(disk, writeAll(100)), ["journal"]);
  const writeOne = (bytes: number) => () => appendTo([logs[0]], bytes);
  assertEquals(await syncedBy(disk, writeOne(20_000)), ["groups"], "it is the only one");
  assertEquals(await syncedBy(disk, writeAll(20_000)), ["journal"]);
  assertEquals(await syncedBy(disk, writeOne(100)), ["journal"]);
});

Deno.test("data that only the journal holds is replayed, and is visible to tools before that", async () => {
  const disk = new JournalDisk();
  const log = openAt(start(disk), 1);
  log.append({ term: 3, vote: "r2", commit: 0 }, commands(1, 9, 3));
  await log.sync();
  const after = disk.afterPowerLoss();
  assertEquals(inspectJournal(after)?.segments.size, 1);
  const changes = after.count;
  const path = "groups/00000001/00000001-0000000000000001.segment";
  const shown = withJournal(after).open(path, "read");
  assert(shown.size() > after.open(path, "read").size());
  assertEquals(after.count, changes, "a look changes nothing");
  const again = openAt(start(after), 1);
  assertEquals(allEntries(again), commands(1, 9, 3));
  assertEquals(again.recovered.hardState, { term: 3, vote: "r2", commit: 0 });
  assertEquals(listSegments(after, "groups/00000001").length, 1, "no tail had to be written again");
});

Deno.test("bytes that were synced directly in between are left as they are by a replay", async () => {
  const disk = new JournalDisk();
  const logs = openBoth(start(disk));
  for (const bytes of [100, 300_000, 100]) await appendTo(logs, bytes);
  for (const log of openBoth(start(disk.afterPowerLoss()))) {
    assertEquals(allEntries(log).map(({ data }) => data.length), [100, 300_000, 100]);
  }
});

Deno.test("only a log whose last bytes are corrupt in the journal is reported as corrupt", async () => {
  const disk = new JournalDisk();
  const logs = openBoth(start(disk));
  await appendTo([logs[1]], 100);
  await appendTo([logs[0]], 100);
  await appendTo([logs[1]], 100);
  const corrupted = disk.afterPowerLoss();
  damage(corrupted, "journal/1", 2);
  const next = start(corrupted);
  assertThrows(() => openAt(next, 1), CorruptFileError, "bytes are missing");
  assertEquals(openAt(next, 2).lastIndex(), 2);
});

/** Writes one batch of one page for each entry: four for the first log, then four for the second. */
async function withEightBatches() {
  const disk = new JournalDisk();
  const journaled = start(disk);
  const logs = openBoth(journaled);
  for (let batch = 0; batch < 8; batch += 1) await appendTo([logs[batch >> 2]], 100);
  return { disk, journaled, logs };
}

function withUnreadablePage(disk: JournalDisk, page: number): JournalDisk {
  onOpened(disk, "journal/1", (file) =>
    before(file, "readAt", (position, into) => {
      const isInRange = position <= page * 4096 && position + into.length > page * 4096;
      if (isInRange) throw new Error("Input/output error");
    }));
  return disk;
}

function faultyFiles(disk: JournalDisk): string[] {
  return verifyDirectory(withJournal(disk)).filter(({ harmless }) => !harmless)
    .map(({ file }) => file);
}

Deno.test("an unreadable page of the journal hides no other batch", async () => {
  const { disk } = await withEightBatches();
  const unused = start(withUnreadablePage(disk.afterPowerLoss(), 40));
  assertEquals(openBoth(unused).map((log) => log.lastIndex()), [4, 4]);
  const used = start(withUnreadablePage(disk.afterPowerLoss(), 2));
  assertThrows(() => openAt(used, 1), CorruptFileError);
  assertEquals(openAt(used, 2).lastIndex(), 4);
});

Deno.test("an unreadable newest batch is not mistaken for the end of the journal", async () => {
  const { disk, logs } = await withEightBatches();
  await appendTo([logs[0]], 5_000);
  for (const page of [9, 10]) {
    throwsWith(
      "corrupt",
      () => start(withUnreadablePage(disk.afterPowerLoss(), page)),
      "journal/1",
    );
  }
});

Deno.test("verify reports the corruption in the journal that a start would find", async () => {
  const { disk } = await withEightBatches();
  const [killed, powerless] = [new JournalDisk(disk.image()), disk.afterPowerLoss()];
  for (const crashed of [killed, powerless]) damage(crashed, "journal/1", 4);
  assertEquals(faultyFiles(killed), []);
  assertEquals(faultyFiles(powerless), ["groups/00000001/00000001-0000000000000001.segment"]);
  damage(killed, "journal/1", 5);
  assertEquals(faultyFiles(killed), ["journal/1"]);
});

Deno.test("a journal is removed at a stop only if no segment needs it", async () => {
  for (const closedLogs of [1, 2]) {
    const { disk, journaled, logs } = await withEightBatches();
    for (const log of logs.slice(0, closedLogs)) log.close();
    journaled.closeAndRemove();
    const after = disk.afterPowerLoss();
    assertEquals(after.exists("journal"), closedLogs < 2);
    assertEquals(openBoth(start(after)).map((log) => log.lastIndex()), [4, 4]);
  }
});

Deno.test("a kill between the removals of the journal's files does not look like corruption", async () => {
  const disk = new JournalDisk();
  const logs = openBoth(start(disk, 2 * 7 * 4096));
  // The last batch begins the second file, and states that the first one is still needed.
  for (let batch = 1; batch <= 7; batch += 1) await appendTo(logs, 100);
  const after = disk.afterPowerLoss();
  const end = before(after, "remove", (path) => {
    if (!after.exists(`${path}/2`)) return;
    end();
    after.remove(`${path}/1`);
    throw new Error("killed");
  });
  await assertRejects(() => replayBeforeOpen(after, opening), Error, "killed");
  await replayBeforeOpen(after, opening);
  assertEquals(after.list("").filter((name) => name.startsWith("journal")), []);
  for (const log of openBoth(start(after))) assertEquals(log.lastIndex(), 7);
});

Deno.test("a journal whose creation was interrupted is made durable before it is used", async () => {
  const interruptions: readonly ((disk: JournalDisk) => () => void)[] = [
    (disk) =>
      before(disk, "syncDirectory", (path) => {
        if (path === "journal") throw new NoDescriptorError("sync", path, null);
      }),
    (disk) =>
      onOpened(disk, "journal/", (file, path) => {
        file.writeAt = () => {
          throw new TrilogError("disk_full", `Cannot write ${path}: no space left`);
        };
      }),
  ];
  for (const interrupt of interruptions) {
    const disk = new JournalDisk();
    const log = openAt(start(disk), 1);
    const end = interrupt(disk);
    await appendTo([log], 24);
    end();
    await appendTo([log], 24);
    assertEquals(openAt(start(disk.afterPowerLoss()), 1).lastIndex(), 2);
  }
});

Deno.test("a file that cannot be synced for lack of a descriptor is synced later", async () => {
  const disk = new JournalDisk();
  const shortage = refuseSyncs(disk);
  const log = openAt(start(disk), 1);
  log.append(null, [command(1, 1, 300_000)]);
  shortage.isOn = true;
  throwsWith("disk_full", () => log.syncNow());
  shortage.isOn = false;
  await appendTo([log], 24);
  assertEquals(openAt(start(disk.afterPowerLoss()), 1).lastIndex(), 2);
});

Deno.test("a journal that cannot be synced for lack of a descriptor makes nothing durable", async () => {
  const disk = new JournalDisk();
  const shortage = refuseSyncs(disk);
  const log = openAt(start(disk), 1);
  log.append(null, commands(1, 1, 1));
  log.syncNow();
  log.append(null, commands(2, 2, 1));
  shortage.isOn = true;
  throwsWith("disk_failed", () => log.syncNow());
  shortage.isOn = false;
  await assertRejects(() => log.sync(), TrilogError, "the journal could not be synced");
});

Deno.test("batches of an earlier lap are ignored, whether or not they are corrupt", async () => {
  const disk = new JournalDisk();
  // A file holds six one-page batches, so the last batch here overwrites the first.
  const logs = openBoth(start(disk, 2 * 7 * 4096));
  for (let batch = 1; batch <= 13; batch += 1) await appendTo(logs, 100);
  const corrupted = disk.afterPowerLoss();
  for (const page of [3, 4]) damage(corrupted, "journal/1", page);
  for (const log of openBoth(start(corrupted))) assertEquals(log.lastIndex(), 13);
});

Deno.test("a power failure during the first write of a lap is not reported as corruption", async () => {
  const disk = new JournalDisk();
  const settled = Promise.withResolvers<void>();
  onOpened(disk, ".segment", (file) => {
    const sync = file.sync.bind(file);
    file.sync = () => settled.promise.then(sync);
  });
  const logs = openBoth(start(disk, 2 * 7 * 4096));
  // Both files are full, and the segments need the first one up to here.
  for (let batch = 1; batch <= 11; batch += 1) await appendTo(logs, 100);
  settled.resolve();
  await new Promise((resolve) => setTimeout(resolve));
  const earlier = disk.count;
  await appendTo(logs, 5_000);
  const isLong = (count: number) => count > earlier && disk.bytesOfWrite(count) === 3 * 4096;
  const count = Array.from({ length: disk.count + 1 }, (_, at) => at).find(isLong)!;
  for (const bytes of [100, 5_000, 9_000]) {
    const torn = new JournalDisk(disk.imageAfter(count, { kind: "torn", bytes }));
    for (const log of openBoth(start(torn))) assert(log.lastIndex() >= 11);
  }
});

Deno.test("a removed group whose bytes are in the journal stays removed", async () => {
  const disk = new JournalDisk();
  const journaled = start(disk);
  const [gone, kept] = [openAt(journaled, 1), openAt(journaled, 2)];
  for (const log of [gone, kept]) log.append(null, commands(1, 3, 1));
  await Promise.all([gone.sync(), kept.sync()]);
  gone.close();
  journaled.remove("groups/00000001");
  journaled.syncDirectory("groups");
  const after = disk.afterPowerLoss();
  const next = start(after);
  assertEquals(after.exists("groups/00000001"), false);
  assertEquals(openAt(next, 2).lastIndex(), 3);
});

Deno.test("data that only the journal had made durable survives a rename of its directory", async () => {
  const disk = new JournalDisk();
  const journaled = start(disk);
  const log = openAt(journaled, 1);
  log.append(null, commands(1, 3, 1));
  await log.sync();
  journaled.rename("groups/00000001", "groups/00000007");
  journaled.syncDirectory("groups");
  const after = disk.afterPowerLoss();
  const moved = openLog(start(after), { directory: "groups/00000007", group: "p/1/0" });
  assertEquals(allEntries(moved), commands(1, 3, 1));
});

Deno.test("a full or small disk gets no journal, and a start frees an existing one", async () => {
  const disk = new JournalDisk();
  disk.capacityBytes = 4 * MIB;
  const small = openAt(start(disk), 1);
  small.append(null, commands(1, 1, 1));
  assertEquals(await syncedBy(disk, () => small.sync()), ["groups"]);

  const full = new JournalDisk(await withUnsyncedEntries("kept")).fill(0);
  const log = openAt(start(full), 1);
  assertEquals(allEntries(log), commands(1, 5, 1));
  assertEquals(full.exists("journal"), false);
});

/** Returns a log with entries 1 to 5, of which the last ones are only in the journal. */
async function withUnsyncedEntries(kind: "kept" | "lost"): Promise<Image> {
  const disk = new JournalDisk();
  const log = openAt(start(disk), 1);
  log.append(null, commands(1, 5, 1));
  await log.sync();
  return disk.imageAfter(disk.count, { kind });
}

Deno.test("after a failed journal sync, nothing more is reported as durable", async () => {
  const disk = new JournalDisk();
  const logs = openBoth(start(disk));
  await appendTo(logs, 24);
  disk.failSyncs = true;
  await assertRejects(() => appendTo([logs[0]], 24), TrilogError, "fails on purpose");
  disk.failSyncs = false;
  await assertRejects(() => appendTo([logs[1]], 24), TrilogError, "fails on purpose");
});

Deno.test("a journal of a newer format version is refused", async () => {
  const image = new Map(await withUnsyncedEntries("lost"));
  const journal = image.get("journal/1")!.slice();
  journal.set(preamble("trilogJO", FORMAT_VERSION + 1));
  image.set("journal/1", journal);
  throwsWith("unsupported_version", () => start(new JournalDisk(image)), "journal/1");
});
