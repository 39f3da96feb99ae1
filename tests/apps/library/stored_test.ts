/** These tests run this build on the files that earlier builds of the library have written. */

import { assertEquals } from "@std/assert";
import { inspect } from "node:util";
import { restoreBackup } from "../../../lib/apps/library/mod.ts";
import { Cluster, failure } from "./cluster.ts";
import {
  Diary,
  STORED,
  STORED_BACKUPS,
  STORED_LINES,
  STORED_VALUES,
  storedCluster,
} from "./stored_nodes.ts";

for (const { name: file } of Deno.readDirSync(STORED)) {
  Deno.test(`${file}: nodes keep their state, their version and their ids`, async () => {
    await using cluster = storedCluster(file);
    const restored = [];
    class Watched extends Diary {
      restore(lines) {
        super.restore(lines);
        restored.push([this.lines.length, inspect(this.values)]);
      }
    }
    const [a, b, c] = await cluster.startAll(() => () => new Watched());
    const expected = [2, inspect(file === "level_8" ? [] : [STORED_VALUES])];
    assertEquals(restored, [expected, expected, expected]);
    assertEquals((await a.propose({ text: "é😀" }, { id: "in the snapshot" })).sequence, 1);
    assertEquals((await b.propose("après", { id: "in the log" })).sequence, 6);
    await failure(c.propose("throw", { id: "thrown" }), "apply_failed");
    await c.propose(true);
    for (const node of [a, b, c]) {
      assertEquals(await node.read(({ lines }) => lines), [...STORED_LINES, "8 v2 true"]);
    }
  });

  Deno.test(`${file}: the replay mark refuses a machine with other results`, async () => {
    await using cluster = storedCluster(file);
    for (const name of "bc") await cluster.start(name, () => new Diary());
    class Changed extends Diary {
      apply(command, context) {
        return super.apply(command, context.sequence === 6 ? { ...context, timeMs: 0 } : context);
      }
    }
    const started = cluster.start("a", () => new Changed());
    await failure(started.then(({ closed }) => closed), "replay_differs");
  });
}

for (const { name: file } of Deno.readDirSync(STORED_BACKUPS)) {
  Deno.test(`${file}: a backup is restored with its state, its version and its ids`, async () => {
    await using cluster = new Cluster("z");
    const target = { name: "z", address: cluster.peers.z, directory: `${cluster.root}/z` };
    await restoreBackup(`${STORED_BACKUPS}/${file}`, { ...target, machine: () => new Diary() });
    const node = await cluster.start("z", () => new Diary());
    assertEquals((await node.propose("après", { id: "in the log" })).sequence, 6);
    await node.propose(true);
    assertEquals(
      await node.read(({ lines, values }) => [lines, inspect(values)]),
      [[...STORED_LINES, "8 v2 true"], inspect([STORED_VALUES])],
    );
  });
}
