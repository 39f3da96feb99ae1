/**
 * These tests check brokers that join, leave, fail permanently and return, while no other process
 * restarts.
 */

import { assert, assertEquals } from "@std/assert";
import { assertAllThere, Feed } from "../feed.ts";
import {
  assertFails,
  eventually,
  type Harness,
  jsonLines,
  processes,
} from "../../../tools/harness/harness.ts";
import { QueueCluster } from "../../../tools/harness/queue_cluster.ts";

async function started(
  harness: Harness,
  brokers: number,
  partitions: number,
  flags: readonly string[] = [],
  timeToDead = "10s",
): Promise<QueueCluster> {
  const managerFlags = ["--heartbeat-interval", "200ms", "--time-to-dead", timeToDead, ...flags];
  const cluster = await QueueCluster.withTopic(harness, partitions, {
    managers: 1,
    brokers,
    managerFlags,
  });
  await cluster.allOk();
  return cluster;
}

/** Returns, for each broker, the number of the topic's replicas that it hosts and that it leads. */
async function loads(cluster: QueueCluster): Promise<Record<string, [number, number]>> {
  const { brokers, partitions } = await cluster.status();
  return Object.fromEntries(brokers.map(({ id }) => {
    const hosted = partitions.filter(({ replicas }) => replicas.includes(id));
    const led = partitions.filter(({ leader }) => leader === id);
    return [id, [hosted.length, led.length]];
  }));
}

/** Waits until the brokers' replica counts, and their leader counts, differ by at most one. */
async function waitUntilBalanced(cluster: QueueCluster): Promise<void> {
  await eventually("even loads", async () => {
    const all = Object.values(await loads(cluster));
    for (const counts of [0, 1].map((at) => all.map((load) => load[at]))) {
      assert(Math.max(...counts) - Math.min(...counts) <= 1, JSON.stringify(all));
    }
    return true;
  });
}

processes.test("a fourth and a fifth broker that join under load automatically get their share of replicas", async (harness) => {
  const cluster = await started(harness, 3, 10);
  const feed = new Feed(cluster, "t");
  await feed.progress(100);
  cluster.addBroker("b4");
  cluster.addBroker("b5");
  await cluster.ready();
  await waitUntilBalanced(cluster);
  await cluster.allOk();
  await feed.progress(100);
  await feed.finish();
  assertEquals((await loads(cluster)).b5[0], 6);
  await assertAllThere(cluster, feed.sentCount);
});

processes.test("with --rebalance off only the command rebalances, and it also moves manually placed replicas", async (harness) => {
  const cluster = await started(harness, 3, 4, ["--rebalance", "off"]);
  await cluster.runOk(["cluster", "move", "t/0", "--to", "b3,b2,b1"]);
  await eventually("the first broker to lead", async () => (await cluster.leader("t")).id === "b3");
  cluster.addBroker("b4");
  await cluster.ready();
  assertEquals((await loads(cluster)).b4, [0, 0]);
  const printed = await cluster.runOk(["cluster", "rebalance", "--json"]);
  const hosted = jsonLines(printed).map(({ broker, hosted }) => [broker, hosted]);
  assertEquals(hosted, [["b1", 3], ["b2", 3], ["b3", 3], ["b4", 3]]);
  await waitUntilBalanced(cluster);
  // The cluster is balanced, so a second run of the command returns at once.
  await cluster.runOk(["cluster", "rebalance"]);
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
  assertEquals(await cluster.runOk(["cluster", "drain", leaving.id]), "b1 is empty\n");
  await cluster.waitForReplicaCount(leaving, 0);
  assertEquals((await loads(cluster)).b1, [0, 0]);
  await feed.progress(100);
  assertEquals(await cluster.runOk(["cluster", "remove", leaving.id]), "b1 is removed\n");
  await leaving.process.assertExitsWith(1, "removed from the cluster");
  assertEquals(Object.keys(await loads(cluster)), ["b2", "b3", "b4"]);
  assertFails(await cluster.run(["cluster", "drain", second.id]), 1, "not_enough_brokers");
  await feed.finish();
  await cluster.allOk();
  await assertAllThere(cluster, feed.sentCount);
});

processes.test("a drain ends when another command cancels it, and a move names the dead broker that it waits for", async (harness) => {
  // The drain must begin while the suspended broker is still considered alive.
  const cluster = await started(harness, 3, 2, ["--rebalance", "off"], "25s");
  cluster.addBroker("b4");
  await cluster.ready();
  const [, , , joined] = cluster.brokers;
  joined.process.signal("SIGSTOP");
  const drain = cluster.start("cluster", "drain", "b1");
  // The broker has two replicas of the topic, plus replicas of the coordinator partitions once
  // those exist.
  await drain.line("stderr", /b1 leads \d+ partitions? and holds [1-9]\d* replicas/);
  assertEquals(await cluster.runOk(["cluster", "drain", "b1", "--cancel"]), "b1 is in use\n");
  await drain.assertExitsWith(1, "another command has cancelled the drain (superseded)");
  const words = ["cluster", "move", "t/0", "--to", "b2,b1,b4"];
  const move = cluster.start(...words);
  await move.line("stderr", /waiting for b4 \(dead\)/);
  assertEquals(await move.interrupt(), 130);
  joined.process.signal("SIGCONT");
  assertEquals(await cluster.runOk(words), "t/0 is on b2, b1, b4\n");
});

processes.test("a broker that stays dead is replaced, is notified when it returns, and can be removed", async (harness) => {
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
  await cluster.waitForReplicaCount(victim, 0);
  await feed.finish();
  await assertAllThere(cluster, feed.sentCount);
  await victim.process.kill();
  // Retry, because the broker may have received replicas of the coordinator partitions in the
  // meantime.
  await eventually("its removal", () => cluster.runOk(["cluster", "remove", victim.id]));
  cluster.restart(victim);
  await victim.process.assertExitsWith(1, "removed from the cluster");
  // With an empty disk, it is a new broker that only has the same name.
  Deno.removeSync(`${cluster.data}/${victim.id}`, { recursive: true });
  cluster.restart(victim);
  await cluster.ready();
  assertEquals((await loads(cluster)).b1, [0, 0]);
});
