/** These tests check which entries are found in a corrupt log. */

import { assert, assertEquals } from "@std/assert";
import { NO_MEMBERS } from "../../../lib/consensus/raft/membership.ts";
import { EntryKind } from "../../../lib/consensus/raft/types.ts";
import { DamagedLog } from "../../../lib/consensus/storage/recovery/damaged_log.ts";
import { DenoDisk } from "../../../lib/consensus/storage/disks/deno_disk.ts";
import { openSegmentLog } from "../../../lib/consensus/storage/segment_log.ts";
import { temporaryDirectory } from "../../support/surroundings.ts";

function entries(first: number, last: number, term: number, bytes = 8) {
  return Array.from({ length: last - first + 1 }, (_, at) => {
    const data = new Uint8Array(bytes).fill(first + at);
    return { index: first + at, term, kind: EntryKind.command, timeMs: 1, data };
  });
}

function newLog() {
  const disk = new DenoDisk(temporaryDirectory());
  const logDir = { disk, directory: "log", identity: { cluster: "c", group: "g" } };
  const store = openSegmentLog(disk, { ...logDir, bootstrap: NO_MEMBERS, segmentBytes: 2 ** 20 });
  /** Scans the log while `change` alters the result of each read. */
  const scan = (change: (path: string, position: number, into: Uint8Array) => void) => {
    const altered = Object.create(disk);
    altered.open = (path: string) => {
      const file = disk.open(path, "read");
      const readAt = file.readAt.bind(file);
      file.readAt = (position, into) => {
        const count = readAt(position, into);
        change(path, position, into);
        return count;
      };
      return file;
    };
    return DamagedLog.scan({ ...logDir, disk: altered }, () => Promise.resolve());
  };
  return { disk, store, scan };
}

Deno.test("a wrong byte anywhere costs few entries, and never revives a superseded one", async () => {
  const { disk, store, scan } = newLog();
  store.append({ term: 1, vote: null, commit: 2 }, entries(1, 4, 1));
  store.append({ term: 2, vote: null, commit: 4 }, entries(3, 4, 2));
  store.roll();
  store.append({ term: 2, vote: null, commit: 6 }, entries(5, 6, 2));
  const expected = store.read(1, 1_000);
  store.close();
  for (const name of disk.list("log").filter((name) => name.endsWith(".segment"))) {
    const size = Deno.statSync(`${disk.root}/log/${name}`).size;
    for (let wrong = 0; wrong < size; wrong += 3) {
      const log = await scan((path, position, into) => {
        if (path.endsWith(name) && wrong >= position) into[wrong - position] ^= 0xff;
      });
      const found = log.intactRanges().flatMap(({ first, last }) =>
        Array.from({ length: last - first + 1 }, (_, at) => log.read(first + at)[0])
      );
      assert(found.length >= 5, `${name} at ${wrong}`);
      for (const entry of found) {
        assertEquals(entry, expected[entry.index - 1], `${name} at ${wrong}`);
      }
    }
  }
});

Deno.test("an unreadable sector hides only its own entries", async () => {
  const { store, scan } = newLog();
  store.append({ term: 1, vote: null, commit: 0 }, entries(1, 10, 1, 3_000));
  store.close();
  const log = await scan((_, position, into) => {
    if (position <= 13_000 && 13_000 < position + into.length) throw new Error("EIO");
  });
  assertEquals(log.intactRanges(), [{ first: 1, last: 4 }, { first: 7, last: 10 }]);
  assertEquals(log.read(7), entries(7, 10, 1, 3_000));
});

Deno.test("consecutive lost entries are read together, because a copy syncs after each read", async () => {
  const { store, scan } = newLog();
  store.append({ term: 1, vote: null, commit: 0 }, entries(1, 500, 1));
  store.close();
  const log = await scan((_, position, into) => {
    into.fill(0, Math.max(0, 4_096 - position), Math.max(0, 8_192 - position));
  });
  const [before, after] = log.intactRanges();
  const lost = log.read(before.last + 1);
  assertEquals([lost[0].index, lost.at(-1)!.index], [before.last + 1, after.first - 1]);
  assert(lost.length > 10 && lost.every(({ kind }) => kind === EntryKind.noop));
});
