/** These tests cover the signs of a copy on real files, and the warnings about other signs. */

import { assert, assertEquals } from "@std/assert";
import { join } from "@std/path";
import { TrilogError } from "../../../lib/base/errors.ts";
import { silentLogger } from "../../../lib/base/logging/logger.ts";
import { systemClock } from "../../../lib/base/time/system_clock.ts";
import {
  isMarkedAsCopied,
  markAsCopied,
} from "../../../lib/consensus/storage/directory/copied_mark.ts";
import { DenoDisk } from "../../../lib/consensus/storage/disks/deno_disk.ts";
import { DiskLayer } from "../../../lib/consensus/storage/disks/disk_layer.ts";
import { QueueMessages } from "../../../lib/coordinator/jobs/service/queue_messages.ts";
import { ClusterViews } from "../../../lib/manager/cluster_views.ts";
import { LAST_RANGE, laterRange } from "../../../lib/protocol/topics/epoch_offsets.ts";
import { systemCopySigns } from "../../../lib/server/copies/deno_copy_signs.ts";
import { readRun, renewRun, writeRun } from "../../../lib/server/copies/run_file.ts";
import { startKindOf } from "../../../lib/server/copies/start_kind.ts";
import { rejectsWith } from "../../support/refusals.ts";
import { temporaryDirectory } from "../../support/surroundings.ts";

const FILE_IDENTITY = { bornAtMs: 1, inode: "7", isReliable: true };

function recordingLogger() {
  const warnings: string[] = [];
  return { warnings, logger: { ...silentLogger, warn: (text) => warnings.push(String(text)) } };
}

Deno.test("only a running server's file with another reliable identity is a copy", () => {
  for (
    const [state, written, present, kind] of [
      ["running", {}, {}, "crash"],
      ["running", {}, { inode: "8" }, "crash"],
      ["running", {}, { bornAtMs: null }, "crash"],
      ["running", {}, { bornAtMs: 2 }, "copy"],
      ["running", { bornAtMs: null }, { inode: "8" }, "copy"],
      ["running", {}, { bornAtMs: 2, isReliable: false }, "possible_copy"],
      ["running", { isReliable: false }, { bornAtMs: 2 }, "possible_copy"],
      ["stopped", {}, {}, "restart"],
      ["stopped", {}, { bornAtMs: 2 }, "move"],
    ] as const
  ) {
    const run = { state, fileIdentity: { ...FILE_IDENTITY, ...written }, lastCopy: null };
    assertEquals(
      startKindOf(run, { ...FILE_IDENTITY, ...present }),
      kind,
      JSON.stringify([run, present]),
    );
  }
});

Deno.test("a stop on a full disk leaves no record of a running server", () => {
  const disk = new DenoDisk(temporaryDirectory());
  assert(writeRun(disk, { state: "running", lastCopy: null }, () => FILE_IDENTITY));
  assertEquals(readRun(disk), { state: "running", fileIdentity: FILE_IDENTITY, lastCopy: null });
  const refuse = () => {
    throw new TrilogError("disk_full", "Cannot write: test");
  };
  assert(!writeRun(disk, { state: "stopped", lastCopy: null }, refuse));
  assertEquals(readRun(disk), null);
});

Deno.test("a crash is no copy on a file system that changes the identity of a renamed file", () => {
  const disk = new DenoDisk(temporaryDirectory());
  const fileIdentityOf = (name: string) => ({
    ...FILE_IDENTITY,
    bornAtMs: name === "run" ? 1 : 1_000_000,
  });
  renewRun(disk, { state: "running", lastCopy: null }, fileIdentityOf);
  assertEquals(startKindOf(readRun(disk)!, fileIdentityOf("run")), "crash");
});

Deno.test("a mark that another user has created is confirmed without being opened", () => {
  const disk = new DenoDisk(temporaryDirectory());
  markAsCopied(disk);
  const unprivileged = new DiskLayer(disk);
  unprivileged.open = () => {
    throw new TrilogError("disk_failed", "Cannot open the file: test");
  };
  markAsCopied(unprivileged);
  assert(isMarkedAsCopied(unprivileged));
});

Deno.test("an earlier release's copy has a journal, and an identity that is older than its file", () => {
  const [manager, broker] = [temporaryDirectory(), temporaryDirectory()];
  const identities = [manager, broker].map((directory) => join(directory, "identity"));
  const journal = join(broker, "journal");
  const { hasCopiedJournal } = systemCopySigns(manager, [broker]);
  // Either file may have been rewritten just before it was copied, so each is a sign by itself.
  for (const identity of identities) {
    for (const one of identities) Deno.writeTextFileSync(one, "");
    Deno.mkdirSync(journal);
    assert(!hasCopiedJournal());
    Deno.utimeSync(identity, 1_000, 1_000);
    const { birthtime, mtime } = Deno.statSync(identity);
    // Some systems have no birth time, and macOS moves it back with the other one.
    assertEquals(hasCopiedJournal(), birthtime !== null && birthtime > mtime!);
    Deno.removeSync(journal);
    assert(!hasCopiedJournal());
  }
});

Deno.test("a drawn range is above the highest one, even when no choice is left", () => {
  assertEquals([0, 0.999].map((fraction) => laterRange(3, 100, fraction)), [4, 103]);
  for (const highest of [LAST_RANGE - 1, LAST_RANGE, LAST_RANGE + 9]) {
    assertEquals(laterRange(highest, 100, 0.999), highest + 1);
  }
});

Deno.test("a work group beyond the end of its partition causes one warning", async () => {
  const { warnings, logger } = recordingLogger();
  const client = {
    clock: systemClock,
    offset: () => Promise.resolve(0),
    partitionRequest: () => Promise.reject(new TrilogError("offset_out_of_range", "Cannot: test")),
  };
  const messages = new QueueMessages(client, undefined, undefined, logger);
  const read = () => messages.read({ topic: "t", partition: 0, raftGroupId: "p/1/0" }, 40);
  for (const _ of [1, 2]) await rejectsWith("offset_out_of_range", read);
  assertEquals(warnings.map((text) => text.includes("trilog recover")), [true]);
});

Deno.test("a client with newer metadata causes one warning, but only at a sole manager", async () => {
  for (const [managers, knownVersion, expected] of [[1, 5, []], [3, 6, []], [1, 6, [true]]]) {
    const { warnings, logger } = recordingLogger();
    const views = new ClusterViews({
      logger,
      machine: { state: { version: 5 } },
      leadership: { term: 1, barrier: () => Promise.resolve() },
      node: { replica: null, status: () => ({ members: new Array(managers) }) },
    });
    for (const _ of [1, 2]) await views.update({ topics: [], knownVersion }, { from: "host:1" });
    assertEquals(warnings.map((text) => text.includes("trilog recover")), expected);
  }
});
