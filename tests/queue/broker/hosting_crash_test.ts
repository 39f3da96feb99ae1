/**
 * The life of hosted replicas is stopped before each change of the disk; then the directory is
 * opened again. lib/queue/broker/hosting_notes.ts lists the states and crash windows that this walks.
 */

import { assert, assertEquals, assertRejects, assertThrows } from "@std/assert";
import type { Clock } from "../../../lib/base/clock.ts";
import { TrilogError } from "../../../lib/base/errors.ts";
import { pack } from "../../../lib/base/msgpack.ts";
import { silentLogger } from "../../../lib/base/logger.ts";
import { Prng } from "../../../lib/base/prng.ts";
import { LatestAssignments } from "../../../lib/queue/broker/latest_assignments.ts";
import { type Beginning, Hosting } from "../../../lib/queue/broker/hosting.ts";
import type { PeerTransport } from "../../../lib/consensus/net/transport.ts";
import type { Membership } from "../../../lib/consensus/raft/types.ts";
import { Host } from "../../../lib/consensus/multiraft/host.ts";
import { NO_MEMBERS } from "../../../lib/consensus/raft/membership.ts";
import { DeferredSyncs } from "../../../lib/consensus/storage/deferred_syncs.ts";
import { encodeChecked, Magic, preamble } from "../../../lib/consensus/storage/file_format.ts";
import {
  type DataDirectory,
  openDataDirectory,
  readIdentity,
} from "../../../lib/consensus/storage/identity.ts";
import { isFirstTerm } from "../../../lib/consensus/storage/first_terms.ts";
import { verifyDirectory } from "../../../lib/consensus/storage/inspect.ts";
import { IDENTITY_FILE, NOTES_FILE } from "../../../lib/consensus/storage/layout.ts";
import { copyLog } from "../../../lib/consensus/storage/log_copy.ts";
import { command } from "../../consensus/storage/fixtures.ts";
import { type Fate, type Image, JournalDisk } from "../../consensus/storage/journal_disk.ts";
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
const founders: Membership = {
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

/** A broker's directory as a start finds it, with every replica opened. */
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
  const syncs = new DeferredSyncs(disk);
  const files = { disk: syncs, syncs, identity, segmentBytes: 4_096 };
  const hosting = new Hosting({ ...common, ...files, host, assignments: new LatestAssignments() });
  hosting.openAll();
  return hosting;
}

function beginning(groupId: string, more: Partial<Beginning> = {}): Beginning {
  return {
    groupId,
    epoch: 1,
    topic: "logs",
    partition: 0,
    bootstrap: founders,
    assignedVersion: 1,
    rejoinFence: { index: 0, term: 0 },
    ...more,
  };
}

async function create({ hosting }: Opened, how: Beginning): Promise<void> {
  hosting.make(how);
  await hosting.admit();
}

/** The replica votes and acknowledges entries up to `last`, as after a sync. */
function use({ hosting }: Opened, groupId: string, last: number): void {
  const { store } = hosting.get(groupId)!.partition!.replica;
  const entries = Array.from({ length: last }, (_, at) => command(at + 1, 1));
  store.append({ term: 1, vote: "r2", commit: 0 }, entries.slice(store.lastIndex()));
  store.syncNow();
}

/** `blank`, `fenced`, `none`, or `last N` for a replica that takes part with so many entries. */
function stateOf({ hosting }: Opened, groupId: string): string {
  const hosted = hosting.get(groupId);
  if (hosted === undefined) return "none";
  if (hosted.notes.state !== "open") return hosted.notes.state;
  const { store } = hosted.partition!.replica;
  const again = hosted.notes.rejoinFence.term > 0 ? "again " : "";
  const { term } = store.recovered.hardState;
  return term === 0 && store.lastIndex() === 0
    ? `${again}blank`
    : `${again}epoch ${hosted.notes.epoch} last ${store.lastIndex()}`;
}

/** What must hold from one change of the disk on: these states and no others are allowed. */
interface Stage {
  readonly from: number;
  readonly allowed: readonly string[];
}

/**
 * Runs `life` and then, for each of its changes, opens the directory as a crash there leaves it.
 * `life` calls `allow` with the states of group `g` that a start may find from then on.
 */
async function crashEverywhere(
  before: Image,
  life: (opened: Opened, allow: (...states: string[]) => void) => void | Promise<void>,
): Promise<string[]> {
  const disk = new JournalDisk(before);
  const opened = open(disk);
  const stages: Stage[] = [];
  const first = disk.count;
  await life(opened, (...allowed) => stages.push({ from: disk.count, allowed }));
  const seen = new Set<string>();
  const fates: Fate[] = [{ kind: "kept" }, { kind: "lost" }];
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
      // A second start finds the same.
      assertEquals(stateOf(openImage(after.disk.image()), "g"), state);
    }
  }
  return [...seen].sort();
}

/** A directory with a group `other` in use, and `g` as `prepare` makes it. */
async function directoryWith(
  prepare: (opened: Opened) => void | Promise<void> = () => {},
): Promise<Image> {
  const opened = open(new JournalDisk());
  await create(opened, beginning("other"));
  use(opened, "other", 3);
  await prepare(opened);
  return opened.disk.image();
}

/** The same, with a replica of `g` that has acknowledged five entries, and then `more`. */
function withUsed(more = (_: Opened) => {}): Promise<Image> {
  return directoryWith(async (opened) => {
    await create(opened, beginning("g"));
    use(opened, "g", 5);
    more(opened);
  });
}

const rotten = new TrilogError("corrupt", "Cannot trust it: a test says so");

/** Copies a log for the next epoch; `meanwhile` happens in its pauses. */
function copying(meanwhile = () => {}): Parameters<Hosting["succeed"]>[2] {
  const pause = () => Promise.resolve(meanwhile());
  return (from, to) => copyLog(from, to, { membership: founders, term: 1, commands: [], pause });
}

Deno.test("a creation that a crash cuts short leaves nothing, or a replica that is blank", async () => {
  const seen = await crashEverywhere(await directoryWith(), async (opened, allow) => {
    allow("none", "blank");
    await create(opened, beginning("g"));
    allow("blank");
  });
  assertEquals(seen, ["blank", "none"]);
});

Deno.test("what a replica acknowledged is there after every crash, or the replica is fenced", async () => {
  const seen = await crashEverywhere(await withUsed(), ({ hosting }, allow) => {
    allow("epoch 1 last 5", "quarantined");
    hosting.quarantine(hosting.get("g")!, rotten);
    allow("quarantined");
  });
  assertEquals(seen, ["epoch 1 last 5", "quarantined"]);
});

Deno.test("a replica that a killed process fenced stays fenced after a later power loss", async () => {
  const opened = openImage(await withUsed());
  const { disk, hosting } = opened;
  const sync = disk.syncDirectory.bind(disk);
  disk.syncDirectory = (path) => disk.failIf(true, "sync", path);
  assertThrows(() => hosting.quarantine(hosting.get("g")!, rotten), TrilogError);
  disk.syncDirectory = sync;
  opened.identity.close();
  assertEquals(stateOf(open(disk), "g"), "quarantined", "as the cache shows it");
  const lost = disk.imageAfter(disk.count, { kind: "lost" });
  assertEquals(stateOf(openImage(lost), "g"), "quarantined");
});

Deno.test("a fenced replica begins again in one step: before it is fenced, after it is blank", async () => {
  const fenced = await withUsed(({ hosting }) => hosting.quarantine(hosting.get("g")!, rotten));
  const rejoinFence = { index: 9, term: 2 };
  const seen = await crashEverywhere(fenced, async ({ hosting }, allow) => {
    allow("quarantined", "again blank");
    await hosting.beginAgain(hosting.get("g")!, beginning("g", { bootstrap: null, rejoinFence }));
    allow("again blank");
  });
  assertEquals(seen, ["again blank", "quarantined"]);
});

Deno.test("a removal that a crash cuts short is finished, and never begins the group again", async () => {
  const seen = await crashEverywhere(await withUsed(), ({ hosting }, allow) => {
    allow("epoch 1 last 5", "none");
    hosting.delete(hosting.get("g")!);
    allow("none");
  });
  assertEquals(seen, ["epoch 1 last 5", "none"]);
});

Deno.test("an epoch that is given up is there or set aside after every crash", async () => {
  await crashEverywhere(await withUsed(), ({ hosting }, allow) => {
    allow("epoch 1 last 5", "none");
    hosting.giveUp(hosting.get("g")!);
    allow("none");
  });
});

Deno.test("the next epoch's copy counts from one moment on", async () => {
  const seen = await crashEverywhere(await withUsed(), async ({ hosting }, allow) => {
    allow("epoch 1 last 5", "epoch 2 last 5");
    const next = beginning("g", { epoch: 2 });
    await hosting.succeed(hosting.get("g")!, next, copying());
    allow("epoch 2 last 5");
  });
  assertEquals(seen, ["epoch 1 last 5", "epoch 2 last 5"]);
});

Deno.test("a topic that is deleted while its log is copied for the next epoch stays deleted", async () => {
  const opened = openImage(await withUsed());
  const { hosting } = opened;
  const copy = copying(() => hosting.delete(hosting.get("g")!));
  const succession = hosting.succeed(hosting.get("g")!, beginning("g", { epoch: 2 }), copy);
  const error = await assertRejects(() => succession, TrilogError);
  assertEquals(error.message, "Cannot copy the log of g: its replica was removed meanwhile");
  assertEquals(stateOf(opened, "g"), "none");
  assertEquals(stateOf(openImage(opened.disk.image()), "g"), "none");
});

/** The image without the files for which `gone` holds. */
function without(image: Image, gone: (path: string) => boolean): Image {
  return new Map([...image].filter(([path]) => !gone(path)));
}

Deno.test("a named group whose directory, log or notes are gone is fenced, at every later start", async () => {
  const used = await withUsed();
  const inside = (path: string) => path.startsWith("groups/00000002/");
  const cases: Record<string, (path: string) => boolean> = {
    "the directory": inside,
    "the log": (path) => inside(path) && !path.endsWith(NOTES_FILE),
    "the notes": (path) => inside(path) && path.endsWith(NOTES_FILE),
  };
  for (const [what, gone] of Object.entries(cases)) {
    const image = without(used, gone);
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

Deno.test("another replica's directory is set aside, and the group that was there is fenced", async () => {
  const used = await withUsed();
  const foreign = open(new JournalDisk(), "b2", "r2");
  for (const groupId of ["other", "g", "third"]) {
    await create(foreign, beginning(groupId));
    use(foreign, groupId, 2);
  }
  const image = new Map([...used].filter(([path]) => !path.startsWith("groups/")));
  for (const [path, bytes] of foreign.disk.image()) {
    if (path.startsWith("groups/")) image.set(path, bytes);
  }
  const told = verifyDirectory(new JournalDisk(image)).map(({ problem }) => problem).join("\n");
  assert(told.includes("belongs to replica r2"), told);
  const opened = openImage(image);
  const states = ["g", "other", "third"].map((groupId) => stateOf(opened, groupId));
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

Deno.test("a replica that the managers have recorded and that is gone is held as fenced", async () => {
  const opened = openImage(await directoryWith());
  const lost = { groupId: "g", epoch: 1, topic: "logs", partition: 0 };
  opened.hosting.recordLost(lost);
  assertEquals(stateOf(openImage(opened.disk.image()), "g"), "quarantined");
});

Deno.test("a directory of format version 1 names its groups at its first start", async () => {
  const used = await withUsed();
  const { replicaId, name, cluster, startCounter } = readIdentity(new JournalDisk(used))!;
  const fields = [replicaId, name, cluster, startCounter, null, [], []];
  const bytes = encodeChecked(Magic.identity, 0, pack(fields));
  bytes.set(preamble(Magic.identity, 1));
  const opened = openImage(new Map([...used, [IDENTITY_FILE, bytes]]));
  assertEquals(stateOf(opened, "g"), "epoch 1 last 5");
  assertEquals(opened.identity.groups?.map(({ group }) => group), ["other@1", "g@1"]);
  // Its entries can be told from later ones, in this and in every later start.
  const termOf = ({ hosting }: Opened) => hosting.get("g")!.partition!.replica.status().term;
  const term = termOf(opened);
  assert(isFirstTerm(1, term));
  assertEquals(termOf(openImage(opened.disk.image())), term);
});

Deno.test("notes of another replica or group do not pass for lost ones", async () => {
  const notesOf = (image: Image, number: string) =>
    image.get(`groups/0000000${number}/${NOTES_FILE}`)!;
  const used = await withUsed();
  const foreign = open(new JournalDisk(), "b2", "r2");
  await create(foreign, beginning("other"));
  await create(foreign, beginning("g"));
  for (const notes of [notesOf(foreign.disk.image(), "2"), notesOf(used, "1")]) {
    const image = new Map([...used, [`groups/00000002/${NOTES_FILE}`, notes]]);
    const opened = openImage(image);
    assertEquals(stateOf(opened, "g"), "quarantined");
    assertEquals(stateOf(opened, "other"), "epoch 1 last 3");
  }
});

Deno.test("a start on a full disk that cannot name what it found goes on", async () => {
  const opened = openImage(await withUsed());
  const named = opened.identity.groups;
  opened.hosting.delete(opened.hosting.get("g")!);
  // As if the removal had come as far as the files, on a disk that was full.
  opened.identity.setGroups(named!);
  const disk = new JournalDisk(opened.disk.image());
  const identity = openDataDirectory(disk, { name: "b1", newReplicaId: () => "r1" });
  identity.setGroups = () => {
    throw new TrilogError("disk_full", "Cannot store: a test says so");
  };
  const full = openWith(disk, identity);
  assertEquals([...full.all()].map(({ notes }) => notes.groupId).sort(), ["g", "other"]);
});

Deno.test("a replica that is removed to make room on a full disk is named no more", async () => {
  const { disk, identity, hosting } = openImage(await withUsed());
  const setGroups = identity.setGroups.bind(identity);
  let isFull = true;
  identity.setGroups = (groups) => {
    // The removal of the files makes room.
    isFull = disk.exists("groups/00000002");
    if (isFull) throw new TrilogError("disk_full", "Cannot store: a test says so");
    setGroups(groups);
  };
  hosting.delete(hosting.get("g")!);
  assertEquals(isFull, false);
  assertEquals(identity.groups?.map(({ group }) => group), ["other@1"]);
});
