/** Brokers that join, leave, die for good and return, without a restart of any other process. */

import { assert, assertEquals } from "@std/assert";
import { assertAllThere, Feed } from "./feed.ts";
import { assertFails, eventually, type Harness, jsonLines, processes } from "./harness.ts";
import { QueueCluster } from "./queue_cluster.ts";

async function started(
  harness: Harness,
  brokers: number,
  partitions: number,
  flags: readonly string[] = [],
  timeToDead = "10s",
): Promise<QueueCluster> {
  const managerFlags = ["--heartbeat-interval", "200ms", "--time-to-dead", timeToDead, ...flags];
  const cluster = await QueueCluster.withTopic(harness, partitions, { brokers, managerFlags });
  await cluster.allOk();
  return cluster;
}

/** What each broker holds and leads of the topic, by name. */
async function loads(cluster: QueueCluster): Promise<Record<string, [number, number]>> {
  const { brokers, partitions } = await cluster.status();
  return Object.fromEntries(brokers.map(({ id }) => {
    const hosted = partitions.filter(({ replicas }) => replicas.includes(id));
    const led = partitions.filter(({ leader }) => leader === id);
    return [id, [hosted.length, led.length]];
  }));
}

/** Waits until the brokers' numbers of replicas, and of leaders, differ by at most one. */
async function evenedOut(cluster: QueueCluster): Promise<void> {
  await eventually("even loads", async () => {
    const all = Object.values(await loads(cluster));
    for (const counts of [0, 1].map((at) => all.map((load) => load[at]))) {
      assert(Math.max(...counts) - Math.min(...counts) <= 1, JSON.stringify(all));
    }
    return true;
  });
}

processes.test("a fourth and fifth broker that join under load get their share by themselves", async (harness) => {
  const cluster = await started(harness, 3, 10);
  const feed = new Feed(cluster, "t");
  await feed.progress(100);
  cluster.addBroker("b4");
  cluster.addBroker("b5");
  await cluster.ready();
  await evenedOut(cluster);
  await cluster.allOk();
  await feed.progress(100);
  await feed.finish();
  assertEquals((await loads(cluster)).b5[0], 6);
  await assertAllThere(cluster, feed.given);
});

processes.test("with --rebalance off only the command evens out, and it moves what was placed by hand", async (harness) => {
  const cluster = await started(harness, 3, 4, ["--rebalance", "off"]);
  await cluster.done(["cluster", "move", "t/0", "--to", "b3,b2,b1"]);
  cluster.addBroker("b4");
  await cluster.ready();
  assertEquals((await loads(cluster)).b4, [0, 0]);
  const printed = await cluster.done(["cluster", "rebalance", "--json"]);
  const hosted = jsonLines(printed).map(({ broker, hosted }) => [broker, hosted]);
  assertEquals(hosted, [["b1", 3], ["b2", 3], ["b3", 3], ["b4", 3]]);
  await evenedOut(cluster);
  // Nothing is left to do, so that the same command again ends at once.
  await cluster.done(["cluster", "rebalance"]);
});

processes.test("what was placed by hand stays there, however uneven", async (harness) => {
  const cluster = await started(harness, 3, 3);
  for (const at of [0, 1, 2]) {
    await cluster.done(["cluster", "move", `t/${at}`, "--to", "b1,b2,b3"]);
  }
  cluster.addBroker("b4");
  await cluster.ready();
  await cluster.createTopic("u", 1);
  await cluster.allOk();
  await eventually("b1 to lead what it was given", async () => (await loads(cluster)).b1[1] === 3);
  assertEquals((await loads(cluster)).b4[0], 1, "only the new topic's replica");
});

processes.test("a broker is drained under load, interrupted and repeated, and then removed", async (harness) => {
  const cluster = await started(harness, 4, 6);
  const [leaving, second] = cluster.brokers;
  const feed = new Feed(cluster, "t");
  await feed.progress(100);
  assertFails(await cluster.run(["cluster", "remove", "b2"]), 1, "drain it first");
  const interrupted = cluster.start("cluster", "drain", leaving.id);
  await interrupted.line("stderr", /b1 leads \d+ partitions? and holds \d+ replica/);
  await interrupted.interrupt();
  assertEquals(await cluster.done(["cluster", "drain", leaving.id]), "b1 is empty\n");
  await cluster.hosts(leaving, 0);
  assertEquals((await loads(cluster)).b1, [0, 0]);
  await feed.progress(100);
  assertEquals(await cluster.done(["cluster", "remove", leaving.id]), "b1 is removed\n");
  await leaving.process.fails(1, "removed from the cluster");
  assertEquals(Object.keys(await loads(cluster)), ["b2", "b3", "b4"]);
  assertFails(await cluster.run(["cluster", "drain", second.id]), 1, "not_enough_brokers");
  await feed.finish();
  await cluster.allOk();
  await assertAllThere(cluster, feed.given);
});

processes.test("a drain ends when another command cancels it, a move says for which dead broker it waits", async (harness) => {
  // The drain must begin while the stopped broker still counts as alive.
  const cluster = await started(harness, 3, 2, ["--rebalance", "off"], "25s");
  cluster.addBroker("b4");
  await cluster.ready();
  const [, , , joined] = cluster.brokers;
  joined.process.signal("SIGSTOP");
  const drain = cluster.start("cluster", "drain", "b1");
  // The two of the topic, and those of the homes of groups once these are there.
  await drain.line("stderr", /b1 leads \d+ partitions? and holds [1-9]\d* replicas/);
  assertEquals(await cluster.done(["cluster", "drain", "b1", "--cancel"]), "b1 is in use\n");
  await drain.fails(1, "another command has cancelled it (superseded)");
  const words = ["cluster", "move", "t/0", "--to", "b2,b1,b4"];
  const move = cluster.start(...words);
  await move.line("stderr", /it waits for b4: dead/);
  assertEquals(await move.interrupt(), 130);
  joined.process.signal("SIGCONT");
  assertEquals(await cluster.done(words), "t/0 is on b2, b1, b4\n");
});

processes.test("a broker that stays dead is replaced, learns that when it returns, and may be removed", async (harness) => {
  const flags = ["--replace-after", "1s", "--rebalance", "off"];
  const cluster = await started(harness, 4, 4, flags, "3s");
  const feed = new Feed(cluster, "t");
  await feed.progress(100);
  const [victim] = cluster.brokers;
  await victim.process.kill();
  await cluster.until("its replicas to be elsewhere", ({ brokers, partitions }) => {
    const replaced = brokers.find(({ id }) => id === victim.id)?.held === 0;
    return replaced && partitions.every(({ state }) => state === "ok");
  });
  await feed.progress(100);
  cluster.restart(victim);
  await cluster.hosts(victim, 0);
  await feed.finish();
  await assertAllThere(cluster, feed.given);
  await victim.process.kill();
  // It may have got replicas of the homes of groups meanwhile.
  await eventually("its removal", () => cluster.done(["cluster", "remove", victim.id]));
  cluster.restart(victim);
  await victim.process.fails(1, "removed from the cluster");
  // With an empty disk it is a new broker that happens to have the name.
  Deno.removeSync(`${cluster.data}/${victim.id}`, { recursive: true });
  cluster.restart(victim);
  await cluster.ready();
  assertEquals((await loads(cluster)).b1, [0, 0]);
});

processes.test("leaders are spread, and return to a broker that was away", async (harness) => {
  const cluster = await started(harness, 3, 6);
  const spread = { b1: [6, 2], b2: [6, 2], b3: [6, 2] };
  const isSpread = async () => JSON.stringify(await loads(cluster)) === JSON.stringify(spread);
  await eventually("leaders to be spread", isSpread);
  for (const broker of [cluster.brokers[0], cluster.brokers[1]]) {
    await broker.process.kill();
    await eventually("others to lead", async () => (await loads(cluster))[broker.id][1] === 0);
    cluster.restart(broker);
    await eventually("its leaderships to be back", isSpread);
  }
});
