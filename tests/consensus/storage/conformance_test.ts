/**
 * These tests check the contract of `LogStore` on every kind of disk and with different segment
 * sizes.
 */

import { assert, assertEquals, assertRejects, assertThrows } from "@std/assert";
import { AssertionError } from "../../../lib/base/assert.ts";
import { TrilogError } from "../../../lib/base/errors.ts";
import { Prng } from "../../../lib/base/prng.ts";
import { DenoDisk } from "../../../lib/consensus/storage/disks/deno_disk.ts";
import type { Disk } from "../../../lib/consensus/storage/disks/disk.ts";
import type { LogStore } from "../../../lib/consensus/storage/store.ts";
import { SimDisk } from "../../../lib/verify/sim/disk/disk.ts";
import { SimProcess } from "../../../lib/verify/sim/process.ts";
import { VirtualClock } from "../../support/virtual_time.ts";
import {
  allEntries,
  change,
  command,
  commands,
  initialMembership,
  membershipOf,
  openLog,
  storeSnapshot,
  trim,
} from "./fixtures.ts";
import { JournalDisk } from "./journal_disk.ts";

/** One storage configuration for a log. */
interface LogStorage extends Disposable {
  /** Closes the previously opened log and opens it again. */
  open(): LogStore;
  /** Waits for a sync of the log. */
  settle(promise: Promise<void>): Promise<void>;
}

function storageOn(disk: Disk, segmentBytes: number, remove = () => {}): LogStorage {
  let log: LogStore | undefined;
  return {
    open() {
      log?.close();
      return log = openLog(disk, { segmentBytes });
    },
    settle: (promise) => promise,
    [Symbol.dispose]() {
      try {
        log?.close();
      } finally {
        remove();
      }
    },
  };
}

const storages: Readonly<Record<string, () => LogStorage>> = {
  "in one segment": () => storageOn(new JournalDisk(), 1e9),
  "in many segments": () => storageOn(new JournalDisk(), 700),
  "on the simulated disk": () => {
    const clock = new VirtualClock(1_000);
    const disk = new SimDisk(new SimProcess(clock.scheduler, "a1"), new Prng(1));
    // Its syncs take virtual time, which passes only when the test advances it.
    return { ...storageOn(disk, 700), settle: (promise) => clock.settle(promise) };
  },
  "in many segments of a real disk": () => {
    const root = Deno.makeTempDirSync({ prefix: "trilog-storage-" });
    return storageOn(new DenoDisk(root), 700, () => Deno.removeSync(root, { recursive: true }));
  },
};

/** Declares a test that starts with a new log in every storage configuration. */
function testOnEveryStorage(
  name: string,
  run: (log: LogStore, storage: LogStorage) => void | Promise<void>,
): void {
  for (const [storageName, make] of Object.entries(storages)) {
    Deno.test(`a log ${storageName}: ${name}`, async () => {
      using storage = make();
      await run(storage.open(), storage);
    });
  }
}

const hardState = { term: 3, vote: "r2", commit: 2 };
const NONE = { term: 0, vote: null, commit: 0 };

testOnEveryStorage("a new log is empty and has its bootstrap membership", (log) => {
  assertEquals(log.recovered, {
    hardState: NONE,
    snapshot: null,
    last: { index: 0, term: 0 },
    termRuns: [],
    lastTimeMs: 0,
    memberships: [],
    baseMembership: initialMembership,
  });
  assertEquals([log.firstIndex(), log.lastIndex(), log.termAt(1)], [1, 0, null]);
  assertEquals(log.read(1, 100), []);
});

testOnEveryStorage("a reader may change what it has read", (log) => {
  log.append(hardState, commands(1, 3, 2));
  for (const { data } of allEntries(log)) data.fill(0xff);
  assertEquals(allEntries(log), commands(1, 3, 2));
});

testOnEveryStorage("what was appended is read back, also after reopening", (log, storage) => {
  log.append(hardState, commands(1, 3, 2));
  log.append(null, [command(4, 3)]);
  for (const attempt of ["before", "after"]) {
    assertEquals(allEntries(log), [...commands(1, 3, 2), command(4, 3)], attempt);
    assertEquals([1, 3, 4, 5].map((index) => log.termAt(index)), [2, 2, 3, null]);
    if (attempt === "before") log = storage.open();
  }
  assertEquals(log.recovered.hardState, hardState);
  assertEquals(log.recovered.last, { index: 4, term: 3 });
  assertEquals(log.recovered.termRuns, [[2, 1], [3, 4]]);
  assertEquals(log.recovered.lastTimeMs, command(4, 3).timeMs);
});

testOnEveryStorage("a read returns at least one entry and stops at the byte limit", (log) => {
  log.append(null, commands(1, 10, 1, 100));
  assertEquals(log.read(3, 0).map((entry) => entry.index), [3]);
  assertEquals(log.read(3, 299).map((entry) => entry.index), [3, 4]);
  assertEquals(log.read(3, 300).map((entry) => entry.index), [3, 4, 5]);
  assertEquals(log.read(9, 1e9).map((entry) => entry.index), [9, 10]);
  assertEquals([log.read(11, 100), log.read(0, 100)], [[], []]);
});

testOnEveryStorage("entries of every size and kind return byte for byte", (log, storage) => {
  const entries = [0, 1, 39, 4_096, 70_000, 1_200_000].map((bytes, at) =>
    command(at + 1, 1, bytes)
  );
  log.append(null, entries);
  const noop = { ...command(7, 1, 0), kind: 0 as const };
  log.append(null, [noop, change(8, 1, membershipOf("r1"))]);
  log = storage.open();
  assertEquals(allEntries(log), [...entries, noop, change(8, 1, membershipOf("r1"))]);
});

testOnEveryStorage(
  "an entry at or below the last index replaces the log from there",
  (log, storage) => {
    log.append(null, commands(1, 10, 1));
    log.append(null, commands(6, 7, 2));
    log.append(null, commands(3, 4, 3));
    log.append(null, [command(5, 4)]);
    const expected = [...commands(1, 2, 1), ...commands(3, 4, 3), command(5, 4)];
    assertEquals(allEntries(log), expected);
    log = storage.open();
    assertEquals(allEntries(log), expected);
    assertEquals(log.recovered.termRuns, [[1, 1], [3, 3], [4, 5]]);
  },
);

testOnEveryStorage("the whole log may be replaced from its first entry", (log, storage) => {
  log.append({ term: 1, vote: "r1", commit: 0 }, commands(1, 5, 1));
  log.append({ term: 2, vote: "r3", commit: 0 }, [command(1, 2)]);
  log = storage.open();
  assertEquals(allEntries(log), [command(1, 2)]);
  assertEquals(log.recovered.hardState, { term: 2, vote: "r3", commit: 0 });
});

testOnEveryStorage("a vote written between replaced entries is not lost", (log, storage) => {
  log.append(null, commands(1, 5, 1));
  log.append({ term: 7, vote: "r3", commit: 1 }, []);
  log.append(null, commands(2, 3, 2));
  log = storage.open();
  assertEquals(log.recovered.hardState, { term: 7, vote: "r3", commit: 1 });
  assertEquals(log.lastIndex(), 3);
});

testOnEveryStorage(
  "memberships in the log are recovered, and replaced ones are not",
  (log, storage) => {
    const [one, two, three] = [["r1"], ["r1", "r2"], ["r2", "r3"]].map((ids) =>
      membershipOf(...ids)
    );
    log.append(null, [command(1, 1), change(2, 1, one), command(3, 1), change(4, 1, two)]);
    log = storage.open();
    const memberships = log.recovered.memberships;
    assertEquals(memberships, [{ index: 2, membership: one }, { index: 4, membership: two }]);
    log.append(null, [command(3, 2), change(4, 2, three)]);
    log = storage.open();
    assertEquals(log.recovered.memberships.map(({ membership }) => membership), [one, three]);
  },
);

testOnEveryStorage(
  "sync resolves, one at a time, and later calls share the next",
  async (log, storage) => {
    log.append(null, [command(1, 1)]);
    const first = log.sync();
    log.append(null, [command(2, 1)]);
    const second = log.sync();
    assert(second === log.sync(), "two calls share the next sync");
    assert(second !== first, "a later append waits for a later sync");
    await storage.settle(first);
    await storage.settle(second);
    await storage.settle(log.sync());
    log.syncNow();
  },
);

testOnEveryStorage("entries that leave a gap or lie below the snapshot are refused", (log) => {
  log.append(null, commands(1, 5, 1));
  assertThrows(() => log.append(null, [command(7, 1)]), AssertionError, "gap");
  assertThrows(() => log.append(null, [command(6, 1), command(8, 1)]), AssertionError);
  trim(log, storeSnapshot(log, 4, 1));
  assertThrows(() => log.append(null, [command(4, 2)]), AssertionError, "below");
});

testOnEveryStorage("a stored snapshot is read back by parts", (log, storage) => {
  const state = Uint8Array.from({ length: 200_000 }, (_, at) => at % 251);
  const meta = storeSnapshot(log, 9, 2, state, membershipOf("r1", "r2"));
  storeSnapshot(log, 4, 1, new Uint8Array(0));
  log = storage.open();
  assertEquals(log.snapshots().map(({ last }) => last.index), [4, 9]);
  assertEquals(log.openSnapshot(5), null);
  const reader = log.openSnapshot(9)!;
  assertEquals(reader.meta, meta);
  assertEquals(reader.size, state.length);
  assertEquals(reader.read(0, 1e9), state);
  assertEquals(reader.read(65_530, 10), state.slice(65_530, 65_540));
  assertEquals(reader.read(199_990, 100), state.slice(199_990));
  assertEquals(reader.read(200_000, 1).length, 0);
  reader.close();
  const empty = log.openSnapshot(4)!;
  assertEquals([empty.size, empty.read(0, 10).length], [0, 0]);
  empty.close();
  log.removeSnapshot(4);
  assertEquals(log.snapshots().map(({ last }) => last.index), [9]);
});

testOnEveryStorage(
  "a snapshot counts its bytes, is invisible until it is committed, and may be dropped",
  (log, storage) => {
    const meta = { last: { index: 3, term: 1 }, timeMs: 5, membership: initialMembership };
    const writer = log.beginSnapshot(meta);
    writer.write(new Uint8Array(70_000));
    writer.write(new Uint8Array(5));
    assertEquals(writer.size, 70_005);
    assertEquals([log.snapshots(), log.openSnapshot(3)], [[], null]);
    const other = log.beginSnapshot({ ...meta, last: { index: 5, term: 1 } });
    other.write(new Uint8Array(10));
    other.abort();
    writer.commit();
    log = storage.open();
    assertEquals(log.snapshots(), [meta]);
  },
);

testOnEveryStorage("a trimmed log begins after its base and keeps what follows", (log, storage) => {
  log.append(hardState, [change(1, 1, membershipOf("r1")), ...commands(2, 20, 1)]);
  log.append(null, commands(21, 30, 2));
  const base = storeSnapshot(log, 15, 1, undefined, membershipOf("r1"));
  trim(log, base);
  for (const attempt of ["before", "after"]) {
    assert(log.firstIndex() <= 16, attempt);
    assertEquals(allEntries(log, 16), [...commands(16, 20, 1), ...commands(21, 30, 2)]);
    assertEquals([log.termAt(15), log.lastIndex()], [1, 30]);
    if (attempt === "before") log = storage.open();
  }
  assertEquals(log.recovered.snapshot, base);
  assertEquals(log.recovered.termRuns, [[1, 15], [2, 21]]);
  assertEquals(log.recovered.memberships, []);
  assertEquals(log.recovered.baseMembership, membershipOf("r1"));
  assertThrows(() => log.removeSnapshot(15), AssertionError);
});

testOnEveryStorage("a log trimmed to its end goes on after it", (log, storage) => {
  log.append(null, commands(1, 20, 1));
  trim(log, storeSnapshot(log, 20, 1));
  log = storage.open();
  assertEquals([log.lastIndex(), log.termAt(20)], [20, 1]);
  assertEquals(log.recovered.last, { index: 20, term: 1 });
  assertEquals(log.recovered.lastTimeMs, command(20, 1).timeMs);
  log.append(null, [command(21, 2)]);
  log = storage.open();
  assertEquals(allEntries(log, 21), [command(21, 2)]);
});

testOnEveryStorage(
  "an adopted snapshot replaces a log that does not hold its last entry",
  (log, storage) => {
    log.append(hardState, commands(1, 10, 1));
    const meta = storeSnapshot(log, 50, 4, undefined, membershipOf("r2", "r3"));
    const next = { term: 5, vote: "r3", commit: 50 };
    log.adoptSnapshot(meta, next);
    assertEquals([log.firstIndex(), log.lastIndex(), log.termAt(50)], [51, 50, 4]);
    assertEquals([log.termAt(10), log.read(5, 100)], [null, []]);
    log = storage.open();
    assertEquals(log.recovered, {
      hardState: next,
      snapshot: meta,
      last: { index: 50, term: 4 },
      termRuns: [[4, 50]],
      lastTimeMs: meta.timeMs,
      memberships: [],
      baseMembership: membershipOf("r2", "r3"),
    });
    log.append(null, [command(51, 5)]);
    log = storage.open();
    assertEquals(allEntries(log), [command(51, 5)]);
  },
);

testOnEveryStorage("an adopted snapshot replaces a longer log of another term", (log, storage) => {
  log.append(hardState, commands(1, 10, 1));
  const meta = storeSnapshot(log, 6, 2);
  log.adoptSnapshot(meta, { term: 3, vote: null, commit: 6 });
  log = storage.open();
  assertEquals([log.firstIndex(), log.lastIndex()], [7, 6]);
});

testOnEveryStorage(
  "an adopted snapshot keeps the entries that follow its last one",
  (log, storage) => {
    log.append(hardState, commands(1, 10, 1));
    const meta = storeSnapshot(log, 6, 1);
    log.adoptSnapshot(meta, { term: 3, vote: null, commit: 6 });
    log = storage.open();
    assertEquals(allEntries(log, 7), commands(7, 10, 1));
    assertEquals(log.recovered.snapshot, meta);
    assertEquals(log.recovered.hardState, { term: 3, vote: null, commit: 6 });
  },
);

testOnEveryStorage("marks and empty appends change nothing", (log, storage) => {
  log.append(hardState, commands(1, 3, 1));
  log.syncNow();
  log.mark();
  log.mark();
  log.append(null, []);
  log.append(null, [command(4, 1)]);
  log.mark();
  log = storage.open();
  assertEquals(allEntries(log), commands(1, 4, 1));
  assertEquals(log.recovered.hardState, hardState);
});

testOnEveryStorage("a closed log refuses everything", async (log, storage) => {
  storage.open();
  assertThrows(() => log.append(null, [command(1, 1)]), TrilogError, "closed");
  assertThrows(() => log.syncNow(), TrilogError, "closed");
  await assertRejects(() => log.sync(), TrilogError, "closed");
});
