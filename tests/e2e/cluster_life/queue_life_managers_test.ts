/** These tests replace managers while the cluster is running. */

import { assertEquals, assertStringIncludes } from "@std/assert";
import { assertComplete, Feed } from "../feed.ts";
import { assertFails, eventually, processes, sleep } from "../../../tools/harness/harness.ts";
import { QueueCluster, withTopic } from "../../../tools/harness/queue_cluster.ts";

withTopic.test("every manager is replaced, including a dead one and the leader, and brokers and clients follow", async (cluster) => {
  const feed = new Feed(cluster, "t");
  await feed.progress(100);
  const former = [...cluster.managers];
  await former[0].process.kill();
  for (const [at, old] of former.entries()) {
    // The manager to be replaced may be the leader, and --peers still does not have to list it.
    const added = cluster.addManager(`m${at + 4}`, old);
    const known = cluster.managers.filter((manager) => manager !== added);
    cluster.useManagers(known.filter(({ process }) => !process.exited));
    const words = [old.id, `${added.id}=${added.address}`];
    const [, present] = known;
    const taken = [old.id, `${present.id}=${present.address}`];
    const refused = await cluster.run(["cluster", "replace-manager", ...taken]);
    assertFails(refused, 1, `${present.id} is a member already`);
    const printed = await cluster.runOk(["cluster", "replace-manager", ...words]);
    assertStringIncludes(printed, `${added.id} votes`);
    // Repeating the command changes nothing.
    await cluster.runOk(["cluster", "replace-manager", ...words]);
    if (at > 0) assertEquals(await old.process.status(), 1, "it learns of it, and ends");
    cluster.managers.splice(cluster.managers.indexOf(old), 1);
  }
  cluster.useManagers(cluster.managers);
  const { managers } = await cluster.status();
  assertEquals(managers.map(({ id }) => id), ["m4", "m5", "m6"]);
  await feed.progress(100);
  await feed.finish();
  await assertComplete(cluster, feed.sentCount);
  // The brokers were started with none of the current managers. They must stay alive and accept new
  // partitions.
  await sleep(1_000);
  await cluster.ready();
  await cluster.createTopic("u", 3);
  await cluster.allOk();
  const leading = await cluster.leadingManager();
  await leading.process.kill();
  await cluster.createTopic("v");
  await cluster.allOk();
  const left = cluster.managers.filter((manager) => manager !== leading);
  cluster.useManagers(left);
  const alone = await cluster.run(["cluster", "remove-manager", left[0].id]);
  assertFails(alone, 1, "of the 2 remaining voters only 1 respond");
  // Retry, because the removal is refused if a remaining manager takes longer than an election
  // timeout to respond.
  const removal = ["cluster", "remove-manager", leading.id];
  const removed = await eventually("the removal", () => cluster.runOk(removal));
  assertStringIncludes(removed, `${leading.id} is removed`);
  assertEquals((await cluster.status()).managers.length, 2);
});

processes.test("a single manager is replaced, and invalid replacements are refused", async (harness) => {
  const cluster = await QueueCluster.started(harness, { managers: 1, brokers: 1 });
  const replace = (...words: string[]) => cluster.run(["cluster", "replace-manager", ...words]);
  assertFails(await replace("m9", "m8=127.0.0.1:1"), 1, "the members are m1");
  assertFails(await replace("m1", "m1=127.0.0.1:1"), 1, "needs a different name");
  assertFails(await replace("m1", "m2"), 2, "expected one NEW=HOST:PORT");
  const [old] = cluster.managers;
  const waiting = cluster.start("cluster", "replace-manager", "m1", "m2=127.0.0.1:1");
  await waiting.line("stderr", /m2 is invited: start it at 127.0.0.1:1/);
  await waiting.interrupt();
  const added = cluster.addManager("m3");
  await cluster.runOk(["cluster", "replace-manager", "m1", `m3=${added.address}`]);
  assertEquals(await old.process.status(), 1);
  cluster.managers.shift();
  cluster.useManagers([added]);
  await cluster.until("the broker to be heard by the new one", ({ brokers }) => {
    return brokers[0].lastHeartbeatMs !== null;
  });
});
