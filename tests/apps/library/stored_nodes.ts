/**
 * This module records the files of three nodes as a crash leaves them, with a snapshot, later entries
 * and a replay mark. Every later build must open them, so never change a file in `stored`, or the
 * results of the machine below. After a change of the format, add one:
 *
 *     deno run -A tests/apps/library/stored_nodes.ts level_N
 */

import { assertRejects } from "@std/assert";
import { join } from "@std/path";
import { Buffer } from "node:buffer";
import { sleep } from "../../../tools/harness/waiting.ts";
import { packFolder, unpackInto } from "../../releases/stored.ts";
import { Cluster } from "./cluster.ts";

export const STORED = join(import.meta.dirname!, "stored");
/** From level 9, this folder has a backup of each stored cluster, under the same name. */
export const STORED_BACKUPS = join(import.meta.dirname!, "stored_backups");

/** Its results depend on the whole context, so that the replay mark covers that too. */
export class Diary {
  lines = [];
  values = [];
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
    const items = [...lines];
    this.values = items.filter((item) => typeof item !== "string");
    this.lines = items.filter((item) => typeof item === "string");
  }
  checksum() {
    return this.lines.length;
  }
}

/** From level 9, the stored snapshots begin with this item, which has every kind of patch. */
export const STORED_VALUES = {
  missing: undefined,
  numbers: [NaN, Infinity, -Infinity, -0, -(2n ** 70n)],
  sparse: Object.assign([], { 1: "second" }),
  bytes: Uint8Array.of(0, 255),
  buffer: Buffer.from("é"),
  bare: Object.assign(Object.create(null), { id: 1 }),
};

class DiaryWithValues extends Diary {
  snapshot() {
    return [STORED_VALUES, ...this.lines];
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
  unpackInto(cluster.root, join(STORED, file));
  return cluster;
}

if (import.meta.main) {
  await using cluster = new Cluster("abc", 65_536);
  // Nodes fall back on their stored addresses, which must therefore belong to no other test.
  cluster.peers = { a: "127.0.0.1:7191", b: "127.0.0.1:7192", c: "127.0.0.1:7193" };
  const { nodes } = cluster;
  await cluster.startAll(() => () => new DiaryWithValues(1));
  await nodes.a.propose({ text: "é😀" }, { id: "in the snapshot" });
  await assertRejects(() => nodes.b.propose("throw", { id: "thrown" }));
  await nodes.c.propose(undefined);
  for (const name of "abc") {
    await nodes[name].read(() => {});
    await cluster.restart(name, () => new DiaryWithValues());
  }
  await nodes.c.propose([1.5, null]);
  await assertRejects(() => nodes.b.propose("throw"));
  await nodes.a.upgrade();
  await Promise.all([nodes.a.propose("après", { id: "in the log" }), nodes.a.propose(undefined)]);
  // Nothing announces that the replay marks are written. The test fails if they are missing.
  await sleep(1_000);
  Deno.writeFileSync(join(STORED, Deno.args[0]), packFolder(cluster.root), { createNew: true });
  await nodes.a.backup(join(STORED_BACKUPS, Deno.args[0]));
}
