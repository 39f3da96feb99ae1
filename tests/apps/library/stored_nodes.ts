/**
 * This module records the files of three nodes as a crash leaves them, with a snapshot, later entries
 * and a replay mark. Every later build must open them, so never change a file in `stored`, or the
 * machine below. After a change of the format, add one:
 *
 *     deno run -A tests/apps/library/stored_nodes.ts level_N
 */

import { assertRejects } from "@std/assert";
import { join } from "@std/path";
import { sleep } from "../../../tools/harness/waiting.ts";
import { packFolder, unpackInto } from "../../releases/stored.ts";
import { Cluster } from "./cluster.ts";

export const STORED = join(import.meta.dirname!, "stored");

/** Its results depend on the whole context, so that the replay mark covers that too. */
export class Diary {
  lines = [];
  constructor(readonly version = 2) {}
  apply(command, { sequence, version, timeMs }) {
    if (command === "throw") throw new Error("thrown on request");
    this.lines.push(`${sequence} v${version} ${JSON.stringify(command)}`);
    return command === undefined ? undefined : { command, sequence, timeMs };
  }
  snapshot() {
    return this.lines;
  }
  restore(lines) {
    this.lines = [...lines];
  }
  checksum() {
    return this.lines.length;
  }
}

export const STORED_LINES = [
  '1 v1 {"text":"é😀"}',
  "3 v1 undefined",
  "4 v1 [1.5,null]",
  '6 v2 "après"',
  "7 v2 undefined",
];

/** Returns a cluster that has the stored files and new addresses, and has not been started. */
export function storedCluster(file = "level_8"): Cluster {
  const cluster = new Cluster("abc");
  unpackInto(cluster.root, Deno.readFileSync(join(STORED, file)));
  return cluster;
}

if (import.meta.main) {
  await using cluster = new Cluster("abc", 65_536);
  // Nodes fall back on their stored addresses, which must therefore belong to no other test.
  cluster.peers = { a: "127.0.0.1:7191", b: "127.0.0.1:7192", c: "127.0.0.1:7193" };
  const { nodes } = cluster;
  await cluster.startAll(() => () => new Diary(1));
  await nodes.a.propose({ text: "é😀" }, { id: "in the snapshot" });
  await assertRejects(() => nodes.b.propose("throw", { id: "thrown" }));
  await nodes.c.propose(undefined);
  for (const name of "abc") {
    await nodes[name].read(() => {});
    await cluster.restart(name, () => new Diary());
  }
  await nodes.c.propose([1.5, null]);
  await assertRejects(() => nodes.b.propose("throw"));
  await nodes.a.upgrade();
  await Promise.all([nodes.a.propose("après", { id: "in the log" }), nodes.a.propose(undefined)]);
  // Nothing announces that the replay marks are written. The test fails if they are missing.
  await sleep(1_000);
  Deno.writeFileSync(join(STORED, Deno.args[0]), packFolder(cluster.root), { createNew: true });
}
