/**
 * These tests run `trilog inspect` and `trilog verify` on data directories written by the storage
 * layer.
 */

import { assertEquals, assertStringIncludes } from "@std/assert";
import { join } from "@std/path";
import { describeEntry } from "../../lib/server/stored_commands.ts";
import { utf8 } from "../../lib/base/encoding/bytes.ts";
import { pack } from "../../lib/base/encoding/msgpack.ts";
import { encodeCommand as partitionCommand } from "../../lib/partition/commands.ts";
import type { CommandTable } from "../../lib/terminal/program.ts";
import {
  manifestForLostReplica,
  writeReplicaManifest,
} from "../../lib/broker/replicas/replica_manifest.ts";
import { DenoDisk } from "../../lib/consensus/storage/disks/deno_disk.ts";
import { openDataDirectory } from "../../lib/consensus/storage/directory/identity.ts";
import {
  commands as entries,
  directory,
  membershipOf,
  openLog,
  storeSnapshot,
} from "../consensus/storage/fixtures.ts";
import { sentBy } from "../partition/support.ts";
import { kvApp } from "../../lib/apps/kv/application.ts";
import { encodeMembership } from "../../lib/consensus/raft/membership.ts";
import { EntryKind } from "../../lib/consensus/raft/types.ts";
import { openSessionCommand, sessionCommand } from "../../lib/consensus/node/sessions.ts";
import { temporaryDirectory } from "../support/surroundings.ts";
import { runCommandLine } from "../terminal/fake_terminal.ts";

const commands: CommandTable = {
  inspect: () => import("../../cmd/inspect.ts"),
  recover: () => import("../../cmd/recover.ts"),
  verify: () => import("../../cmd/verify.ts"),
};

const run = (...words: string[]) => runCommandLine(commands, ...words);

/**
 * Flips bits in the byte at `at`, counted from the end if it is negative. Returns the new content.
 */
function damage(file: string, at: number, bits = 1): Uint8Array {
  const bytes = Deno.readFileSync(file);
  bytes[at < 0 ? bytes.length + at : at] ^= bits;
  Deno.writeFileSync(file, bytes);
  return bytes;
}

/** Creates a node's data directory with one group of 9 entries and a snapshot at entry 5. */
function dataDirectory(): string {
  const root = temporaryDirectory();
  const disk = new DenoDisk(root);
  openDataDirectory(disk, { name: "a1", newReplicaId: () => "0123456789abcdef" }).close();
  const log = openLog(disk);
  log.append({ term: 2, vote: "r1", commit: 4 }, entries(1, 9, 2));
  log.syncNow();
  storeSnapshot(log, 5, 2);
  log.close();
  return root;
}

function segmentFile(root: string): string {
  const [name] = [...Deno.readDirSync(join(root, directory))].map((item) => item.name)
    .filter((name) => name.endsWith(".segment"));
  return join(root, directory, name);
}

Deno.test("inspect shows node, group, hard state, members, segments and snapshots", async () => {
  const root = dataDirectory();
  const { status, stdout, stderr } = await run("inspect", root);
  assertEquals([status, stderr], [0, ""]);
  for (
    const part of [
      "a1    0123456789abcdef",
      "group p/1/0 in groups/00000001",
      "term 2, vote a1 (r1), commit 4",
      "entries 1 to 9, the last of term 2",
      "members a1 (r1), a2 (r2), a3 (r3)",
      "snapshot 0000000000000005-0000000000000002.snapshot: up to entry 5 of term 2, 100B",
    ]
  ) {
    assertStringIncludes(stdout, part);
  }
  assertEquals(stdout.includes("FAULT"), false);
});

Deno.test("inspect lists records, and --group limits it to one group", async () => {
  const root = dataDirectory();
  const { stdout } = await run("inspect", root, "--records", "--group", "p/1/0");
  assertStringIncludes(stdout, "hard state: term 2, vote r1, commit 4");
  assertStringIncludes(stdout, "entry 9, term 2, 1970-01-01T00:00:01.009Z, command, 24 bytes");
  const other = await run("inspect", root, "--group", "atm");
  assertEquals(other.stdout.includes("group"), false);
});

Deno.test("records are described in terms of their state machine's commands", () => {
  const inSession = (session: number, sequence: number, ...commands: Uint8Array[]) =>
    sessionCommand({ session, sequence, lowestUnacknowledged: sequence, commands });
  const [key, value] = [utf8("k"), utf8("v")];
  const set = kvApp.encodeCommand({ op: "set", requestId: "r", key, value, ttlMs: null });
  const sequenced = inSession(
    3,
    7,
    set,
    kvApp.encodeCommand({ op: "delete", requestId: "s", key }),
  );
  const metadata = inSession(1, 1, pack(["", "topics.delete", ["t"]]));
  const cases: [string, Uint8Array, string][] = [
    ["kv", sequenced, 'set "k" to 1 byte; delete "k" (session 3, request 7)'],
    ["kv", openSessionCommand(), "open a session"],
    ["metadata", metadata, 'topics.delete, name "t" (session 1, request 1)'],
    ["p/1/0@1", sentBy(7, 40, 3), "3 messages, producer 7 epoch 0 from sequence 40"],
    ["p/1/0@1", partitionCommand({ kind: "trim", index: 9 }), "trim, index 9"],
    ["p/1/0@1", utf8("x"), "not a command of this version"],
  ];
  for (const [group, data, words] of cases) {
    assertEquals(describeEntry(group, EntryKind.command, data), words);
  }
  assertEquals(
    describeEntry("p/1/0@1", EntryKind.command, sentBy(7, 40, 37), 1_200),
    "37 messages at offset 1200",
  );
  assertEquals(describeEntry("kv", EntryKind.noop, new Uint8Array(0)), "");
  const members = encodeMembership(membershipOf("r1", "r2"));
  assertEquals(describeEntry("kv", EntryKind.membership, members), "voters a1, a2");
});

Deno.test("a no-op has no date", async () => {
  const root = dataDirectory();
  const log = openLog(new DenoDisk(root));
  const data = new Uint8Array(0);
  log.append(null, [{ index: 10, term: 3, kind: EntryKind.noop, timeMs: 0, data }]);
  log.close();
  const { stdout } = await run("inspect", root, "--records");
  assertStringIncludes(stdout, "entry 10, term 3, noop, 0 bytes\n");
});

Deno.test("inspect --json prints one object per line, including every record on request", async () => {
  const root = dataDirectory();
  const { stdout } = await run("inspect", root, "--json", "--records");
  const lines = stdout.trimEnd().split("\n").map((line) => JSON.parse(line));
  assertEquals(lines.slice(0, 2).map(({ kind }) => kind), ["directory", "group"]);
  assertEquals(lines[0].identity.name, "a1");
  assertEquals(lines[1].log.hardState, { term: 2, vote: "r1", commit: 4 });
  const recorded = lines.filter(({ record }) => record === "entry").map(({ index }) => index);
  assertEquals(recorded, [1, 2, 3, 4, 5, 6, 7, 8, 9]);
});

Deno.test("verify reports no faults for an intact directory and exits with 0", async () => {
  const root = dataDirectory();
  const { status, stdout, stderr } = await run("verify", root);
  assertEquals([status, stdout, stderr], [0, "", `${root}: sound\n`]);
  assertEquals(await run("verify", root, "--json"), { status: 0, stdout: "", stderr: "" });
});

Deno.test("verify names file and offset of every fault and exits with 1", async () => {
  const root = dataDirectory();
  const file = segmentFile(root);
  const bytes = damage(file, -200, 0xff);
  const { status, stdout, stderr } = await run("verify", root);
  assertEquals([status, stderr], [1, `${root}: 1 fault\n`]);
  const faults = (await run("verify", root, "--json")).stdout.trimEnd().split("\n");
  const fault = JSON.parse(faults[0]);
  assertEquals(file.replaceAll("\\", "/").endsWith(fault.file), true);
  assertEquals(fault.offset > 0 && fault.offset <= bytes.length - 200, true);
  assertStringIncludes(stdout, `${fault.file} at offset ${fault.offset}`);
  assertStringIncludes((await run("inspect", root)).stdout, "FAULT");
  // Verifying must not modify the file.
  assertEquals(await Deno.readFile(file), bytes);
});

Deno.test("verify detects a replica's metadata file that is damaged or belongs to another group", async () => {
  const root = dataDirectory();
  const notes = { ...manifestForLostReplica("p/1/0@0", "r1"), topic: "t", state: "open" } as const;
  writeReplicaManifest(new DenoDisk(root), directory, notes);
  const foreign = await run("verify", root);
  assertEquals(foreign.status, 1);
  assertStringIncludes(
    foreign.stdout,
    "it belongs to group p/1/0@0, but the log next to it belongs to p/1/0",
  );
  damage(join(root, directory, "hosting"), -3);
  const damaged = await run("verify", root);
  assertEquals([damaged.status, damaged.stderr], [1, `${root}: 1 fault\n`]);
  assertStringIncludes(damaged.stdout, `${directory}/hosting`);
  assertStringIncludes((await run("inspect", root)).stdout, "FAULT");
});

Deno.test("verify reports damage to rebuildable files as harmless, and exits with 0", async () => {
  const root = dataDirectory();
  damage(join(root, directory, "synced"), 30);
  const { status, stdout, stderr } = await run("verify", root);
  assertEquals([status, stderr], [0, `${root}: sound\n`]);
  assertStringIncludes(stdout, `harmless: Cannot trust ${directory}/synced`);
  assertEquals(JSON.parse((await run("verify", root, "--json")).stdout).harmless, true);
});

Deno.test("verify checks a broker's copy of the users, which the managers replace", async () => {
  const root = dataDirectory();
  await Deno.writeFile(join(root, "users"), utf8("no users, but long enough to be some"));
  const { status, stdout } = await run("verify", root);
  assertEquals(status, 0);
  assertStringIncludes(stdout, "harmless: Cannot trust users at offset 0");
});

Deno.test("verify checks each subdirectory of a server's directory", async () => {
  const server = temporaryDirectory();
  for (const part of ["manager", "broker", "broker-2"]) {
    Deno.renameSync(dataDirectory(), join(server, part));
  }
  assertEquals(await run("verify", server), {
    status: 0,
    stdout: "",
    stderr: `${server}: sound\n`,
  });
  for (const part of ["manager", "broker-2"]) damage(segmentFile(join(server, part)), -200, 0xff);
  const { status, stdout } = await run("verify", server, "--json");
  const parts = stdout.trimEnd().split("\n").map((line) => JSON.parse(line).file.split("/")[0]);
  assertEquals([status, parts], [1, ["manager", "broker-2"]]);
});

Deno.test("verify fails on a file without receipts, before it connects", async () => {
  const file = join(temporaryDirectory(), "receipts");
  for (const content of ["", "\n", '{"topic":"t']) {
    Deno.writeTextFileSync(file, content);
    const { status, stderr } = await run("verify", "--receipts", file);
    assertEquals(status, 1);
    assertStringIncludes(stderr, "it has no receipt");
  }
});

Deno.test(
  "recover refuses root in another user's directory",
  { ignore: Deno.uid() !== 0 },
  async () => {
    const server = temporaryDirectory();
    const manager = join(server, "manager");
    Deno.renameSync(dataDirectory(), manager);
    Deno.chownSync(manager, 999, null);
    const names = () => [...Deno.readDirSync(manager)].map(({ name }) => name).sort();
    const before = names();
    for (const path of [server, manager]) {
      assertStringIncludes((await run("recover", path, "--accept-loss")).stderr, "sudo -u '#999'");
    }
    assertEquals(names(), before);
  },
);

Deno.test("a path that is not a data directory is refused, and none is created", async () => {
  const root = temporaryDirectory();
  const missing = join(root, "missing");
  for (const name of ["inspect", "verify"]) {
    assertEquals((await run(name, missing)).status, 1);
    assertStringIncludes((await run(name, missing)).stderr, "there is no such directory");
    assertStringIncludes((await run(name, root)).stderr, "it is not the data directory of a node");
  }
  assertEquals([...Deno.readDirSync(root)], []);
});
