/** These tests check how a log handles a full or failing disk. */

import { deflateSync } from "node:zlib";
import { assert, assertEquals, assertRejects, assertThrows } from "@std/assert";
import {
  acquireBytes,
  checkBuffers,
  releaseBuffer,
} from "../../../lib/base/encoding/buffer_pool.ts";
import { equalBytes } from "../../../lib/base/encoding/bytes.ts";
import { TrilogError } from "../../../lib/base/errors.ts";
import { EntryKind } from "../../../lib/consensus/raft/types.ts";
import { GroupCommit } from "../../../lib/consensus/storage/group_commit.ts";
import { filler, RESERVE_BYTES } from "../../../lib/consensus/storage/disks/reserve.ts";
import {
  allEntries,
  command,
  commands,
  directory,
  initialMembership,
  openLog,
  pathsOf,
  storeSnapshot,
  trim,
} from "./fixtures.ts";
import { JournalDisk } from "./journal_disk.ts";
import { codeOf } from "../../support/refusals.ts";
import { before, onOpened, refuseSyncs } from "./hooks.ts";

const vote = (term: number) => ({ term, vote: "r2", commit: 0 });

/** Returns a log with a vote and the entries up to `last`, none of them synced. */
function started(last = 5, settings: Parameters<typeof openLog>[1] = {}) {
  const disk = new JournalDisk();
  const log = openLog(disk, settings);
  log.append(vote(1), commands(1, last, 1));
  return { disk, log };
}

Deno.test("on a full disk an append is refused atomically, and later appends succeed once there is space", () => {
  const { disk, log } = started();
  disk.fill(100);
  assertEquals(codeOf(() => log.append(null, commands(6, 9, 1))), "disk_full");
  assertEquals(codeOf(() => log.append(null, commands(6, 9, 1))), "disk_full");
  assertEquals([log.lastIndex(), allEntries(log)], [5, commands(1, 5, 1)]);
  log.syncNow();
  disk.fill(10_000);
  log.append(null, commands(6, 9, 1));
  log.syncNow();
  assertEquals(allEntries(openLog(new JournalDisk(disk.image()))), commands(1, 9, 1));
});

Deno.test("term and vote are written on a full disk, a hundred times, and entries are not", () => {
  const { disk, log } = started();
  disk.fill(0);
  for (let term = 2; term <= 101; term += 1) {
    log.append(vote(term), []);
    log.syncNow();
    assertEquals(codeOf(() => log.append(null, [command(6, term)])), "disk_full");
  }
  const again = openLog(new JournalDisk(disk.image()));
  assertEquals(again.recovered.hardState, vote(101));
  disk.fill(RESERVE_BYTES + 1_000);
  log.append(null, [command(6, 101)]);
  assert(disk.exists(`${directory}/reserve`), "the reserve is full again");
});

Deno.test("a log with spare space accepts small entries on a full disk, while other writers compete for space", () => {
  const settings = { spareBytes: 256 * 1024, segmentBytes: 4_000 };
  const { disk, log } = started(5, settings);
  disk.fill(0);
  let last = 5;
  for (; codeOf(() => log.append(null, [command(last + 1, 1, 200)])) === "none"; last += 1) {
    log.syncNow();
    // Other writers immediately take any space that was released and not used.
    disk.fill(0);
  }
  assert(last > 20, `${last} entries`);
  for (let term = 2; term <= 101; term += 1) log.append(vote(term), []);
  log.syncNow();
  const again = openLog(new JournalDisk(disk.image()), settings);
  assertEquals([again.lastIndex(), again.recovered.hardState], [last, vote(101)]);
  disk.fill(400_000);
  log.append(null, [command(last + 1, 101)]);
  assertEquals(disk.image().get(`${directory}/spare`)!.length, settings.spareBytes);
});

Deno.test("a full disk at a segment roll leaves the log as it was", () => {
  const disk = new JournalDisk();
  const log = openLog(disk, { segmentBytes: 500 });
  log.append(vote(1), commands(1, 5, 1, 100));
  disk.fill(60);
  assertEquals(codeOf(() => log.append(null, [command(6, 1)])), "disk_full");
  assertEquals(disk.list(directory).filter((name) => name.endsWith(".tmp")), []);
  disk.fill(50_000);
  log.append(null, [command(6, 1)]);
  assertEquals(log.segmentStarts().map(({ first }) => first), [1, 6]);
  const again = openLog(new JournalDisk(disk.image()));
  assertEquals(again.lastIndex(), 6);
});

Deno.test("trimming and adopting a snapshot work on a full disk, because they free space", () => {
  const disk = new JournalDisk();
  const log = openLog(disk, { segmentBytes: 1_000 });
  for (let index = 1; index <= 20; index += 1) log.append(null, [command(index, 1, 100)]);
  const base = storeSnapshot(log, 15, 1);
  const other = storeSnapshot(log, 90, 3);
  disk.fill(0);
  trim(log, base);
  disk.fill(0);
  log.adoptSnapshot(other, vote(5));
  const again = openLog(new JournalDisk(disk.image()));
  assertEquals(again.recovered.last, { index: 90, term: 3 });
  assertEquals(again.recovered.hardState, { ...vote(5) });
});

Deno.test("a snapshot that does not fit leaves nothing behind and harms nothing", () => {
  const { disk, log } = started();
  disk.fill(70_000);
  const writer = log.beginSnapshot({
    last: { index: 3, term: 1 },
    timeMs: 1,
    membership: initialMembership,
  });
  assertEquals(codeOf(() => writer.write(new Uint8Array(200_000))), "disk_full");
  writer.abort();
  assertEquals(disk.list(directory).filter((name) => name.includes("snapshot")), []);
  log.append(null, [command(6, 1)]);
});

Deno.test("a log whose disk is full can be opened, also when its tail must be rewritten", () => {
  const { disk } = started();
  const again = openLog(new JournalDisk(disk.image()).fill(0));
  assertEquals(allEntries(again), commands(1, 5, 1));
  again.append(vote(2), []);
});

Deno.test("a full disk without a reserve opens a log whose end was torn", () => {
  const { disk, log } = started();
  log.syncNow();
  log.mark();
  log.append(null, [command(6, 1)]);
  const image = new Map(disk.image());
  const path = [...image.keys()].find((name) => name.endsWith(".segment"))!;
  image.get(path)![image.get(path)!.length - 1] ^= 1;
  image.delete(`${directory}/reserve`);
  const full = new JournalDisk(image);
  full.capacityBytes = 0;
  full.makeDirectory = (path) => {
    throw new TrilogError("disk_full", `Cannot create ${path}: no space left`);
  };
  assertEquals(allEntries(openLog(full)), commands(1, 5, 1));
});

Deno.test("a failed sync is final: every later call fails with the same error", async () => {
  const { disk, log } = started(1);
  disk.failSyncs = true;
  const first = log.sync();
  const second = log.sync();
  await assertRejects(() => first, TrilogError, "fails on purpose");
  await assertRejects(() => second, TrilogError, "fails on purpose");
  disk.failSyncs = false;
  await assertRejects(() => log.sync(), TrilogError, "fails on purpose");
  const append = () => log.append(null, [command(2, 1)]);
  const acts = [() => log.syncNow(), append, () => log.mark(), () => log.read(1, 1)];
  for (const operation of [...acts, () => log.close()]) {
    assertEquals(codeOf(operation), "disk_failed");
  }
});

Deno.test("a log fails permanently if its new base cannot be synced", () => {
  const disk = new JournalDisk();
  const shortage = refuseSyncs(disk);
  const log = openLog(disk, { segmentBytes: 500 });
  for (let index = 1; index <= 20; index += 1) log.append(null, [command(index, 1)]);
  const base = storeSnapshot(log, 15, 1);
  shortage.isOn = true;
  assertEquals(codeOf(() => log.adoptSnapshot(base, vote(2))), "disk_failed");
  assertEquals(codeOf(() => log.dropSegment()), "disk_failed");
});

Deno.test("a failed synchronous sync is also final", () => {
  const { disk, log } = started(1);
  disk.failSyncs = true;
  assertEquals(codeOf(() => log.syncNow()), "disk_failed");
  disk.failSyncs = false;
  assertEquals(codeOf(() => log.append(null, [command(2, 1)])), "disk_failed");
});

Deno.test("after a failed sync, a restart rewrites the data that exists only in the page cache", () => {
  const { disk, log } = started(3);
  disk.failSyncs = true;
  assertThrows(() => log.syncNow(), TrilogError);
  const restarted = new JournalDisk(disk.image());
  const again = openLog(restarted);
  assertEquals(allEntries(again), commands(1, 3, 1));
  // Those records are in a new file, so all their bytes were written to the disk again.
  const durable = restarted.imageAfter(restarted.count, { kind: "lost" });
  const segments = pathsOf(durable, ".segment");
  assertEquals(segments.length, 2);
  assert(durable.get(segments[1])!.length > 3 * 64, "the new segment holds the records");
});

Deno.test("group commit: one flush in flight, and one more for all later callers", async () => {
  let finish: () => void = () => {};
  let flushes = 0;
  const commit = new GroupCommit(() => {
    flushes += 1;
    return new Promise((resolve) => finish = resolve);
  });
  const first = commit.sync();
  const waiting = [commit.sync(), commit.sync(), commit.sync()];
  assertEquals([flushes, commit.inFlight()], [1, true]);
  let early = false;
  waiting[0].then(() => early = true);
  finish();
  await first;
  for (let turn = 0; turn < 5; turn += 1) await undefined;
  assertEquals([flushes, early, commit.inFlight()], [2, false, true]);
  finish();
  await Promise.all(waiting);
  assertEquals([flushes, commit.inFlight()], [2, false]);
});

Deno.test("a sync that is requested between two others does not cause a third flush", async () => {
  let running = 0;
  let most = 0;
  const commit = new GroupCommit(async () => {
    running += 1;
    most = Math.max(most, running);
    await undefined;
    running -= 1;
  });
  const first = commit.sync();
  const second = commit.sync();
  while (commit.inFlight()) await undefined;
  const asked = commit.sync();
  await Promise.all([first, second, asked]);
  assertEquals(most, 1);
});

Deno.test("a log is trimmed on a disk without a free byte and without its reserve", () => {
  const disk = new JournalDisk();
  const log = openLog(disk, { segmentBytes: 4_000 });
  for (let index = 1; index <= 200; index += 1) log.append(null, [command(index, 1, 100)]);
  log.syncNow();
  const base = storeSnapshot(log, 150, 1);
  disk.remove(`${directory}/reserve`);
  disk.fill(0);
  assertEquals(codeOf(() => log.append(null, [command(201, 1, 100)])), "disk_full");
  const begun = disk.count;
  trim(log, base);
  log.append(null, [command(201, 1, 100)]);
  log.syncNow();
  assert(log.firstIndex() > 100, `entries from ${log.firstIndex()} on are left`);
  for (const { after, description } of disk.crashes(begun)) {
    const left = allEntries(openLog(after, { segmentBytes: 4_000 }));
    assert(left.at(-1)!.index >= 200 && left[0].index <= base.last.index + 1, description);
  }
});

Deno.test("a new leader's first entry is written on a full disk, a command is not", () => {
  const { disk, log } = started();
  disk.fill(0);
  log.append(vote(2), []);
  const noop = { ...command(6, 2, 0), kind: EntryKind.noop };
  log.append(null, [noop]);
  assertEquals(codeOf(() => log.append(null, [command(7, 2)])), "disk_full");
  log.syncNow();
  assertEquals(openLog(new JournalDisk(disk.image())).lastIndex(), 6);
});

Deno.test("a snapshot that a failing disk cannot even remove reports the first error", () => {
  const { disk, log } = started(3);
  const meta = { last: { index: 3, term: 1 }, timeMs: 1, membership: initialMembership };
  const writer = log.beginSnapshot(meta);
  writer.write(new Uint8Array(10));
  disk.remove = (path) => disk.failIf(true, "remove", path);
  disk.failSyncs = true;
  const thrown = assertThrows(() => writer.commit(), TrilogError, "Cannot sync");
  assertEquals(thrown.code, "disk_failed");
  writer.abort();
});

Deno.test("a segment whose name was not synced before a kill is durable before it is written to", () => {
  const { disk, log } = started(2, { segmentBytes: 500 });
  const heal = before(disk, "syncDirectory", (path) => disk.failIf(true, "sync", path));
  let next = 3;
  while (codeOf(() => log.append(null, [command(next, 1)])) === "none") next += 1;
  heal();
  // The process was killed there; the next one finds the name in the cache.
  const again = openLog(disk, { segmentBytes: 500 });
  again.append(null, [command(next, 1)]);
  again.syncNow();
  assertEquals(allEntries(openLog(disk.afterPowerLoss())), commands(1, next, 1));
});

Deno.test("an index file for which the disk has no space is not left behind empty", () => {
  const disk = new JournalDisk();
  const log = openLog(disk);
  log.append(null, commands(1, 3, 1));
  onOpened(disk, ".index", () => disk.fill(0));
  log.roll();
  assertEquals(pathsOf(disk.image(), ".index"), []);
  assertEquals(allEntries(log), commands(1, 3, 1));
});

Deno.test("appends from pooled buffers are stored whole, also after one that the disk has refused", () => {
  checkBuffers();
  const { disk, log } = started(5, { segmentBytes: 2 ** 30 });
  const expected = commands(1, 5, 1);
  for (const [count, bytes] of [[2, 2_200_000], [1, 70_000], [1, 4_300_000], [3, 24]]) {
    const entries = commands(expected.length + 1, expected.length + count, 1, bytes);
    disk.fill(50);
    assertEquals(codeOf(() => log.append(null, entries)), "disk_full");
    // Another user of the pool must not get a buffer that the log still has.
    const others = [8 * 2 ** 20, 2 ** 17].map((length) => acquireBytes(length).fill(0));
    disk.capacityBytes = Infinity;
    log.append(vote(1), entries);
    assert(others.every((other) => other[0] === 0 && other[4] === 0));
    others.forEach(releaseBuffer);
    expected.push(...entries);
  }
  log.syncNow();
  const stored = allEntries(openLog(new JournalDisk(disk.image())));
  assertEquals(stored.length, expected.length);
  assert(stored.every(({ data }, at) => equalBytes(data, expected[at].data)));
});

Deno.test("the bytes that reserve space cannot be compressed, and differ between positions", () => {
  const bytes = 65_536;
  assert(deflateSync(filler(bytes, 0)).length >= bytes);
  assert(!equalBytes(filler(bytes, 0), filler(bytes, bytes)));
  assertEquals(filler(7, 0).length, 7);
});
