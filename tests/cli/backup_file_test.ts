/** These tests check how backup files are written, renamed and validated. */

import { assertEquals, assertThrows } from "@std/assert";
import { dirname } from "@std/path";
import { SERVED_LEVEL } from "../../lib/base/levels.ts";
import { crc32 } from "node:zlib";
import { readSummary } from "../../lib/cli/backup/restore_summary.ts";
import {
  BackupWriter,
  levelOfBackup,
  type Part,
  readBackup,
} from "../../lib/cli/backup/backup_file.ts";
import { pack } from "../../lib/base/encoding/msgpack.ts";
import { DEFAULT_WORK_SETTINGS } from "../../lib/coordinator/jobs/work_rules.ts";
import { TrilogError } from "../../lib/base/errors.ts";
import { stubMethods, temporaryFile } from "../support/surroundings.ts";
import { throwsWith } from "../support/refusals.ts";
import { assertPrivate } from "../support/private_files.ts";
import { skipOnWindows } from "../../tools/harness/skipping.ts";
import { fileSystem } from "../../lib/base/platform/deno_file_system.ts";

/** Returns the names of the files in the directory that contains `path`. */
const siblingFiles = (path: string) => [...Deno.readDirSync(dirname(path))].map(({ name }) => name);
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

Deno.test("an abandoned backup leaves no file behind", () => {
  const path = temporaryFile("a.backup");
  const writer = new BackupWriter(path, false);
  writer.add(end);
  writer.abandon();
  assertEquals(siblingFiles(path), []);
  write(path, false, end);
  assertEquals(siblingFiles(path), ["a.backup"]);
});

Deno.test("a backup needs only the served level while no part has a newer field", () => {
  const path = temporaryFile("a.backup");
  const group = { kind: "work_group", group: "g", settings: DEFAULT_WORK_SETTINGS };
  const options = [{ name: "segment.bytes", value: "1" }];
  for (const part of [topic, { ...topic, options }, group]) {
    write(path, true, part as Part, end);
    assertEquals(levelOfBackup(path), SERVED_LEVEL);
    assertEquals([...readBackup(path)], [part, end]);
    const [length] = new Uint32Array(Deno.readFileSync(path).slice(12, 16).buffer);
    if (part === topic) assertEquals(length, pack(["topic", "t", 1, 0, 0]).length);
  }
});

Deno.test("a backup replaces a file only with --overwrite", () => {
  const path = temporaryFile("a.backup");
  write(path, false, end);
  throwsWith("file_exists", () => write(path, false, topic, end));
  assertEquals([...readBackup(path)], [end]);
  write(path, true, topic, end);
  assertEquals([...readBackup(path)].length, 2);
  assertEquals(siblingFiles(path), ["a.backup"]);
});

Deno.test("a file that appears while the backup is made is not replaced", () => {
  const path = temporaryFile("a.backup");
  const writer = new BackupWriter(path, false);
  writer.add(end);
  Deno.writeTextFileSync(path, "mine");
  throwsWith("file_exists", () => writer.finish());
  writer.abandon();
  assertEquals(siblingFiles(path), ["a.backup"]);
  assertEquals(Deno.readTextFileSync(path), "mine");
});

Deno.test("a backup that is still running when the next one starts is not replaced by an incomplete file", () => {
  const path = temporaryFile("a.backup");
  const first = new BackupWriter(path, true);
  throwsWith("file_exists", () => new BackupWriter(path, true));
  first.add(end);
  first.finish();
  assertEquals([...readBackup(path)], [end]);
  write(path, true, topic, end);
  assertEquals(siblingFiles(path), ["a.backup"]);
});

Deno.test(
  "without file locks, a backup does not rename the incomplete file of a concurrent backup",
  { ignore: skipOnWindows("a file system without locks") },
  () => {
    const tryLockSync = () => {
      throw new Error("Operation not supported (os error 95)");
    };
    using _ = stubMethods(Deno.FsFile.prototype, { tryLockSync });
    const path = temporaryFile("a.backup");
    const first = new BackupWriter(path, true);
    const second = new BackupWriter(path, true);
    throwsWith("file_exists", () => first.finish());
    first.abandon();
    second.add(end);
    second.finish();
    assertEquals([...readBackup(path)], [end]);
    assertEquals(siblingFiles(path), ["a.backup"]);
  },
);

Deno.test("a backup that cannot be renamed leaves no file behind", () => {
  const path = temporaryFile("a.backup");
  const writer = new BackupWriter(path, true);
  Deno.mkdirSync(path);
  // On Windows, the rename would be repeated for half a minute.
  using _ = stubMethods(fileSystem, { rename: (from, to) => Deno.renameSync(from, to) });
  assertThrows(() => writer.finish(), TrilogError);
  writer.abandon();
  assertEquals(siblingFiles(path), ["a.backup"]);
});

Deno.test("a backup is not written to a file that another user has placed at its temporary path", () => {
  const [path, foreign] = ["a.backup", "foreign"].map(temporaryFile);
  Deno.writeTextFileSync(foreign, "", { mode: 0o666 });
  // On Windows, a symbolic link needs a privilege.
  for (const put of [Deno.linkSync, ...Deno.build.os === "windows" ? [] : [Deno.symlinkSync]]) {
    put(foreign, `${path}.tmp`);
    write(path, true, end);
    assertPrivate(path);
    assertEquals(Deno.readTextFileSync(foreign), "");
  }
});

Deno.test("attack 12: a restore writes nothing to topics that the file does not define", () => {
  const path = temporaryFile("crafted.backup");
  const refusal = (...parts: Part[]) => {
    write(path, true, ...parts);
    return assertThrows(() => readSummary(path), TrilogError).message.replace(path, "FILE");
  };
  const partitionRef = { topic: "orders", partition: 0 };
  assertEquals(
    refusal({ kind: "partition", ...partitionRef, startOffset: 0, endOffset: 9_000_000 }, end),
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
  assertEquals(refusal(topic, topic), "Cannot read backup FILE: it contains topic t twice");
  const named = [["constructor", 5], [5], "text", ["__proto__"]];
  for (const payload of named.map((part) => pack(part))) {
    const header = new Uint8Array(20);
    header.set(new TextEncoder().encode("trilogBK"));
    const view = new DataView(header.buffer);
    view.setUint32(8, 1, true);
    view.setUint32(12, payload.length, true);
    view.setUint32(16, crc32(payload), true);
    Deno.writeFileSync(path, new Uint8Array([...header, ...payload]));
    throwsWith("corrupt", () => readSummary(path));
  }
});
