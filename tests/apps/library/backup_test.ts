/** These tests take backups of a library's cluster and restore them. */

import { assert, assertEquals, assertRejects } from "@std/assert";
import { existsSync, walkSync } from "@std/fs";
import { isTemporaryBackup, writeBackup } from "../../../lib/apps/library/backup.ts";
import { BackupReader, encodeBackup } from "../../../lib/apps/library/backup_file.ts";
import { restoreBackup } from "../../../lib/apps/library/mod.ts";
import { checkBackup, restoreInto } from "../../../lib/apps/library/restore.ts";
import { TrilogError } from "../../../lib/base/errors.ts";
import { concatBytes } from "../../../lib/base/encoding/bytes.ts";
import { HIGHEST_LEVEL } from "../../../lib/base/levels.ts";
import { withLevel } from "../../../lib/consensus/raft/membership.ts";
import { Magic, preamble } from "../../../lib/consensus/storage/file_format.ts";
import { findProgram } from "../../../tools/harness/programs.ts";
import { balance, Cluster, failure, newAddress, pay } from "./cluster.ts";
import { Bank, bankWith } from "./machines.ts";
import { VirtualMembers } from "./virtual_members.ts";
import { addressOf } from "./virtual_options.ts";

const mkfifo = findProgram("mkfifo");
const yieldNow = () => Promise.resolve();

class Numbers {
  numbers = [];
  apply(number) {
    return this.numbers.push(number);
  }
  snapshot() {
    return this.numbers;
  }
  restore(numbers) {
    this.numbers = [...numbers];
  }
}

function restore(members, folder, name, disk = members.diskOf(name)) {
  const backup = new BackupReader(folder.open("backup", "read"), "backup");
  const { newIdentity } = members;
  const target = { name, address: addressOf(name), directory: name, disk, newIdentity, yieldNow };
  return members.settle(restoreInto(backup, target));
}

const alone = (name) => ({ peers: [{ name, address: addressOf(name) }] });

for (let seed = 1; seed <= 6; seed += 1) {
  Deno.test(`seed ${seed}: a backup has every command that was acknowledged before its call`, async () => {
    const freezes = seed % 2 === 0;
    const members = new VirtualMembers(seed, "abc", () =>
      Object.assign(
        new Numbers(),
        freezes && {
          freeze() {
            return [...this.numbers];
          },
        },
      ), { segmentBytes: 2_048 });
    await members.startAll();
    let count = 0;
    const load = members.startLoad(() => count += 1, 20);
    await members.run(members.random.between(100, 1_500));
    // A follower that has just been paused lacks commands that the others have acknowledged.
    const { node, process, backups } = members.withRole(seed % 3 === 0 ? "leader" : "follower");
    await members.settle(node.backup("backup"));
    process.pause();
    await members.run(members.random.between(200, 3_000));
    const [acknowledged, written] = [[...load.commands], node.backup("backup")];
    process.resume();
    await members.settle(written);
    load.stop();
    backups.crash("lost");
    assertEquals(backups.list(""), ["backup"]);
    await restore(members, backups, "z");
    members.diskOf("z").crash("lost");
    const restored = await members.start("z", alone("z"));
    const numbers = new Set(await members.settle(restored.read(({ numbers }) => numbers)));
    assert(acknowledged.length > 5);
    assertEquals(acknowledged.filter((number) => !numbers.has(number)), []);
  });
}

Deno.test("a recall stops no restored node, even if its backup knows only one member", async () => {
  const members = new VirtualMembers(1, "abc", () => new Bank());
  const founder = await members.start("a", { ...alone("a"), bootstrap: true });
  await members.settle(founder.propose(pay(5)));
  await members.settle(founder.backup("backup"));
  const { backups } = members.running.a;
  for (const name of "bc") {
    await members.start(name);
    await members.settle(founder.addMember(name, addressOf(name)));
  }
  await members.settle(founder.propose(pay(2)));
  members.kill("a");
  members.wipe("a");
  await restore(members, backups, "a");
  const restored = await members.start("a", alone("a"));
  await members.run(15_000);
  assert(/^trilog_cluster_conflict 1$/m.test(restored.metrics()), "it has been recalled");
  const reads = [restored, members.running.b.node].map((node) => node.read(balance));
  assertEquals(await members.settle(Promise.all(reads)), [5, 7]);
  assertEquals(members.running.a.member.node.replica.level, HIGHEST_LEVEL);
});

Deno.test("a full disk keeps the previous backup, and leaves a restore's directory empty", async () => {
  const members = new VirtualMembers(1, "a", () => new Numbers(), { bootstrap: true });
  await members.startAll();
  const { node, backups } = members.running.a;
  await members.settle(node.propose("x".repeat(3_000)));
  await members.settle(node.backup("backup"));
  await members.settle(node.propose("later"));
  backups.fill(1_000);
  await failure(members.settle(node.backup("backup")), "disk_full");
  assertEquals(backups.list(""), ["backup"]);
  const disk = members.diskOf("z");
  let refusals = 0;
  for (let bytes = 0;; bytes += 50) {
    disk.setCapacity(bytes);
    const error = await restore(members, backups, "z").then(() => null, (error) => error);
    if (error === null) break;
    assertEquals([error.code, disk.list("").filter((name) => name !== "lock")], ["disk_full", []]);
    refusals += 1;
  }
  disk.setCapacity(null);
  const restored = await members.start("z", alone("z"));
  assertEquals(await members.settle(restored.read(({ numbers }) => numbers.length)), 1);
  assert(refusals > 50);
});

Deno.test("every changed byte and every truncation of a backup is refused", async () => {
  const members = new VirtualMembers(1, "a", () => new Bank(), { bootstrap: true });
  await members.startAll();
  const { node, backups } = members.running.a;
  await members.settle(node.propose(pay(5), { id: "first" }));
  await members.settle(node.backup("backup"));
  const file = backups.open("backup", "read");
  const intact = new Uint8Array(file.size());
  file.readAt(0, intact);
  const check = async (bytes) => {
    const readAt = (at, into) => (into.set(bytes.subarray(at, at + into.length)), into.length);
    const backup = new BackupReader({ size: () => bytes.length, readAt }, "the-file");
    await checkBackup(backup, () => new Bank(), yieldNow);
  };
  await check(intact);
  for (let at = 0; at < intact.length; at += 1) {
    for (const bytes of [intact.with(at, intact[at] ^ 0x10), intact.subarray(0, at)]) {
      await failure(check(bytes), at < 8 ? "invalid_argument" : "corrupt", "the-file");
    }
  }
  await failure(check(Uint8Array.of(...intact, 0)), "corrupt");
  const backup = new BackupReader(file, "backup");
  const { meta } = backup.header;
  const newer = { ...meta, membership: withLevel(meta.membership, HIGHEST_LEVEL + 1) };
  const parts = encodeBackup({ ...backup.header, meta: newer }, backup.parts());
  await failure(check(concatBytes([...parts])), "unsupported_version", "a newer trilog");
  intact.set(preamble(Magic.libraryBackup, 99));
  await failure(check(intact), "unsupported_version", "a newer trilog");
});

Deno.test("a restored member keeps its state and its ids, and grows into a cluster", async () => {
  await using old = new Cluster("abc");
  const [a, b] = await old.startAll();
  const first = await a.propose(pay(5), { id: "first" });
  const file = `${old.root}/backups/monday`;
  await b.backup(file);
  await a.propose(pay(100));
  await using cluster = new Cluster("xy");
  const target = { name: "x", address: cluster.peers.x, directory: `${cluster.root}/x` };
  await restoreBackup(file, { ...target, machine: () => new Bank() });
  const [x, y] = await cluster.startAll();
  assertEquals(await x.addMember("y", cluster.peers.y), "voter");
  assertEquals(await y.propose(pay(5), { id: "first" }), first);
  await y.propose(pay(1));
  assertEquals([await (await cluster.restart("x")).read(balance), await a.read(balance)], [6, 105]);
});

Deno.test("a refused backup or restore says why, and changes no file", async () => {
  await using cluster = new Cluster("a");
  const { root } = cluster;
  const node = await cluster.start("a", undefined, { bootstrap: true });
  await node.propose(pay(5));
  await node.backup(`${root}/intact`);
  await failure(node.backup(`${root}/a/identity`), "invalid_argument", "in the node's directory");
  await failure(node.backup(root), "invalid_argument", "it is a directory");
  await failure(node.backup(), "invalid_argument", "must be a path");
  await failure(node.snapshot({ timeout: 1 }), "invalid_argument", "timeoutMs");
  await node.stop();
  await failure(node.snapshot(), "shutting_down");
  const intact = Deno.readFileSync(`${root}/intact`);
  Deno.writeFileSync(`${root}/damaged`, intact.with(-9, intact.at(-9) ^ 1));
  const files = () =>
    [...walkSync(root)].map(({ path, isFile }) => [path, isFile && Deno.readFileSync(path)]);
  const before = files();
  const target = {
    name: "x",
    address: newAddress(),
    directory: `${root}/new/x`,
    machine: () => new Bank(),
  };
  const otherMachine = bankWith({ restore: ([first]) => first.rows.length });
  for (
    const [file, options, code, text] of [
      ["damaged", {}, "corrupt", "fails its checksum"],
      ["a/identity", {}, "invalid_argument", "not a backup of trilog/raft"],
      ["missing/file", {}, "invalid_argument", "no such file"],
      ["intact", { machine: otherMachine }, "machine_failed", "restore has failed"],
      ["intact", { machine: undefined }, "invalid_argument", "option machine"],
      ["intact", { directory: `${root}/a` }, "invalid_argument", "not empty"],
      ["intact", { address: "nowhere" }, "invalid_argument", "nowhere"],
      ["intact", { peers: {} }, "invalid_argument", "option peers"],
    ]
  ) await failure(restoreBackup(`${root}/${file}`, { ...target, ...options }), code, text);
  await assertRejects(() => restoreBackup(`${root}/intact`), TrilogError, "must be an object");
  assertEquals([files(), existsSync(target.directory)], [before, false]);
});

Deno.test("a backup removes what its member's crash has left, and no file of a running backup", async () => {
  const members = new VirtualMembers(1, "abc", () => new Numbers());
  await members.startAll();
  await members.settle(members.running.a.node.propose("x".repeat(3_000)));
  const folder = members.newDisk();
  const backUp = (name, file, disk = folder) =>
    writeBackup(members.running[name].member, disk, file);
  /** Starts a backup that stalls in its last sync, and returns a function that completes it. */
  const stall = async (name, file) => {
    const [stalled, resumed] = [Promise.withResolvers(), Promise.withResolvers()];
    const sync = () => (stalled.resolve(), resumed.promise);
    const open = (path, mode) => Object.assign(folder.open(path, mode), { sync });
    const disk = new Proxy(folder, {
      get: (_, key) => key === "open" ? open : folder[key].bind(folder),
    });
    const written = backUp(name, file, disk);
    await members.settle(stalled.promise);
    return () => (resumed.resolve(), members.settle(written));
  };
  await stall("a", "monday");
  members.kill("a");
  await members.start("a");
  assertEquals(folder.list("").map(isTemporaryBackup), [true]);
  const running = [await stall("a", "tuesday"), await stall("b", "tuesday")];
  await members.settle(backUp("a", "tuesday"));
  for (const complete of running) await complete();
  assertEquals(folder.list(""), ["tuesday"]);
});

Deno.test("a backup follows links, replaces only regular files, and removes abandoned ones", {
  ignore: mkfifo === null,
}, async () => {
  await using cluster = new Cluster("a");
  const at = (path) => `${cluster.root}/${path}`;
  for (const folder of ["data", "store"]) Deno.mkdirSync(at(folder));
  const links = {
    a: "data",
    inside: "data/new",
    latest: "store/old",
    dangling: "store/new/file",
    loop: "loop",
  };
  for (const [name, target] of Object.entries(links)) Deno.symlinkSync(target, at(name));
  const [abandoned, recent] = ["a", "b"].map((digit) =>
    `trilog-backup.${digit.repeat(16)}.${digit.repeat(16)}.tmp`
  );
  for (const name of ["old", "trilog-backup.mine.tmp", abandoned, recent]) {
    Deno.writeTextFileSync(at(`store/${name}`), "stale");
    if (name !== recent) Deno.utimeSync(at(`store/${name}`), 1, 1);
  }
  assert(new Deno.Command(mkfifo, { args: [at("pipe")] }).outputSync().success);
  const node = await cluster.start("a", undefined, { bootstrap: true });
  await node.propose(pay(5));

  for (const name of ["latest", "dangling"]) {
    await node.backup(at(name));
    assertEquals(Deno.readLinkSync(at(name)), links[name]);
    const target = { name: "x", address: newAddress(), directory: at(`from-${name}`) };
    await restoreBackup(at(links[name]), { ...target, machine: () => new Bank() });
  }
  const namesIn = (folder) => [...Deno.readDirSync(at(folder))].map(({ name }) => name).sort();
  assertEquals(namesIn("store"), ["new", "old", recent, "trilog-backup.mine.tmp"]);

  const before = [namesIn(""), namesIn("data")];
  for (
    const [path, text] of [
      ["data/new", "in the node's directory"],
      ["a/new/file", "in the node's directory"],
      ["inside", "in the node's directory"],
      ["missing/", "it is a directory"],
      ["missing/.", "it is a directory"],
      ["pipe", "it is a pipe"],
      ["loop", "form a loop"],
    ]
  ) await failure(node.backup(at(path)), "invalid_argument", text);
  const target = {
    name: "x",
    address: newAddress(),
    directory: at("x"),
    machine: () => new Bank(),
  };
  await failure(restoreBackup(at("pipe"), target), "invalid_argument", "not a regular file");
  assertEquals([namesIn(""), namesIn("data")], before);
});
