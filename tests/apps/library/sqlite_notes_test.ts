/** This test runs the manual's example of a machine on SQLite. */

import { assertEquals } from "@std/assert";
import { restoreBackup } from "../../../lib/apps/library/mod.ts";
import { temporaryDirectory } from "../../support/surroundings.ts";
import { Cluster } from "./cluster.ts";
import { Notes } from "./sqlite_notes.js";

Deno.test("a machine on SQLite is restored without the commands after its backup", async () => {
  const folder = temporaryDirectory();
  const machine = () => new Notes(`${folder}/databases`);
  await using original = new Cluster("a");
  const node = await original.start("a", machine, { bootstrap: true });
  await node.propose({ text: "in the backup" });
  await node.backup(`${folder}/backup`);
  await node.propose({ text: "too late" });

  await using restored = new Cluster("a");
  const target = { name: "a", address: restored.peers.a, directory: `${restored.root}/a`, machine };
  await restoreBackup(`${folder}/backup`, target);
  const successor = await restored.start("a", machine, { bootstrap: false });
  assertEquals(await successor.read((notes) => notes.count()), 1);
});
