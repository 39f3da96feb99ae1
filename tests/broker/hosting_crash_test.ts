/**
 * These tests crash each operation on a hosted replica before each of its disk writes, and then
 * open the directory again. lib/broker/replicas/replica_manifest.ts lists the states and crash windows
 * that they cover.
 */

import { assert, assertEquals, assertRejects, assertThrows } from "@std/assert";
import type { Clock } from "../../lib/base/time/clock.ts";
import { TrilogError } from "../../lib/base/errors.ts";
import { pack } from "../../lib/base/encoding/msgpack.ts";
import { silentLogger } from "../../lib/base/logging/logger.ts";
import { Prng } from "../../lib/base/prng.ts";
import { LatestAssignments } from "../../lib/broker/replicas/latest_assignments.ts";
import { Hosting, type InitialState } from "../../lib/broker/replicas/hosting.ts";
import type { PeerTransport } from "../../lib/consensus/net/transport.ts";
import type { Membership } from "../../lib/consensus/raft/types.ts";
import { Host } from "../../lib/consensus/multiraft/host.ts";
import { NO_MEMBERS } from "../../lib/consensus/raft/membership.ts";
import { encodeChecked, Magic, preamble } from "../../lib/consensus/storage/file_format.ts";
import {
  type DataDirectory,
  openDataDirectory,
  readIdentity,
} from "../../lib/consensus/storage/directory/identity.ts";
import { isFirstReleaseTerm } from "../../lib/consensus/storage/directory/first_terms.ts";
import { verifyDirectory } from "../../lib/consensus/storage/recovery/inspect.ts";
import { HOSTING_FILE, IDENTITY_FILE } from "../../lib/consensus/storage/directory/layout.ts";
import { copyLog } from "../../lib/consensus/storage/recovery/log_copy.ts";
import { NewReplicaDisk } from "../../lib/consensus/storage/journal/new_replica_disk.ts";
import { command } from "../consensus/storage/fixtures.ts";
import { type CrashMode, type Image, JournalDisk } from "../consensus/storage/journal_disk.ts";
import { CLUSTER } from "./cluster.ts";

const stillClock: Clock = {
  wallMs: () => 0,
  monotonicMs: () => 0,
  after: () => ({ cancel: () => {} }),
  nextTurn: () => {},
};

function silentTransport(self: string): PeerTransport {
  const nothing = () => {};
  return {
    self,
    setHandler: nothing,
    setAddress: nothing,
    forget: nothing,
    send: nothing,
    queuedBytes: () => 0,
  };
}

const OTHERS = ["r1", "r2", "r3"];
const initialMembers: Membership = {
  ...NO_MEMBERS,
  voters: OTHERS,
  nodes: Object.fromEntries(OTHERS.map((id) => [id, { name: id, address: `${id}:1` }])),
};

interface Opened {
  readonly disk: JournalDisk;
  readonly identity: DataDirectory;
  readonly hosting: Hosting;
}

function openImage(image: Image): Opened {
  return open(new JournalDisk(image));
}

/** Opens a broker's directory and all its replicas, as the broker does at startup. */
function open(disk: JournalDisk, name = "b1", replicaId = "r1"): Opened {
  const identity = openDataDirectory(disk, { name, newReplicaId: () => replicaId });
  identity.becomeMember(CLUSTER);
  return { disk, identity, hosting: openWith(disk, identity) };
}

function openWith(disk: JournalDisk, identity: DataDirectory): Hosting {
  const times = { clock: stillClock, heartbeatMs: 50, electionTimeoutMs: 300 };
  const common = { ...times, logger: silentLogger };
  const host = new Host({
    ...common,
    self: identity.replicaId,
    random: new Prng(1),
    transport: silentTransport(identity.replicaId),
    onFatal: (error) => {
      throw error;
    },
  });
  const newReplicas = new NewReplicaDisk(disk, stillClock);
  const files = { disk: newReplicas, newReplicas, identity, segmentBytes: 4_096 };
  const hosting = new Hosting({ ...common, ...files, host, assignments: new LatestAssignments() });
  hosting.openAll();
  return hosting;
}

function initialState(raftGroupId: string, more: Partial<InitialState> = {}): InitialState {
  return {
    raftGroupId,
    epoch: 1,
    topic: "logs",
    partition: 0,
    bootstrap: initialMembers,
    assignedVersion: 1,
    rejoinFence: { index: 0, term: 0 },
    ...more,
  };
}

async function create({ hosting }: Opened, how: InitialState): Promise<void> {
  hosting.create(how);
  await hosting.startPending();
}

/** Makes the replica durably vote and acknowledge entries up to `last`. */
function use({ hosting }: Opened, raftGroupId: string, last: number): void {
  const { store } = hosting.get(raftGroupId)!.partition!.replica;
  const entries = Array.from({ length: last }, (_, at) => command(at + 1, 1));
  store.append({ term: 1, vote: "r2", commit: 0 }, entries.slice(store.lastIndex()));
  store.syncNow();
}

/**
 * Describes a replica as `blank` (empty), `fenced` (quarantined), `none`, or `last N` if it is open
 * and has N entries.
 */
function stateOf({ hosting }: Opened, raftGroupId: string): string {
  const hosted = hosting.get(raftGroupId);
  if (hosted === undefined) return "none";
  if (hosted.manifest.state !== "open") return hosted.manifest.state;
  const { store } = hosted.partition!.replica;
  const again = hosted.manifest.rejoinFence.term > 0 ? "again " : "";
  const { term } = store.recovered.hardState;
  return term === 0 && store.lastIndex() === 0
    ? `${again}blank`
    : `${again}epoch ${hosted.manifest.epoch} last ${store.lastIndex()}`;
}

/** The states that are allowed from a given disk write on. */
interface Stage {
  readonly from: number;
  readonly allowed: readonly string[];
}

/**
 * Runs `operation`, and then opens the directory as a crash before each of its disk writes would leave
 * it. `operation` calls `allow` with the states of group `g` that a start may find from that point on.
 */
async function crashEverywhere(
  before: Image,
  operation: (opened: Opened, allow: (...states: string[]) => void) => void | Promise<void>,
): Promise<string[]> {
  const disk = new JournalDisk(before);
  const opened = open(disk);
  const stages: Stage[] = [];
  const first = disk.count;
  await operation(opened, (...allowed) => stages.push({ from: disk.count, allowed }));
  const seen = new Set<string>();
  const fates: CrashMode[] = [{ kind: "kept" }, { kind: "lost" }];
  for (let count = first; count <= disk.count; count += 1) {
    const { allowed } = stages.filter(({ from }) => from <= count).at(-1)!;
    for (const fate of fates) {
      const after = openImage(disk.imageAfter(count, fate));
      const state = stateOf(after, "g");
      assert(allowed.includes(state), `${state} after ${count}, ${fate.kind}: not in ${allowed}`);
      seen.add(state);
      assertEquals(stateOf(after, "other"), "epoch 1 last 3", "another group is not touched");
      const faults = verifyDirectory(after.disk).filter(({ harmless }) => !harmless);
      assertEquals(faults, [], "what a start leaves is sound");
      // A second start must find the same state.
      assertEquals(stateOf(openImage(after.disk.image()), "g"), state);
    }
  }
  return [...seen].sort();
}

/** Returns a directory with a used group `other`, and with `g` as `prepare` creates it. */
async function directoryWith(
  prepare: (opened: Opened) => void | Promise<void> = () => {},
): Promise<Image> {
  const opened = open(new JournalDisk());
  await create(opened, initialState("other"));
  use(opened, "other", 3);
  await prepare(opened);
  return opened.disk.image();
}

/**
 * Returns a directory whose replica of `g` has acknowledged five entries, after which `more` has
 * run.
 */
function withUsed(more = (_: Opened) => {}): Promise<Image> {
  return directoryWith(async (opened) => {
    await create(opened, initialState("g"));
    use(opened, "g", 5);
    more(opened);
  });
}

const corruption = new TrilogError("corrupt", "Cannot trust it: a test says so");

/**
 * Returns a function that copies a log for the next epoch, and calls `meanwhile` whenever the copy
 * yields.
 */
function copying(meanwhile = () => {}): Parameters<Hosting["continueInNewEpoch"]>[3] {
  const yieldNow = () => Promise.resolve(meanwhile());
  return (from, to) =>
    copyLog(from, to, { membership: initialMembers, term: 1, commands: [], yieldNow });
}

Deno.test("a broker that loses its cluster in a power failure has listed no replica", async () => {
  const disk = new JournalDisk();
  const options = { name: "b1", newReplicaId: () => "r1" };
  const identity = openDataDirectory(disk, options);
  const hosting = openWith(disk, identity);
  const first = disk.count;
  identity.adoptCluster(CLUSTER);
  await create({ disk, identity, hosting }, initialState("g"));
  const random = new Prng(1);
  const shuffles = Array<CrashMode>(3).fill({ kind: "shuffled", random });
  const seen = new Set<string>();
  for (let count = first; count <= disk.count; count += 1) {
    for (const fate of [{ kind: "lost" } as const, ...shuffles]) {
      const after = new JournalDisk(disk.imageAfter(count, fate));
      const found = openDataDirectory(after, { ...options, newReplicaId: () => "new" });
      const state = stateOf({ disk: after, identity: found, hosting: openWith(after, found) }, "g");
      seen.add(`${found.replicaId} ${found.cluster} ${state}`);
      assertEquals(verifyDirectory(after).filter(({ harmless }) => !harmless), []);
      if (count === disk.count) assertEquals(state, "blank");
    }
  }
  assertEquals([...seen], ["r1 null none", `r1 ${CLUSTER} none`, `r1 ${CLUSTER} blank`]);
});

Deno.test("an interrupted creation leaves either nothing or an empty replica", async () => {
  const seen = await crashEverywhere(await directoryWith(), async (opened, allow) => {
    allow("none", "blank");
    await create(opened, initialState("g"));
    allow("blank");
  });
  assertEquals(seen, ["blank", "none"]);
});

Deno.test("after every crash a replica either has what it acknowledged or is quarantined", async () => {
  const seen = await crashEverywhere(await withUsed(), ({ hosting }, allow) => {
    allow("epoch 1 last 5", "quarantined");
    hosting.quarantine(hosting.get("g")!, corruption);
    allow("quarantined");
  });
  assertEquals(seen, ["epoch 1 last 5", "quarantined"]);
});

Deno.test("a replica that a killed process quarantined stays quarantined after a later power loss", async () => {
  const opened = openImage(await withUsed());
  const { disk, hosting } = opened;
  const sync = disk.syncDirectory.bind(disk);
  disk.syncDirectory = (path) => disk.failIf(true, "sync", path);
  assertThrows(() => hosting.quarantine(hosting.get("g")!, corruption), TrilogError);
  disk.syncDirectory = sync;
  opened.identity.close();
  // A log that opens would sync the directory by itself.
  const openFile = disk.open.bind(disk);
  disk.open = (path, mode) => {
    if (mode === "write" && /^groups\/00000002\/.*\.segment$/.test(path)) throw corruption;
    return openFile(path, mode);
  };
  assertEquals(stateOf(open(disk), "g"), "quarantined", "as the cache shows it");
  const lost = disk.imageAfter(disk.count, { kind: "lost" });
  assertEquals(stateOf(openImage(lost), "g"), "quarantined");
});

Deno.test("a rebuild is atomic: a crash leaves either the quarantined replica or an empty one", async () => {
  const fenced = await withUsed(({ hosting }) => hosting.quarantine(hosting.get("g")!, corruption));
  const rejoinFence = { index: 9, term: 2 };
  const seen = await crashEverywhere(fenced, async ({ hosting }, allow) => {
    allow("quarantined", "again blank");
    await hosting.replaceQuarantined(
      hosting.get("g")!,
      initialState("g", { bootstrap: null, rejoinFence }),
    );
    allow("again blank");
  });
  assertEquals(seen, ["again blank", "quarantined"]);
});

Deno.test("an interrupted deletion is completed, and never bootstraps the group again", async () => {
  const seen = await crashEverywhere(await withUsed(), ({ hosting }, allow) => {
    allow("epoch 1 last 5", "none");
    hosting.delete(hosting.get("g")!);
    allow("none");
  });
  assertEquals(seen, ["epoch 1 last 5", "none"]);
});

Deno.test("an abandoned epoch is either open or set aside after every crash", async () => {
  await crashEverywhere(await withUsed(), ({ hosting }, allow) => {
    allow("epoch 1 last 5", "none");
    hosting.abandon(hosting.get("g")!);
    allow("none");
  });
});

for (
  const [extent, freeBytes, isKept] of [
    ["complete", Infinity, true],
    ["complete", 500, false],
    ["salvaged", 500, true],
  ] as const
) {
  const outcome = `${isKept ? "keeps" : "removes"} the old log`;
  Deno.test(`a ${extent} copy that leaves ${freeBytes} bytes is atomic, and ${outcome}`, async () => {
    const seen = await crashEverywhere(await withUsed(), async ({ hosting, disk }, allow) => {
      allow("epoch 1 last 5", "epoch 2 last 5");
      const next = initialState("g", { epoch: 2 });
      const old = hosting.get("g")!;
      const copy = copying(() => disk.capacityBytes = disk.usedBytes + freeBytes);
      await hosting.continueInNewEpoch(old, next, () => hosting.openLogOf(old), copy, extent);
      allow("epoch 2 last 5");
      assertEquals([disk.exists(old.directory), disk.exists("set-aside-00000001")], [
        false,
        isKept,
      ]);
    });
    assertEquals(seen, ["epoch 1 last 5", "epoch 2 last 5"]);
  });
}

Deno.test("a copy does not start unless the log's snapshot fits too", async () => {
  const { hosting, disk } = openImage(await withUsed());
  const old = hosting.get("g")!;
  const { store } = old.partition!.replica;
  const base = { last: { index: 5, term: 1 }, timeMs: 0, membership: initialMembers };
  const writer = store.beginSnapshot(base);
  writer.write(new Uint8Array(100_000));
  writer.commit();
  store.adoptSnapshot(base, { term: 1, vote: "r2", commit: 5 });
  disk.capacityBytes = disk.usedBytes + 50_000;
  const next = initialState("g", { epoch: 2 });
  await assertRejects(
    () =>
      hosting.continueInNewEpoch(old, next, () => hosting.openLogOf(old), copying(), "complete"),
    TrilogError,
    "the copy needs",
  );
});

Deno.test("a topic that is deleted while its log is copied for the next epoch stays deleted", async () => {
  const opened = openImage(await withUsed());
  const { hosting } = opened;
  const copy = copying(() => hosting.delete(hosting.get("g")!));
  const succession = hosting.continueInNewEpoch(
    hosting.get("g")!,
    initialState("g", { epoch: 2 }),
    () => hosting.openLogOf(hosting.get("g")!),
    copy,
    "complete",
  );
  const error = await assertRejects(() => succession, TrilogError);
  assertEquals(error.message, "Cannot copy the log of g: the replica was removed during the copy");
  assertEquals(stateOf(opened, "g"), "none");
  assertEquals(stateOf(openImage(opened.disk.image()), "g"), "none");
});

/** Returns the disk image without the files for which `isMissing` returns true. */
function without(image: Image, isMissing: (path: string) => boolean): Image {
  return new Map([...image].filter(([path]) => !isMissing(path)));
}

Deno.test("a listed group whose directory, log or notes are missing is quarantined at every later start", async () => {
  const used = await withUsed();
  const inside = (path: string) => path.startsWith("groups/00000002/");
  const cases: Record<string, (path: string) => boolean> = {
    "the directory": inside,
    "the log": (path) => inside(path) && !path.endsWith(HOSTING_FILE),
    "the notes": (path) => inside(path) && path.endsWith(HOSTING_FILE),
  };
  for (const [what, isMissing] of Object.entries(cases)) {
    const image = without(used, isMissing);
    const told = verifyDirectory(new JournalDisk(image)).map(({ problem }) => problem);
    if (what !== "the notes") assert(told[0]?.includes("names group g@1"), `${what}: ${told}`);
    let opened = openImage(image);
    for (const start of [1, 2, 3]) {
      assertEquals(stateOf(opened, "g"), "quarantined", `${what}, start ${start}`);
      assertEquals(stateOf(opened, "other"), "epoch 1 last 3");
      opened = openImage(opened.disk.image());
    }
  }
  const all = openImage(without(used, (path) => path.startsWith("groups/")));
  assertEquals([stateOf(all, "g"), stateOf(all, "other")], ["quarantined", "quarantined"]);
});

Deno.test("another replica's directory is set aside, and the group that it replaced is quarantined", async () => {
  const used = await withUsed();
  const foreign = open(new JournalDisk(), "b2", "r2");
  for (const raftGroupId of ["other", "g", "third"]) {
    await create(foreign, initialState(raftGroupId));
    use(foreign, raftGroupId, 2);
  }
  const image = new Map([...used].filter(([path]) => !path.startsWith("groups/")));
  for (const [path, bytes] of foreign.disk.image()) {
    if (path.startsWith("groups/")) image.set(path, bytes);
  }
  const told = verifyDirectory(new JournalDisk(image)).map(({ problem }) => problem).join("\n");
  assert(told.includes("belongs to replica r2"), told);
  const opened = openImage(image);
  const states = ["g", "other", "third"].map((raftGroupId) => stateOf(opened, raftGroupId));
  assertEquals(states, ["quarantined", "quarantined", "none"]);
  assert(opened.disk.image().keys().some((path) => path.startsWith("set-aside")));
});

Deno.test("files of a removed replica that are put back are set aside", async () => {
  const opened = openImage(await withUsed());
  const copy = [...opened.disk.image()].filter(([path]) => path.startsWith("groups/00000002/"));
  opened.hosting.delete(opened.hosting.get("g")!);
  const again = openImage(new Map([...opened.disk.image(), ...copy]));
  assertEquals(stateOf(again, "g"), "none");
  assert(again.disk.exists("set-aside-00000001/groups/00000002"));
});

Deno.test("a missing replica that the managers have recorded is quarantined", async () => {
  const opened = openImage(await directoryWith());
  const lost = { raftGroupId: "g", epoch: 1, topic: "logs", partition: 0 };
  opened.hosting.recordLost(lost);
  assertEquals(stateOf(openImage(opened.disk.image()), "g"), "quarantined");
});

Deno.test("a directory of format version 1 gets its list of groups at its first start", async () => {
  const used = await withUsed();
  const { replicaId, name, cluster, startCounter } = readIdentity(new JournalDisk(used))!;
  const fields = [replicaId, name, cluster, startCounter, null, [], []];
  const bytes = encodeChecked(Magic.identity, 0, pack(fields));
  bytes.set(preamble(Magic.identity, 1));
  const opened = openImage(new Map([...used, [IDENTITY_FILE, bytes]]));
  assertEquals(stateOf(opened, "g"), "epoch 1 last 5");
  assertEquals(opened.identity.groups?.map(({ group }) => group), ["other@1", "g@1"]);
  // Its entries can be distinguished from later ones, in this start and in every later one.
  const termOf = ({ hosting }: Opened) => hosting.get("g")!.partition!.replica.status().term;
  const term = termOf(opened);
  assert(isFirstReleaseTerm(1, term));
  assertEquals(termOf(openImage(opened.disk.image())), term);
});

Deno.test("notes of another replica or group are not accepted in place of lost ones", async () => {
  const notesOf = (image: Image, number: string) =>
    image.get(`groups/0000000${number}/${HOSTING_FILE}`)!;
  const used = await withUsed();
  const foreign = open(new JournalDisk(), "b2", "r2");
  await create(foreign, initialState("other"));
  await create(foreign, initialState("g"));
  for (const notes of [notesOf(foreign.disk.image(), "2"), notesOf(used, "1")]) {
    const image = new Map([...used, [`groups/00000002/${HOSTING_FILE}`, notes]]);
    const opened = openImage(image);
    assertEquals(stateOf(opened, "g"), "quarantined");
    assertEquals(stateOf(opened, "other"), "epoch 1 last 3");
  }
});

Deno.test("a start continues if the disk is too full to update the list of groups", async () => {
  const opened = openImage(await withUsed());
  const named = opened.identity.groups;
  opened.hosting.delete(opened.hosting.get("g")!);
  // This simulates a deletion on a full disk, which removed the files but could not update the
  // list.
  opened.identity.setGroups(named!);
  const disk = new JournalDisk(opened.disk.image());
  const identity = openDataDirectory(disk, { name: "b1", newReplicaId: () => "r1" });
  identity.setGroups = () => {
    throw new TrilogError("disk_full", "Cannot store: a test says so");
  };
  const full = openWith(disk, identity);
  assertEquals([...full.all()].map(({ manifest }) => manifest.raftGroupId).sort(), ["g", "other"]);
});

Deno.test("a replica that is deleted to free space on a full disk is removed from the list", async () => {
  const { disk, identity, hosting } = openImage(await withUsed());
  const setGroups = identity.setGroups.bind(identity);
  let isFull = true;
  identity.setGroups = (groups) => {
    // Removing the files frees space.
    isFull = disk.exists("groups/00000002");
    if (isFull) throw new TrilogError("disk_full", "Cannot store: a test says so");
    setGroups(groups);
  };
  hosting.delete(hosting.get("g")!);
  assertEquals(isFull, false);
  assertEquals(identity.groups?.map(({ group }) => group), ["other@1"]);
});
