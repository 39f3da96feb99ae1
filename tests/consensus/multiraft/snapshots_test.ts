/**
 * These tests check that snapshots and checkpoints stay consistent after crashes, corruption and
 * full disks.
 */

import { assert, assertEquals } from "@std/assert";
import { concatBytes, utf8 } from "../../../lib/base/encoding/bytes.ts";
import { TrilogError } from "../../../lib/base/errors.ts";
import { parseSnapshotName } from "../../../lib/consensus/storage/directory/layout.ts";
import { type Node, Register, withLeader } from "./cluster.ts";
import {
  BIG,
  garbleSnapshots,
  isReceivingSnapshot,
  onSnapshotFile,
  putBig,
  SEGMENT_BYTES,
  smallSegments,
  withLateFollower,
} from "./late_follower.ts";
import { before, refuseOpens } from "../storage/hooks.ts";

/** Runs `act` right after a file with this suffix has durably received its name. */
function afterStored(node: Node, ending: string, act: () => void): void {
  const { disk } = node;
  const syncDirectory = disk.syncDirectory.bind(disk);
  let stored = false;
  const unwatch = before(disk, "rename", (_, to) => stored ||= to.endsWith(ending));
  disk.syncDirectory = (path) => {
    syncDirectory(path);
    if (!stored) return;
    unwatch();
    disk.syncDirectory = syncDirectory;
    act();
  };
}

function snapshotsOf(node: Node): string[] {
  return node.disk.list("g0").filter((name) => name.includes(".snapshot"));
}

Deno.test("a snapshot stored but not adopted at a crash makes no entry of the old log committed", async () => {
  const { cluster, leader: deposed } = await smallSegments(3);
  await cluster.put(deposed, "before");
  await cluster.untilCaughtUp();
  const { term, commitIndex: committed } = cluster.replica(deposed).raft;
  cluster.isolate(deposed);
  // This uncommitted tail is longer than what the others will commit.
  for (let at = 0; at < 200; at += 1) {
    cluster.replica(deposed).propose(utf8(`lost ${at}`)).catch(() => {});
  }
  const leader = await cluster.successor(deposed);
  await putBig(cluster, leader, 0, 60);
  const { store } = cluster.replica(deposed);
  const [uncommitted, first] = [store.lastIndex(), cluster.replica(leader).store.firstIndex()];
  assert(uncommitted > first + 20, "the snapshot ends inside the old tail");
  let crashed = false;
  afterStored(deposed, ".snapshot", () => {
    crashed = true;
    cluster.kill(deposed);
  });
  cluster.network.heal();
  await cluster.scheduler.runUntil(cluster.nowMs + 10_000, () => crashed);
  assert(crashed, "the node was sent a snapshot");
  await cluster.scheduler.runUntil(cluster.nowMs + 100);
  deposed.fatal = null;
  cluster.isolate(deposed);
  cluster.restart(deposed);
  const replica = cluster.replica(deposed);
  assert(replica.store.lastIndex() >= uncommitted, "the old tail is still there");
  assert(replica.raft.commitIndex <= committed, `committed up to ${replica.raft.commitIndex}`);
  assert(replica.store.snapshots().every(({ last }) => last.term === term), "it is removed");
  cluster.network.heal();
  await cluster.untilCaughtUp();
  assertEquals(cluster.machine(deposed).applied, 61);
});

Deno.test("a replica falls back on an older checkpoint or the log if a newer checkpoint is corrupt", async () => {
  const { cluster, leader: node } = await smallSegments(1);
  await putBig(cluster, node, 0, 60);
  assertEquals(cluster.replica(node).checkpoints.list().length, 2);
  cluster.kill(node, "power");
  const newest = `g0/${snapshotsOf(node).at(-1)}`;
  node.disk.corrupt(newest, 200, 0xff);
  cluster.restart(node);
  await cluster.elected();
  await cluster.untilCaughtUp();
  assertEquals(cluster.machine(node).applied, 60);
  assert(!node.disk.exists(newest), "the rotted checkpoint is removed");
  await putBig(cluster, node, 0, 20);
  assertEquals(cluster.replica(node).checkpoints.list().length, 2);
});

/** Whether the first block of an incoming snapshot is written. */
function arrivingBlock(node: Node): boolean {
  const name = node.disk.list("g0").find((name) => name.includes(".snapshot."));
  return name !== undefined && node.disk.open(`g0/${name}`, "read").size() > 64 * 1024;
}

/** Hooks that fill the disk of `late` at each stage of receiving a snapshot. */
const windows: Record<string, (late: Node, full: () => void) => void> = {
  "begins": (late, full) => {
    before(late.disk, "open", (path, mode) => {
      if (path.includes(".snapshot.") && mode === "create") full();
    });
  },
  "is written": (late, full) => {
    let writes = 0;
    onSnapshotFile(late, (file) => before(file, "writeAt", () => ++writes > LATE_WRITE && full()));
  },
  "was read back": (late, full) => onSnapshotFile(late, (file) => before(file, "readAt", full)),
  "is adopted": (late, full) => afterStored(late, ".snapshot", full),
};

/** The number of a write that belongs to the second chunk. */
const LATE_WRITE = 6;

/** Sends the late follower a snapshot, and fills its disk at the given stage. */
async function fullWhen(window: string) {
  const { cluster, late } = await withLateFollower();
  cluster.restart(late);
  const full = { reached: 0 };
  windows[window](late, () => {
    full.reached += 1;
    if (full.reached > 1) return;
    late.disk.remove("g0/reserve");
    late.disk.fill(0);
  });
  await cluster.until("the disk is full", () => full.reached > 0);
  return { cluster, late, full };
}

for (const window of Object.keys(windows)) {
  Deno.test(`a disk that is full when a snapshot ${window} only delays the snapshot`, async () => {
    const { cluster, late } = await fullWhen(window);
    // Votes, commands and transfers continue meanwhile. `run` rethrows any fatal error.
    await cluster.run(5_000);
    const leader = await cluster.elected();
    await cluster.put(leader, "meanwhile");
    assert(cluster.machine(late).applied < 60, "there is no room for the snapshot");
    late.disk.setCapacity(null);
    await cluster.untilCaughtUp();
    assertEquals(cluster.machine(late).applied, 61);
    await cluster.until("nothing of an aborted transfer is left", () => !isReceivingSnapshot(late));
    cluster.reboot([late], "power");
    await cluster.untilCaughtUp();
    assertEquals(cluster.machine(late).applied, 61);
  });
}

Deno.test("checkpoints before an adopted snapshot are deleted with their log", async () => {
  const { cluster, leader, others: [late] } = await smallSegments(3);
  await putBig(cluster, leader, 0, 30);
  await cluster.untilCaughtUp();
  const stored = () => late.disk.list("g0").flatMap((name) => parseSnapshotName(name)?.index ?? []);
  await cluster.until("it has checkpoints", () => stored().length > 0);
  cluster.kill(late);
  const older = stored();
  await putBig(cluster, leader, 0, 40);
  cluster.restart(late);
  await cluster.untilCaughtUp();
  const base = cluster.replica(late).store.firstIndex() - 1;
  assert(base > Math.max(...older), "a snapshot was adopted");
  assertEquals(stored().filter((index) => index < base), []);
});

Deno.test("a snapshot that did not fit on the disk is not restarted for three seconds", async () => {
  const { cluster, late, full } = await fullWhen("begins");
  await cluster.run(2_500);
  assertEquals(full.reached, 1);
  await cluster.until("it begins again", () => full.reached > 1);
  late.disk.setCapacity(null);
  await cluster.untilCaughtUp();
  assertEquals(cluster.machine(late).applied, 60);
});

Deno.test("a crash while a snapshot arrives leaves no partial file, and the snapshot is sent again", async () => {
  const { cluster, late } = await withLateFollower();
  for (const kind of ["kill", "power"] as const) {
    cluster.restart(late);
    await cluster.until("a part is there", () => isReceivingSnapshot(late));
    cluster.kill(late, kind);
  }
  cluster.restart(late);
  assert(!isReceivingSnapshot(late), "the opening removes the part");
  assertEquals(cluster.machine(late).applied, 0);
  await cluster.untilCaughtUp();
  assertEquals(cluster.machine(late).applied, 60);
});

Deno.test("a received snapshot that does not read back as written is discarded and sent again", async () => {
  const { cluster, late } = await withLateFollower();
  cluster.restart(late);
  const garbled = garbleSnapshots(late, 0);
  await cluster.until("it was read back", () => garbled.reads > 0);
  await cluster.run(2_000);
  assertEquals([cluster.machine(late).applied, snapshotsOf(late)], [0, []]);
  garbled.end();
  await cluster.untilCaughtUp();
  assertEquals(cluster.machine(late).applied, 60);
});

Deno.test("a trim that cannot be recorded on a full disk deletes nothing, and a later trim succeeds", async () => {
  const { cluster, leader: node } = await smallSegments(1);
  const { store } = cluster.replica(node);
  let refused = 0;
  const makeRoom = before(store, "recordBase", () => {
    refused += 1;
    throw new TrilogError("disk_full", "Cannot note the log's base: the disk is full");
  });
  await putBig(cluster, node, 0, 60);
  assert(refused > 1, "trims were tried");
  assertEquals(store.firstIndex(), 1);
  makeRoom();
  await putBig(cluster, node, 60, 90);
  await cluster.until("the log is trimmed", () => store.firstIndex() > 60);
  await cluster.recover();
  assertEquals(cluster.machine(node).applied, 90);
});

Deno.test("a replica adopts a snapshot though no descriptor is left to remove its older ones", async () => {
  const { cluster, leader, others: [late] } = await smallSegments(3);
  await putBig(cluster, leader, 0, 30);
  await cluster.untilCaughtUp();
  assert(cluster.replica(late).store.snapshots().length > 0, "it has checkpoints");
  cluster.isolate(late);
  await putBig(cluster, leader, 30, 90);
  const shortage = refuseOpens(late.disk, "write", ".snapshot.tmp");
  cluster.network.heal();
  await cluster.untilCaughtUp();
  assert(shortage.refused > 0, "a removal was tried");
  shortage.isOn = false;
  cluster.reboot([late]);
  await cluster.untilCaughtUp();
  assertEquals(cluster.machine(late).applied, 90);
});

Deno.test("the log after a snapshot is kept during its transfer and trimmed afterwards", async () => {
  const { cluster, leader, late } = await withLateFollower();
  const { store } = cluster.replica(leader);
  await cluster.until("no trim is under way", () => !isReceivingSnapshot(leader));
  let slow = true;
  onSnapshotFile(late, (file) => {
    const sync = file.sync.bind(file);
    // The follower's disk is stalled, so the transfer cannot finish.
    file.sync = async () => {
      while (slow) await new Promise<void>((resolve) => late.clock.after(10, resolve));
      await sync();
    };
  });
  cluster.restart(late);
  await cluster.until("the snapshot arrives", () => isReceivingSnapshot(late));
  const first = store.firstIndex();
  for (let at = 0; at < 6; at += 1) await cluster.put(leader, "z".repeat(600_000));
  await cluster.run(1_000);
  assertEquals(store.firstIndex(), first);
  slow = false;
  await cluster.untilCaughtUp();
  assertEquals(cluster.machine(late).applied, 66);
  for (let at = 0; at < 6; at += 1) await cluster.put(leader, "z".repeat(600_000));
  await cluster.until("the log is trimmed", () => store.firstIndex() > first);
});

/** A register whose snapshot starts with as many zeros as its node's number. */
class PaddedRegister extends Register {
  constructor(private readonly zeros: number) {
    super();
  }
  override snapshot(): Uint8Array {
    return concatBytes([utf8("0".repeat(this.zeros)), super.snapshot()]);
  }
}

Deno.test("a snapshot that one leader began to send is not completed with the bytes of another's", async () => {
  let started = 0;
  const settings = { segmentBytes: SEGMENT_BYTES, newMachine: () => new PaddedRegister(started++) };
  const { cluster, leader: first, others: [late, second] } = await withLeader(3, settings);
  cluster.kill(late);
  for (let at = 0; at < 4; at += 1) {
    await cluster.put(first, "y".repeat(600_000));
    await cluster.run(200);
  }
  const [base, same] = [first, second].map((node) => cluster.replica(node).checkpoints.base()!);
  assertEquals(base.last, same.last, "both have a snapshot of the same entry");
  cluster.restart(late);
  await cluster.until("a part is there", () => arrivingBlock(late));
  cluster.kill(first);
  await cluster.until("a snapshot is adopted", () => cluster.machine(late).applied > 0);
  assertEquals(cluster.machine(late).value.length, 600_000);
  await cluster.untilCaughtUp();
});

Deno.test("a snapshot that was corrupted while it waited for space fails its replica cleanly", async () => {
  const { cluster, late } = await fullWhen("is adopted");
  await cluster.run(1_000);
  assert(cluster.replica(late).diskFull, "the adoption waits");
  late.disk.corrupt(`g0/${snapshotsOf(late).at(-1)}`, 70_000, 0xff);
  late.disk.setCapacity(null);
  await cluster.scheduler.runUntil(cluster.nowMs + 1_000);
  assertEquals((late.fatal as TrilogError).code, "corrupt");
});

Deno.test("closing a replica just as its checkpoint is stored affects nothing else", async () => {
  const { cluster, leader: node } = await smallSegments(1);
  let closed = false;
  let stored = 0;
  const watch = () =>
    afterStored(node, ".snapshot", () => {
      stored += 1;
      if (stored < 2) return watch();
      queueMicrotask(() => {
        closed = true;
        node.host.close("g");
      });
    });
  watch();
  for (let at = 0; at < 60 && !closed; at += 1) {
    cluster.replica(node).propose(utf8(BIG + at)).catch(() => {});
    await cluster.run(20);
  }
  assert(closed);
  await cluster.run(1_000);
});
