/** These tests raise a library's cluster from the feature level of the previous release. */

import { assertEquals, assertStringIncludes } from "@std/assert";
import { HIGHEST_LEVEL, SERVED_LEVEL } from "../../../lib/base/levels.ts";
import { VirtualMembers } from "./virtual_members.ts";

class Tasks {
  tasks = new Map();
  apply({ id, owner }) {
    const task = this.tasks.get(id) ?? { id, owner, title: "" };
    this.tasks.set(id, Object.assign(task, { owner }));
    return task;
  }
  snapshot() {
    return this.tasks;
  }
  restore(items) {
    this.tasks = new Map(items);
  }
}

async function deploy(members, names) {
  for (const name of names) {
    await members.settle(members.running[name].node.read(() => {}));
    await members.stop(name);
    await members.start(name);
    await members.run(3_000);
  }
}

/** Returns a cluster in which only c is still limited to the served level. */
async function mixedCluster(seed) {
  const members = new VirtualMembers(seed, "abc", () => new Tasks());
  for (const name of "abc") await members.start(name, { maxLevel: SERVED_LEVEL });
  await members.settle(members.running.a.node.propose({ id: "first", owner: "ann" }));
  await deploy(members, "ab");
  return members;
}

const levelsOf = (node) => [
  node.status().featureLevel,
  Number(/^trilog_feature_level (\d+)$/m.exec(node.metrics())[1]),
];

for (const leader of "abc") {
  Deno.test(`under the leader ${leader}, upgrade names an older member and shows the level`, async () => {
    const members = await mixedCluster(1);
    const { node } = members.running.a;
    const warnings = () => members.lines.filter((line) => line.includes("upgrade() could not"));
    await members.settle(node.transferLeadership(leader));
    assertEquals(await members.settle(node.upgrade()), 1);
    assertEquals([warnings().length, levelsOf(node)], [1, [SERVED_LEVEL, SERVED_LEVEL]]);
    assertStringIncludes(warnings()[0], `c supports only feature level ${SERVED_LEVEL}`);
    await deploy(members, "c");
    const levels = await members.settle(node.upgrade().then(() => levelsOf(node)));
    assertEquals([warnings().length, levels], [1, [HIGHEST_LEVEL, HIGHEST_LEVEL]]);
  });
}
