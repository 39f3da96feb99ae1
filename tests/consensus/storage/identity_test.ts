/**
 * These tests check the identity of a data directory across restarts, crashes, corruption and
 * rollbacks.
 */

import { assert, assertEquals, assertThrows } from "@std/assert";
import { TrilogError } from "../../../lib/base/errors.ts";
import { HIGHEST_LEVEL } from "../../../lib/base/levels.ts";
import { Prng } from "../../../lib/base/prng.ts";
import { SimDisk } from "../../../lib/verify/sim/disk/disk.ts";
import { SimProcess } from "../../../lib/verify/sim/process.ts";
import { Scheduler } from "../../../lib/verify/sim/scheduler.ts";
import { preamble, versionOfLevel } from "../../../lib/consensus/storage/file_format.ts";
import {
  DataDirectory,
  openDataDirectory,
  readIdentity,
  setAside,
} from "../../../lib/consensus/storage/directory/identity.ts";
import { compareGroups } from "../../../lib/consensus/storage/directory/groups.ts";
import { CorruptFileError } from "../../../lib/consensus/storage/recovery/corrupt_file.ts";
import { throwsWith } from "../../support/refusals.ts";
import { commands, initialMembership, opening, openLog } from "./fixtures.ts";
import { JournalDisk } from "./journal_disk.ts";

function open(disk: JournalDisk, newId = "r1") {
  return openDataDirectory(disk, { newReplicaId: () => newId, name: "a1" });
}

/** Returns a disk on which a node has been started once. */
function used(): JournalDisk {
  const disk = new JournalDisk();
  open(disk).close();
  return disk;
}

Deno.test("a new directory gets an identity that every later start finds", () => {
  const disk = new JournalDisk();
  const first = open(disk);
  assertEquals([first.replicaId, first.name, first.cluster], ["r1", "a1", null]);
  assertEquals([first.startCounter, first.isMember(), first.bootstrapRecord()], [1, false, null]);
  first.close();
  const second = open(disk, "r2");
  assertEquals([second.replicaId, second.startCounter], ["r1", 2]);
});

Deno.test("a start is counted durably before anything else can happen", () => {
  const disk = used();
  open(disk);
  const after = disk.afterPowerLoss();
  assertEquals(readIdentity(after)?.startCounter, 2);
});

Deno.test("a directory in use is refused", () => {
  const disk = new JournalDisk();
  open(disk);
  throwsWith("data_directory_locked", () => open(disk));
});

Deno.test("another node's directory is refused and not counted as started", () => {
  const disk = used();
  const options = { newReplicaId: () => "r9", name: "a2" };
  assertThrows(() => openDataDirectory(disk, options), TrilogError, "belongs to node a1");
  assertEquals(open(disk).startCounter, 2);
});

Deno.test("a directory serves one role only, from the first start that names one", () => {
  const disk = used();
  const options = { newReplicaId: () => "r9", name: "a1" };
  openDataDirectory(disk, { ...options, role: "manager" }).close();
  throwsWith(
    "invalid_argument",
    () => openDataDirectory(disk, { ...options, role: "broker" }),
    "Cannot start a1 as broker: its data directory belongs to a node of role manager",
  );
  const again = openDataDirectory(disk, { ...options, role: "manager" });
  assertEquals([again.replicaId, again.startCounter], ["r1", 3]);
});

Deno.test("a disk that failed once is reported once, and never used again", () => {
  const scheduler = new Scheduler();
  const disk = new SimDisk(new SimProcess(scheduler, "a1"), new Prng(1));
  const directory = openDataDirectory(disk, opening);
  const notified: string[] = [];
  directory.onFailed(({ message }) => notified.push(message));
  disk.failSyncs(1);
  for (const counter of [1, 2]) {
    const refused = assertThrows(() => directory.rememberPeerStart("r2", counter), TrilogError);
    assertEquals([refused.code, refused.message], ["disk_failed", notified[0]]);
  }
  assertEquals(notified.length, 1);
  assertEquals(directory.peerRecord("r2").highestStartCounter, 0);
});

Deno.test("attack: fabricated identities fill the table of known peers", () => {
  // The table starts almost full, because each new peer rewrites the whole file.
  const disk = used();
  const peerStarts = Array.from({ length: 4_090 }, (_, at) => ({ peer: `r${at}`, counter: 1 }));
  const directory = new DataDirectory(disk, disk.lock("lock"), {
    ...readIdentity(disk)!,
    peerStarts,
  });
  for (let at = 4_180; at < 4_200; at += 1) directory.rememberPeerStart(`r${at}`, 1);
  assertEquals(directory.stored.peerStarts.length, 4_096);
  assertEquals(directory.peerRecord("r4199").highestStartCounter, 1);
});

Deno.test("the bootstrap record, the cluster and the peer records survive a power loss", () => {
  const disk = new JournalDisk();
  const opened = open(disk);
  const founding = { cluster: "c1", membership: initialMembership };
  opened.prepare(founding);
  const { count } = disk;
  opened.prepare(founding);
  assertEquals(disk.count, count, "a founding that is tried again is not written again");
  opened.rememberPeerStart("r2", 4);
  opened.rememberPeerStart("r2", 3);
  opened.rememberPeerStart("r3", 1);
  opened.supersede("r3");
  opened.becomeMember("c1");
  const again = open(disk.afterPowerLoss());
  assertEquals([again.cluster, again.isMember(), again.bootstrapRecord()], ["c1", true, founding]);
  assertEquals(again.peerRecord("r2"), { superseded: false, highestStartCounter: 4 });
  assertEquals(again.peerRecord("r3"), { superseded: true, highestStartCounter: 0 });
  assertEquals(again.peerRecord("r4"), { superseded: false, highestStartCounter: 0 });
});

Deno.test("a crash at any point of a start leaves the old or the new identity", () => {
  const disk = used();
  const created = disk.count;
  open(disk);
  for (let count = 0; count <= disk.count; count += 1) {
    for (let bytes = 0; bytes <= disk.bytesOfWrite(count); bytes += 1) {
      for (const mode of [{ kind: "lost" }, { kind: "kept" }, { kind: "torn", bytes }] as const) {
        const found = readIdentity(new JournalDisk(disk.imageAfter(count, mode)));
        if (count >= created) assert(found !== null, `${mode.kind} after ${count}`);
        assert(found === null || found.replicaId === "r1", `${mode.kind} after ${count}`);
      }
    }
  }
});

Deno.test("a damaged identity is an error and never a new identity", () => {
  const sound = used().image().get("identity")!;
  for (let position = 0; position < sound.length; position += 1) {
    const bytes = sound.slice();
    bytes[position] ^= 0x10;
    const damaged = new JournalDisk(new Map([["identity", bytes]]));
    assertThrows(() => open(damaged, "r2"), CorruptFileError, "identity", `at ${position}`);
    const cut = new JournalDisk(new Map([["identity", sound.slice(0, position)]]));
    assertThrows(() => open(cut, "r2"), CorruptFileError, "identity", `cut at ${position}`);
  }
});

Deno.test("groups without an identity are an error", () => {
  const disk = new JournalDisk();
  openLog(disk);
  assertThrows(() => open(disk), CorruptFileError, "directory holds Raft groups");
});

Deno.test("an identity of a newer format version is refused", () => {
  const bytes = used().image().get("identity")!;
  bytes.set(preamble("trilogID", versionOfLevel(HIGHEST_LEVEL + 1)));
  throwsWith("unsupported_version", () => open(new JournalDisk(new Map([["identity", bytes]]))));
});

Deno.test("a quarantined directory keeps its old content aside and starts empty with a new id", () => {
  const disk = new JournalDisk();
  open(disk).becomeMember("c1");
  openLog(disk).append({ term: 3, vote: "r1", commit: 0 }, commands(1, 5, 1));
  const old = disk.image();
  const at = disk.count;
  const closed = new JournalDisk(old);
  const fresh = setAside(closed, { newReplicaId: () => "r2", name: "a1" });
  assertEquals([fresh.replicaId, fresh.cluster, fresh.startCounter], ["r2", null, 1]);
  assertEquals(closed.list("groups"), []);
  for (const [path, bytes] of old) {
    if (path === "starts" || path === "opened") continue;
    assertEquals(closed.image().get(`set-aside-00000001/${path}`), bytes, path);
  }
  assert(at > 0, "there was something to set aside");
});

Deno.test("a quarantine that a crash interrupts is completed, and never leaves the old id without its votes", () => {
  const disk = used();
  openLog(disk).append({ term: 3, vote: "r1", commit: 0 }, []);
  const fencing = new JournalDisk(disk.image());
  setAside(fencing, { newReplicaId: () => "r2", name: "a1" });
  for (const { after, description } of fencing.crashes()) {
    const { replicaId } = open(after, "r3");
    const hasLog = (path: string) => after.list(path).some((name) => name.endsWith(".segment"));
    assertEquals(hasLog("groups/00000001"), replicaId === "r1", `${description}: ${replicaId}`);
    assert(
      replicaId === "r1" || hasLog("set-aside-00000001/groups/00000001"),
      `${description}: kept`,
    );
  }
});

Deno.test("a node starts on a completely full disk, each time with a higher start counter", () => {
  const disk = new JournalDisk();
  open(disk).becomeMember("c1");
  let image = disk.image();
  for (const starts of [2, 3, 4]) {
    const full = new JournalDisk(image);
    full.capacityBytes = 0;
    const started = open(full);
    assertEquals([started.startCounter, started.cluster], [starts, "c1"]);
    assert(started.hasUnstored, "the identity file still has the old number");
    image = full.imageAfter(full.count, { kind: "lost" });
  }
  const roomy = new JournalDisk(image);
  const last = open(roomy);
  assertEquals([last.startCounter, last.hasUnstored], [5, false]);
  assertEquals(readIdentity(roomy)!.startCounter, 5);
});

Deno.test("a crash anywhere in a start on a full disk never lets a number be used again", () => {
  const full = new JournalDisk(used().image());
  full.capacityBytes = 0;
  const last = open(full).startCounter;
  for (const { after, count, description } of full.crashes()) {
    after.capacityBytes = 0;
    const next = open(after).startCounter;
    assert(
      next > last || (next === last && count < full.count),
      `${description}: start ${next} after ${last}`,
    );
  }
});

Deno.test("peer records take effect at once on a full disk, and are stored when there is space", () => {
  const disk = new JournalDisk();
  const directory = open(disk);
  disk.capacityBytes = 0;
  directory.rememberPeerStart("r2", 7);
  directory.supersede("r3");
  assertEquals(directory.peerRecord("r2").highestStartCounter, 7);
  assertEquals(directory.peerRecord("r3").superseded, true);
  directory.storePending();
  assert(directory.hasUnstored, "there is no room yet");
  assertEquals(readIdentity(disk)!.peerStarts, []);
  disk.capacityBytes = Infinity;
  directory.storePending();
  assertEquals(directory.hasUnstored, false);
  const again = readIdentity(disk.afterPowerLoss())!;
  assertEquals(again.peerStarts, [{ peer: "r2", counter: 7 }]);
  assertEquals(again.superseded, ["r3"]);
});

Deno.test("bootstrapping is refused on a full disk, because other nodes would rely on it", () => {
  const disk = new JournalDisk();
  const directory = open(disk);
  disk.capacityBytes = 0;
  const founding = { cluster: "c1", membership: initialMembership };
  for (const operation of [() => directory.prepare(founding), () => directory.becomeMember("c1")]) {
    assertEquals(assertThrows(operation, TrilogError).code, "disk_full");
  }
  assertEquals([directory.bootstrapRecord(), directory.cluster], [null, null]);
});

Deno.test("a start counter file that is corrupt or from another replica is ignored", () => {
  const disk = used();
  const sound = disk.image().get("starts")!;
  for (let position = 0; position < sound.length; position += 1) {
    const bytes = sound.slice();
    bytes[position] ^= 1;
    const damaged = new JournalDisk(new Map(disk.image()).set("starts", bytes));
    assertEquals(open(damaged).startCounter, 2);
    assertEquals(damaged.image().get("starts")!.length, sound.length, "it is created again");
  }
  const foreign = new JournalDisk();
  for (let count = 0; count < 9; count += 1) open(foreign, "r9").close();
  const image = new Map(disk.image()).set("starts", foreign.image().get("starts")!);
  assertEquals(open(new JournalDisk(image)).startCounter, 2);
});

Deno.test("a group directory of another replica is reported as foreign", () => {
  const disk = new JournalDisk();
  const group = "p/1/0";
  openLog(disk, { identity: { cluster: "c1", group, replica: "r2" } }).close();
  const censusOf = (replicaId: string) =>
    compareGroups(disk, { replicaId, cluster: "c1", groups: [{ number: 1, group }] });
  assertEquals(censusOf("r2").intact.map(({ number }) => number), [1]);
  assertEquals(censusOf("r1").lost.map(({ foreign }) => foreign), [true]);
});
