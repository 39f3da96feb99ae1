/** Snapshots and checkpoints of replicas: what counts after a crash, rot, and full disks. */

import { assert, assertEquals } from "@std/assert";
import { concatBytes, utf8 } from "../../../lib/base/bytes.ts";
import { TrilogError } from "../../../lib/base/errors.ts";
import { NoDescriptorError } from "../../../lib/consensus/storage/disk.ts";
import { type Node, Register, TestCluster } from "./cluster.ts";
import { arriving, BIG, SEGMENT_BYTES, smallSegments, withLateFollower } from "./late_follower.ts";

/** Runs `act` right after a file whose name ends so got its name durably. */
function afterStored(node: Node, ending: string, act: () => void): void {
  const { disk } = node;
  const rename = disk.rename.bind(disk);
  const syncDirectory = disk.syncDirectory.bind(disk);
  let stored = false;
  disk.rename = (from, to) => {
    rename(from, to);
    stored ||= to.endsWith(ending);
  };
  disk.syncDirectory = (path) => {
    syncDirectory(path);
    if (!stored) return;
    disk.rename = rename;
    disk.syncDirectory = syncDirectory;
    act();
  };
}

function snapshotsOf(node: Node): string[] {
  return node.disk.list("g0").filter((name) => name.includes(".snapshot"));
}

Deno.test("a snapshot stored but not adopted at a crash makes no entry of the old log committed", async () => {
  const cluster = await smallSegments(3);
  const deposed = await cluster.elected();
  await cluster.put(deposed, "before");
  await cluster.level();
  const { term, commitIndex: committed } = cluster.replica(deposed).raft;
  cluster.isolate(deposed);
  // An uncommitted tail, longer than what the others will commit.
  for (let at = 0; at < 200; at += 1) {
    cluster.replica(deposed).propose(utf8(`lost ${at}`)).catch(() => {});
  }
  await cluster.until("another leads", () => {
    const leader = cluster.leader();
    return leader !== undefined && leader !== deposed;
  });
  const leader = cluster.leader()!;
  for (let at = 0; at < 60; at += 1) await cluster.put(leader, BIG + at);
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
  await cluster.level();
  assertEquals(cluster.machine(deposed).applied, 61);
});

Deno.test("a replica falls back on an older checkpoint or the log when a newer one has rotted", async () => {
  const cluster = await smallSegments(1);
  const [node] = cluster.nodes;
  for (let at = 0; at < 60; at += 1) await cluster.put(node, BIG + at);
  assertEquals(cluster.replica(node).checkpoints.list().length, 2);
  cluster.kill(node, "power");
  const newest = `g0/${snapshotsOf(node).at(-1)}`;
  node.disk.rot(newest, 200, 0xff);
  cluster.restart(node);
  await cluster.elected();
  await cluster.level();
  assertEquals(cluster.machine(node).applied, 60);
  assert(!node.disk.exists(newest), "the rotted checkpoint is removed");
  for (let at = 0; at < 20; at += 1) await cluster.put(node, BIG + at);
  assertEquals(cluster.replica(node).checkpoints.list().length, 2);
});

/** Whether the first block of it is written. */
function arrivingBlock(node: Node): boolean {
  const name = node.disk.list("g0").find((name) => name.includes(".snapshot."));
  return name !== undefined && node.disk.open(`g0/${name}`, "read").size() > 64 * 1024;
}

/** What is done on `late`'s disk when a snapshot reaches a certain point there. */
const windows: Record<string, (late: Node, full: () => void) => void> = {
  "begins": (late, full) => {
    const open = late.disk.open.bind(late.disk);
    late.disk.open = (path, mode) => {
      if (path.includes(".snapshot.") && mode === "create") full();
      return open(path, mode);
    };
  },
  "is written": (late, full) => onSnapshotFile(late, "writeAt", full),
  "was read back": (late, full) => onSnapshotFile(late, "readAt", full),
  "is adopted": (late, full) => afterStored(late, ".snapshot", full),
};

/** A write of the second chunk. */
const LATE_WRITE = 6;

/** Calls `act` before a snapshot file's method; of the writes only before a later one. */
function onSnapshotFile(node: Node, method: "writeAt" | "readAt", act: () => void): void {
  const open = node.disk.open.bind(node.disk);
  node.disk.open = (path, mode) => {
    const file = open(path, mode);
    if (!path.includes(".snapshot.") || mode !== "create") return file;
    const original = file[method].bind(file) as (...args: unknown[]) => unknown;
    let calls = 0;
    Object.assign(file, {
      [method]: (...args: unknown[]) => {
        calls += 1;
        if (method === "readAt" || calls > LATE_WRITE) act();
        return original(...args);
      },
    });
    return file;
  };
}

for (const [window, prepare] of Object.entries(windows)) {
  Deno.test(`a disk that is full when a snapshot ${window} delays it and ends nothing`, async () => {
    const { cluster, late } = await withLateFollower();
    cluster.restart(late);
    let filled = false;
    prepare(late, () => {
      if (filled) return;
      filled = true;
      for (const name of ["reserve", "g0/reserve"]) late.disk.remove(name);
      late.disk.fill(0);
    });
    await cluster.until("the disk is full", () => filled);
    // Virtual time passes with votes, commands and transfers; `run` throws what is fatal.
    await cluster.run(5_000);
    const leader = await cluster.elected();
    await cluster.put(leader, "meanwhile");
    assert(cluster.machine(late).applied < 60, "there is no room for the snapshot");
    late.disk.setCapacity(null);
    await cluster.level();
    assertEquals(cluster.machine(late).applied, 61);
    await cluster.until("nothing of an aborted transfer is left", () => !arriving(late));
    cluster.reboot([late], "power");
    await cluster.level();
    assertEquals(cluster.machine(late).applied, 61);
  });
}

Deno.test("checkpoints before an adopted snapshot go with the log that they were of", async () => {
  const cluster = await smallSegments(3);
  const leader = await cluster.elected();
  const [late] = cluster.others(leader);
  for (let at = 0; at < 30; at += 1) await cluster.put(leader, BIG + at);
  await cluster.level();
  const stored = () =>
    late.disk.list("g0").filter((name) => name.endsWith(".snapshot")).map((name) =>
      Number(name.slice(0, 16))
    );
  await cluster.until("it has checkpoints", () => stored().length > 0);
  cluster.kill(late);
  const before = stored();
  for (let at = 0; at < 40; at += 1) await cluster.put(leader, BIG + at);
  cluster.restart(late);
  await cluster.level();
  const base = cluster.replica(late).store.firstIndex() - 1;
  assert(base > Math.max(...before), "a snapshot was adopted");
  assertEquals(stored().filter((index) => index < base), []);
});

Deno.test("a snapshot that found no room is not begun again for three seconds", async () => {
  const { cluster, late } = await withLateFollower();
  cluster.restart(late);
  let begun = 0;
  windows["begins"](late, () => {
    begun += 1;
    for (const name of ["reserve", "g0/reserve"]) late.disk.remove(name);
    if (begun === 1) late.disk.fill(0);
  });
  await cluster.until("the snapshot begins", () => begun === 1);
  await cluster.run(2_500);
  assertEquals(begun, 1);
  await cluster.until("it begins again", () => begun > 1);
  late.disk.setCapacity(null);
  await cluster.level();
  assertEquals(cluster.machine(late).applied, 60);
});

Deno.test("a crash while a snapshot arrives leaves nothing of it, and it comes again", async () => {
  const { cluster, late } = await withLateFollower();
  for (const kind of ["kill", "power"] as const) {
    cluster.restart(late);
    await cluster.until("a part is there", () => arriving(late));
    cluster.kill(late, kind);
  }
  cluster.restart(late);
  assert(!arriving(late), "the opening removes the part");
  assertEquals(cluster.machine(late).applied, 0);
  await cluster.level();
  assertEquals(cluster.machine(late).applied, 60);
});

Deno.test("a snapshot that arrives and does not read back as written is dropped, and comes again", async () => {
  const { cluster, late } = await withLateFollower();
  cluster.restart(late);
  const open = late.disk.open.bind(late.disk);
  let damaged = 0;
  late.disk.open = (path, mode) => {
    const file = open(path, mode);
    if (!path.includes(".snapshot.") || mode !== "create") return file;
    const readAt = file.readAt.bind(file);
    file.readAt = (position, into) => {
      const count = readAt(position, into);
      into[into.length - 1] ^= 1;
      damaged += 1;
      return count;
    };
    return file;
  };
  await cluster.until("it was read back", () => damaged > 0);
  await cluster.run(2_000);
  assertEquals([cluster.machine(late).applied, snapshotsOf(late)], [0, []]);
  late.disk.open = open;
  await cluster.level();
  assertEquals(cluster.machine(late).applied, 60);
});

Deno.test("a trim that the disk has no room to note drops nothing, and a later one does", async () => {
  const cluster = await smallSegments(1);
  const [node] = cluster.nodes;
  const { store } = cluster.replica(node);
  const noteBase = store.noteBase.bind(store);
  let refused = 0;
  store.noteBase = () => {
    refused += 1;
    throw new TrilogError("disk_full", "Cannot note the log's base: the disk is full");
  };
  for (let at = 0; at < 60; at += 1) await cluster.put(node, BIG + at);
  assert(refused > 1, "trims were tried");
  assertEquals(store.firstIndex(), 1);
  store.noteBase = noteBase;
  for (let at = 60; at < 90; at += 1) await cluster.put(node, BIG + at);
  await cluster.until("the log is trimmed", () => store.firstIndex() > 60);
  cluster.reboot([node]);
  await cluster.elected();
  await cluster.level();
  assertEquals(cluster.machine(node).applied, 90);
});

Deno.test("a replica adopts a snapshot though no descriptor is left to remove its older ones", async () => {
  const cluster = await smallSegments(3);
  const leader = await cluster.elected();
  const [late] = cluster.others(leader);
  for (let at = 0; at < 30; at += 1) await cluster.put(leader, BIG + at);
  await cluster.level();
  assert(cluster.replica(late).store.snapshots().length > 0, "it has checkpoints");
  cluster.isolate(late);
  for (let at = 30; at < 90; at += 1) await cluster.put(leader, BIG + at);
  const { disk } = late;
  const open = disk.open.bind(disk);
  let refused = 0;
  disk.open = (path, mode) => {
    if (mode !== "write" || !path.endsWith(".snapshot.tmp")) return open(path, mode);
    refused += 1;
    throw new NoDescriptorError("open", path, null);
  };
  cluster.network.heal();
  await cluster.level();
  assert(refused > 0, "a removal was tried");
  disk.open = open;
  cluster.reboot([late]);
  await cluster.level();
  assertEquals(cluster.machine(late).applied, 90);
});

Deno.test("the log behind a snapshot stays while a follower is sent it, and goes afterwards", async () => {
  const { cluster, late } = await withLateFollower();
  const leader = await cluster.elected();
  const { store } = cluster.replica(leader);
  await cluster.until("no trim is under way", () => !arriving(leader));
  const { disk } = late;
  const open = disk.open.bind(disk);
  let slow = true;
  disk.open = (path, mode) => {
    const file = open(path, mode);
    if (!path.includes(".snapshot.") || mode !== "create") return file;
    const sync = file.sync.bind(file);
    // The follower's disk takes its time: the transfer cannot end.
    file.sync = async () => {
      while (slow) await new Promise<void>((resolve) => late.clock.after(10, resolve));
      await sync();
    };
    return file;
  };
  cluster.restart(late);
  await cluster.until("the snapshot arrives", () => arriving(late));
  const first = store.firstIndex();
  for (let at = 0; at < 6; at += 1) await cluster.put(leader, "z".repeat(600_000));
  await cluster.run(1_000);
  assertEquals(store.firstIndex(), first);
  slow = false;
  await cluster.level();
  assertEquals(cluster.machine(late).applied, 66);
  for (let at = 0; at < 6; at += 1) await cluster.put(leader, "z".repeat(600_000));
  await cluster.until("the log is trimmed", () => store.firstIndex() > first);
});

/** A register that writes its state with as many zeros in front as its node's number. */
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
  const cluster = new TestCluster(3, ["g"], 1, {
    segmentBytes: SEGMENT_BYTES,
    newMachine: () => new PaddedRegister(started++),
  });
  const first = await cluster.elected();
  const [late, second] = cluster.others(first);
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
  await cluster.level();
});

Deno.test("a snapshot that has rotted while it waited for room ends its replica in order", async () => {
  const { cluster, late } = await withLateFollower();
  cluster.restart(late);
  let filled = false;
  windows["is adopted"](late, () => {
    filled = true;
    for (const name of ["reserve", "g0/reserve"]) late.disk.remove(name);
    late.disk.fill(0);
  });
  await cluster.until("the disk is full", () => filled);
  await cluster.run(1_000);
  assert(cluster.replica(late).diskFull, "the adoption waits");
  late.disk.rot(`g0/${snapshotsOf(late).at(-1)}`, 70_000, 0xff);
  late.disk.setCapacity(null);
  await cluster.scheduler.runUntil(cluster.nowMs + 1_000);
  assertEquals((late.fatal as TrilogError).code, "corrupt");
});

Deno.test("a replica that is closed in the moment its checkpoint is stored ends nothing else", async () => {
  const cluster = await smallSegments(1);
  const [node] = cluster.nodes;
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
