/**
 * These tests check the unclean recovery of partitions that have permanently lost their majority.
 */

import { assert, assertEquals, assertStringIncludes } from "@std/assert";
import { join } from "@std/path";
import { assertFails, eventually, processes } from "../../../tools/harness/harness.ts";
import {
  asText,
  numberedLines,
  QueueCluster,
  type Server,
} from "../../../tools/harness/queue_cluster.ts";

/** Short timeouts that still tolerate a busy machine stalling a broker for a few seconds. */
const QUICK = ["--heartbeat-interval", "200ms", "--time-to-dead", "6s"];
const SHAPE = { managers: 1, managerFlags: QUICK };

async function produce(cluster: QueueCluster, first: number, count: number): Promise<void> {
  await cluster.runOk(["produce", "t"], asText(numberedLines(first, count)));
}

/**
 * Waits until these brokers are declared dead and all others send heartbeats. A broker that is
 * still starting may also be reported as dead.
 */
async function waitUntilDead(cluster: QueueCluster, ...dead: Server[]): Promise<void> {
  await cluster.until("brokers to be declared dead", ({ brokers }) => {
    return brokers.every(({ id, alive, lastHeartbeatMs }) =>
      dead.some((one) => one.id === id) ? !alive : alive && lastHeartbeatMs !== null
    );
  });
}

/**
 * Waits until the managers report this end offset for the first partition. Returns the partition's
 * leader, because a follower may lack the last messages.
 */
async function waitForEndOffset(cluster: QueueCluster, endOffset: number): Promise<Server> {
  return await cluster.until(`a known end of ${endOffset}`, ({ partitions: [known] }) => {
    return known.endOffset === endOffset && cluster.brokers.find(({ id }) => id === known.leader);
  });
}

function hasSetAside(cluster: QueueCluster, { id }: Server): boolean {
  return [...Deno.readDirSync(join(cluster.data, id))].some(({ name }) => /^set-aside/.test(name));
}

processes.test("a partition resumes from its surviving replica above all known offsets, and old replicas are set aside", async (harness) => {
  const cluster = await QueueCluster.withTopic(harness, 1, SHAPE);
  await cluster.createTopic("u", 2);
  // The coordinator partitions are recovered too, so they must be complete before brokers are lost.
  await cluster.waitForCoordinatorPartitions();
  await cluster.allOk();
  await produce(cluster, 0, 500);
  const survivor = await waitForEndOffset(cluster, 500);
  const lost = cluster.brokers.filter((broker) => broker !== survivor);
  await cluster.allOk();
  const needless = await cluster.run(["cluster", "recover", "t/0", "--accept-loss"]);
  assertFails(needless, 1, "a majority of");
  // The survivor has only the first half. The second half is lost with the other brokers.
  await survivor.process.kill();
  await produce(cluster, 500, 500);
  await waitForEndOffset(cluster, 1_000);
  for (const broker of lost) await broker.process.kill();
  cluster.restart(survivor);
  await waitUntilDead(cluster, ...lost);

  assertEquals((await cluster.run(["cluster", "recover", "t/0"])).code, 2);
  const printed = await cluster.runOk(["cluster", "recover", "t/0", "--dry-run"]);
  assertStringIncludes(printed, `only ${survivor.id} is alive`);
  assertStringIncludes(printed, "the highest known offset is 999");
  assertStringIncludes(printed, "would be lost");
  const shown = await cluster.runOk(["cluster", "recover", "t/0", "--dry-run", "--json"]);
  const { survivor: chosen, highestOffset, nextOffset, recovered, survivors } = JSON.parse(shown);
  assertEquals([chosen, highestOffset, recovered], [survivor.id, 999, false]);
  assertEquals(survivors[0].endOffset, 500);

  await cluster.runOk(["cluster", "recover", "t/0", "--accept-loss"]);
  // Without a partition name, the command finds the other lost partitions.
  const others = await cluster.runOk(["cluster", "recover", "--accept-loss"]);
  for (const name of ["u/0", "u/1"]) assertStringIncludes(others, `${name} continues`);
  assertFails(
    await cluster.run(["cluster", "recover", "--accept-loss"]),
    1,
    "every partition has a live majority",
  );
  // The consumer reaches the end, although the last offsets have no messages.
  assertEquals(await cluster.runOk(["consume", "t"]), asText(numberedLines(0, 500)));
  const offsets = await cluster.runOk(["produce", "t", "--json"], asText(numberedLines(1_000, 3)));
  const [first] = offsets.trim().split("\n").map((line) => JSON.parse(line).offset);
  assertEquals(first, nextOffset);
  await waitForEndOffset(cluster, nextOffset + 3);
  assertStringIncludes((await cluster.run(["cluster", "status"])).stdout, " 503 ");
  const expected = asText([...numberedLines(0, 500), ...numberedLines(1_000, 3)]);
  assertEquals(await cluster.runOk(["consume", "t"]), expected);

  cluster.restart(...lost);
  await cluster.ready();
  await cluster.allOk();
  for (const broker of lost) assert(hasSetAside(cluster, broker), `${broker.id} keeps its data`);
  assert(hasSetAside(cluster, survivor));
  // The other replicas have caught up by now, and continue without the survivor.
  await survivor.process.kill();
  assertEquals(await cluster.runOk(["consume", "t"]), expected);
  await produce(cluster, 2_000, 1);
});

processes.test("a consumer that had read the lost messages gets every message produced after the recovery", async (harness) => {
  const cluster = await QueueCluster.withTopic(harness, 1, SHAPE);
  await cluster.allOk();
  await produce(cluster, 0, 10);
  const leader = await cluster.leader("t");
  const survivor = cluster.brokers.find((broker) => broker !== leader)!;
  const lost = cluster.brokers.filter((broker) => broker !== survivor);
  const consumer = cluster.start("consume", "t", "--follow");
  const producer = cluster.start("produce", "t", "--json");
  const acknowledge = async (first: number, count: number) => {
    await producer.write(asText(numberedLines(first, count)));
    await eventually("the consumer to get them", () => {
      return consumer.lines("stdout").length === first + count;
    });
  };
  await acknowledge(10, 1);
  // Neither the survivor nor the managers see the next hundred messages.
  const away = [survivor, ...cluster.managers];
  for (const { process } of away) await process.kill();
  await acknowledge(11, 100);
  for (const broker of lost) await broker.process.kill();
  await producer.kill();
  cluster.restart(...away);
  await waitUntilDead(cluster, ...lost);
  await cluster.runOk(["cluster", "recover", "t/0", "--accept-loss"]);
  await produce(cluster, 111, 150);
  await eventually("the consumer to get the new ones", () => {
    return consumer.lines("stdout").length >= 261;
  });
  assertEquals(consumer.lines("stdout"), numberedLines(0, 261));
});

processes.test("a recovered partition gets replicas on other brokers, and survives a crash right afterwards", async (harness) => {
  const cluster = await QueueCluster.withTopic(harness, 1, { ...SHAPE, brokers: 5 });
  await cluster.allOk();
  await produce(cluster, 0, 1_000);
  const survivor = await waitForEndOffset(cluster, 1_000);
  const { partitions: [{ voters }] } = await cluster.status();
  const lost = cluster.brokers.filter(({ id }) => voters.includes(id) && id !== survivor.id);
  for (const broker of lost) await broker.process.kill();
  await waitUntilDead(cluster, ...lost);
  await cluster.runOk(["cluster", "recover", "t/0", "--accept-loss"]);
  await survivor.process.kill();
  cluster.restart(survivor);
  await cluster.allOk();
  assertEquals(await cluster.runOk(["consume", "t"]), asText(numberedLines(0, 1_000)));
  cluster.restart(...lost);
  await cluster.ready();
  for (const broker of lost) {
    await cluster.waitForReplicaCount(broker, 0);
    assert(hasSetAside(cluster, broker));
  }
  await produce(cluster, 1_000, 1);
  assertEquals(await cluster.runOk(["consume", "t"]), asText(numberedLines(0, 1_001)));
});
