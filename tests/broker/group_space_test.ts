/** These tests check which entries may use the disk space that is reserved for cleanup. */

import { assertEquals } from "@std/assert";
import { EMPTY_BYTES } from "../../lib/base/encoding/bytes.ts";
import { Prng } from "../../lib/base/prng.ts";
import { EntryKind } from "../../lib/consensus/raft/types.ts";
import { prioritizeCleanup, shortenLogWhenFull } from "../../lib/broker/space/group_space.ts";
import { SimDisk } from "../../lib/verify/sim/disk/disk.ts";
import { SimProcess } from "../../lib/verify/sim/process.ts";
import { Scheduler } from "../../lib/verify/sim/scheduler.ts";
import { commands, openLog } from "../consensus/storage/fixtures.ts";
import { sentBy } from "../partition/support.ts";
import { UNLIMITED_SPACE } from "../../lib/partition/replica/replica_space.ts";

Deno.test("the batches of a salvaged log cannot use the space for cleanup", () => {
  const purposes: string[] = [];
  let aroundAppend;
  const replica = { store: { wrapAppends: (wrapper) => aroundAppend = wrapper }, checkpoints: {} };
  const disk = { writeFor: (purpose: string) => purposes.push(purpose) };
  prioritizeCleanup({ replica, space: UNLIMITED_SPACE }, { local: { disk } });
  for (const data of [EMPTY_BYTES, sentBy(7, 0)]) {
    aroundAppend([{ kind: EntryKind.noop, data }], () => {});
  }
  assertEquals(purposes, ["cleanup", "data"]);
});

Deno.test("only the elections of a coordinator may use the space for cleanup", () => {
  const store = openLog(new SimDisk(new SimProcess(new Scheduler(), "b1"), new Prng(1)));
  let isCleanup = false;
  const disk = { writeFor: (purpose, append) => (isCleanup = purpose === "cleanup", append()) };
  shortenLogWhenFull({ store, checkpoints: {} }, { local: { disk, isShort: false } });
  const usesCleanup = (hardState, entries) => {
    isCleanup = false;
    store.append(hardState, entries);
    return isCleanup;
  };
  const noop = { index: 1, term: 1, timeMs: 0, kind: EntryKind.noop, data: EMPTY_BYTES };
  assertEquals({
    term: usesCleanup({ term: 1, vote: null, commit: 0 }, []),
    vote: usesCleanup({ term: 1, vote: "00000000000000a1", commit: 0 }, []),
    noop: usesCleanup(null, [noop]),
    commit: usesCleanup({ term: 1, vote: "00000000000000a1", commit: 1 }, []),
    command: usesCleanup(null, commands(2, 2, 1)),
  }, { term: true, vote: true, noop: true, commit: false, command: false });
});
