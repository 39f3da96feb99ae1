/** These tests write backups under Windows's rules, and to a file system without syncs. */

import { assertEquals, assertThrows } from "@std/assert";
import { dirname } from "@std/path";
import { FileSystem } from "../../../lib/base/platform/deno_file_system.ts";
import { BackupWriter, readBackup } from "../../../lib/cli/backup/backup_file.ts";
import { throwsWith } from "../../support/refusals.ts";
import { stubMethods, temporaryFile } from "../../support/surroundings.ts";
import { WindowsFiles } from "../../support/windows_files.ts";
import { ONE_SERVER, World } from "../../support/backup_world.ts";

const END = { kind: "end", topics: 0, messages: 0 } as const;
const namesBeside = (path: string) => [...Deno.readDirSync(dirname(path))].map(({ name }) => name);

Deno.test("Windows: a cluster is backed up to a file", async () => {
  const world = await World.start(1, ONE_SERVER);
  await world.createTopic("logs");
  using _ = new WindowsFiles();
  const path = await world.backUp();
  assertEquals([...readBackup(path)].at(-1), { ...END, topics: 1 });
});

Deno.test("Windows: a backup is checked while its lock keeps a second backup away", () => {
  using windows = new WindowsFiles();
  const path = temporaryFile("a.backup");
  const writer = new BackupWriter(path, false, windows);
  writer.add(END);
  assertEquals([...readBackup(writer.completeTemporaryFile())], [END]);
  assertThrows(() => [...readBackup(`${path}.tmp`)], Error, "locked");
  throwsWith("file_exists", () => new BackupWriter(path, false, windows));
  writer.finish();
  assertEquals([...readBackup(path)], [END]);
});

Deno.test("Windows: a backup waits for a scanner, and keeps the old file if the scanner stays", () => {
  using windows = new WindowsFiles();
  const path = temporaryFile("a.backup");
  Deno.writeTextFileSync(path, "old");
  windows.scan(path, 45_000);
  const refused = new BackupWriter(path, true, windows);
  throwsWith("invalid_argument", () => refused.finish(), "being used by another process");
  refused.abandon();
  assertEquals([namesBeside(path), Deno.readTextFileSync(path)], [["a.backup"], "old"]);
  const writer = new BackupWriter(path, true, windows);
  writer.add(END);
  writer.finish();
  assertEquals([...readBackup(path)], [END]);
});

Deno.test("a backup to a file system that cannot sync is refused with a remedy", () => {
  using _ = stubMethods(Deno.FsFile.prototype, {
    syncSync: () => {
      throw new Error("Operation not supported (os error 45)");
    },
  });
  const path = temporaryFile("a.backup");
  const writer = new BackupWriter(path, false, new FileSystem("darwin"));
  throwsWith("invalid_argument", () => writer.finish(), "Write the backup to a local disk");
  writer.abandon();
  assertEquals(namesBeside(path), []);
});
