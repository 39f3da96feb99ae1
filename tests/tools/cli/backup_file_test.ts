import { assertEquals, assertThrows } from "@std/assert";
import { dirname } from "@std/path";
import { crc32 } from "node:zlib";
import { checkWhole } from "../../../lib/tools/operations/restore_summary.ts";
import {
  BackupWriter,
  levelOfBackup,
  type Part,
  readBackup,
} from "../../../lib/tools/operations/backup_file.ts";
import { pack } from "../../../lib/base/msgpack.ts";
import { USUAL_SETTINGS } from "../../../lib/queue/groups/work_rules.ts";
import { TrilogError } from "../../../lib/base/errors.ts";
import { replaced, temporaryFile } from "../../surroundings.ts";
import { throwsWith } from "../../refusals.ts";

/** The files of the directory that `path` is in. */
const beside = (path: string) => [...Deno.readDirSync(dirname(path))].map(({ name }) => name);
const end: Part = { kind: "end", topics: 0, messages: 0 };

const topic = {
  kind: "topic",
  topic: "t",
  partitions: 1,
  retentionBytes: 0,
  retentionMs: 0,
  options: null,
} as const;

function write(path: string, overwrite: boolean, ...parts: Part[]): void {
  const writer = new BackupWriter(path, overwrite);
  for (const part of parts) writer.add(part);
  writer.finish();
}

Deno.test("a backup that was ended leaves no file behind", () => {
  const path = temporaryFile("a.backup");
  const writer = new BackupWriter(path, false);
  writer.add(end);
  writer.abandon();
  assertEquals(beside(path), []);
  write(path, false, end);
  assertEquals(beside(path), ["a.backup"]);
});

Deno.test("a backup says which level a cluster needs, and older builds read what is not new", () => {
  const path = temporaryFile("a.backup");
  const group = { kind: "work_group", group: "g", settings: USUAL_SETTINGS };
  const options = [{ name: "segment.bytes", value: "1" }];
  for (const [level, part] of [[1, topic], [2, { ...topic, options }], [2, group]]) {
    write(path, true, part as Part, end);
    assertEquals(levelOfBackup(path), level);
    assertEquals([...readBackup(path)], [part, end]);
    const [length] = new Uint32Array(Deno.readFileSync(path).slice(12, 16).buffer);
    if (level === 1) assertEquals(length, pack(["topic", "t", 1, 0, 0]).length);
  }
});

Deno.test("a backup replaces a file only with --overwrite", () => {
  const path = temporaryFile("a.backup");
  write(path, false, end);
  throwsWith("file_exists", () => write(path, false, topic, end));
  assertEquals([...readBackup(path)], [end]);
  write(path, true, topic, end);
  assertEquals([...readBackup(path)].length, 2);
  assertEquals(beside(path), ["a.backup"]);
});

Deno.test("a file that appears while the backup is made is not replaced", () => {
  const path = temporaryFile("a.backup");
  const writer = new BackupWriter(path, false);
  writer.add(end);
  Deno.writeTextFileSync(path, "mine");
  throwsWith("file_exists", () => writer.finish());
  writer.abandon();
  assertEquals(beside(path), ["a.backup"]);
  assertEquals(Deno.readTextFileSync(path), "mine");
});

Deno.test("a backup that takes longer than the time to the next one is not replaced by its half", () => {
  const path = temporaryFile("a.backup");
  const first = new BackupWriter(path, true);
  throwsWith("file_exists", () => new BackupWriter(path, true));
  first.add(end);
  first.finish();
  assertEquals([...readBackup(path)], [end]);
  write(path, true, topic, end);
  assertEquals(beside(path), ["a.backup"]);
});

Deno.test("without locks a backup does not give its name to half of the next one", () => {
  const tryLockSync = () => {
    throw new Error("Operation not supported (os error 95)");
  };
  using _ = replaced(Deno.FsFile.prototype, { tryLockSync });
  const path = temporaryFile("a.backup");
  const first = new BackupWriter(path, true);
  const second = new BackupWriter(path, true);
  throwsWith("file_exists", () => first.finish());
  first.abandon();
  second.add(end);
  second.finish();
  assertEquals([...readBackup(path)], [end]);
  assertEquals(beside(path), ["a.backup"]);
});

Deno.test("a backup that cannot get its name leaves no file behind", () => {
  const path = temporaryFile("a.backup");
  const writer = new BackupWriter(path, true);
  Deno.mkdirSync(path);
  assertThrows(() => writer.finish(), TrilogError);
  writer.abandon();
  assertEquals(beside(path), ["a.backup"]);
});

Deno.test("a backup goes to no file that another user has put under its temporary name", () => {
  const [path, foreign] = ["a.backup", "foreign"].map(temporaryFile);
  Deno.writeTextFileSync(foreign, "", { mode: 0o666 });
  for (const put of [Deno.linkSync, Deno.symlinkSync]) {
    put(foreign, `${path}.tmp`);
    write(path, true, end);
    assertEquals(Deno.lstatSync(path).mode! & 0o7777, 0o600);
    assertEquals(Deno.readTextFileSync(foreign), "");
  }
});

Deno.test("attack 12: a restore reads nothing into topics that the file itself does not make", () => {
  const path = temporaryFile("crafted.backup");
  const refusal = (...parts: Part[]) => {
    write(path, true, ...parts);
    return assertThrows(() => checkWhole(path), TrilogError).message.replace(path, "FILE");
  };
  const place = { topic: "orders", partition: 0 };
  assertEquals(
    refusal({ kind: "partition", ...place, startOffset: 0, endOffset: 9_000_000 }, end),
    "Cannot read backup FILE: it has no topic for orders/0",
  );
  assertEquals(
    refusal(topic, {
      kind: "position",
      group: "g",
      topic: "t",
      partition: 1,
      offset: 5,
      metadata: null,
    }),
    "Cannot read backup FILE: it has no topic for t/1",
  );
  assertEquals(refusal(topic, topic), "Cannot read backup FILE: t is in it twice");
  const named = [["constructor", 5], [5], "text", ["__proto__"]];
  for (const payload of named.map((part) => pack(part))) {
    const header = new Uint8Array(20);
    header.set(new TextEncoder().encode("trilogBK"));
    const view = new DataView(header.buffer);
    view.setUint32(8, 1, true);
    view.setUint32(12, payload.length, true);
    view.setUint32(16, crc32(payload), true);
    Deno.writeFileSync(path, new Uint8Array([...header, ...payload]));
    throwsWith("corrupt", () => checkWhole(path));
  }
});
