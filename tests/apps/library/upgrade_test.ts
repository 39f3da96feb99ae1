/** These tests raise a library's cluster from the feature level of release 0.9.0. */

import { assert, assertEquals, assertStringIncludes } from "@std/assert";
import { HIGHEST_LEVEL } from "../../../lib/base/levels.ts";
import { EIGHTH_LEVEL } from "../../../lib/base/stored_levels.ts";
import { failure } from "./cluster.ts";
import { VirtualMembers } from "./virtual_members.ts";
import { addressOf } from "./virtual_options.ts";

/** Below level 9, a snapshot drops an undefined owner, which changes the order of the keys. */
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

/** Returns a cluster in which only c is still limited to level 8. */
async function mixedCluster(seed) {
  const members = new VirtualMembers(seed, "abc", () => new Tasks());
  for (const name of "abc") await members.start(name, { maxLevel: EIGHTH_LEVEL });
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
    assertEquals([warnings().length, levelsOf(node)], [1, [EIGHTH_LEVEL, EIGHTH_LEVEL]]);
    assertStringIncludes(warnings()[0], "c supports only feature level 8");
    await deploy(members, "c");
    const levels = await members.settle(node.upgrade().then(() => levelsOf(node)));
    assertEquals([warnings().length, levels], [1, [HIGHEST_LEVEL, HIGHEST_LEVEL]]);
  });
}

for (const moment of ["before", "after"]) {
  Deno.test(`the upgrade notes heal a member that diverges ${moment} upgrade for good`, async () => {
    const members = await mixedCluster(2);
    const [a, b] = [members.running.a.node, members.running.b.node];
    const propose = (id, owner) => members.settle(a.propose({ id, owner }));
    const snapshots = () => members.settle(Promise.all([a.snapshot(), b.snapshot()]));
    for (const id of [1, 2, 3]) await propose(id);
    await snapshots();
    await deploy(members, "c");
    if (moment === "after") await members.settle(a.upgrade());
    await propose(1, "ann");
    await members.run(10_000);
    assertEquals(members.running.c.failure?.code, "diverged");
    members.kill("c");
    await failure(members.settle(a.upgrade()), "unavailable", "c does not answer");

    await members.settle(a.removeMember("c"));
    await members.settle(a.upgrade());
    assertEquals(a.status().featureLevel, HIGHEST_LEVEL);
    await snapshots();
    await propose("any", "ann");
    await snapshots();
    members.wipe("c");
    await members.start("c");
    assertEquals(await members.settle(a.addMember("c", addressOf("c"))), "voter");

    await propose(2, "ann");
    await deploy(members, "c");
    await propose(3, "ann");
    await members.run(10_000);
    for (const { node } of members.all) {
      assert(node.status().isRunning);
      const keys = await members.settle(node.read(({ tasks }) => Object.keys(tasks.get(3))));
      assertEquals(keys, ["id", "owner", "title"]);
    }
  });
}
