/** Partitions that lost their majority for good, and go on with what is left. */

import { assert, assertEquals, assertStringIncludes } from "@std/assert";
import { join } from "@std/path";
import { assertFails, eventually, processes } from "./harness.ts";
import { asText, numberedLines, QueueCluster, type Server } from "./queue_cluster.ts";

/** A broker that a busy machine stops for some seconds is not to count as lost. */
const QUICK = ["--heartbeat-interval", "200ms", "--time-to-dead", "6s"];

async function produce(cluster: QueueCluster, first: number, count: number): Promise<void> {
  await cluster.done(["produce", "t"], asText(numberedLines(first, count)));
}

/** Waits until these are dead and all others are heard: one that starts may count as dead, too. */
async function declaredDead(cluster: QueueCluster, ...dead: Server[]): Promise<void> {
  await cluster.until("brokers to be declared dead", ({ brokers }) => {
    return brokers.every(({ id, alive, lastHeartbeatMs }) =>
      dead.some((one) => one.id === id) ? !alive : alive && lastHeartbeatMs !== null
    );
  });
}

/**
 * Waits until the managers know this end of the first partition. Gives its leader, which has all of
 * it: a follower may lack the last messages.
 */
async function knownEnd(cluster: QueueCluster, endOffset: number): Promise<Server> {
  return await cluster.until(`a known end of ${endOffset}`, ({ partitions: [known] }) => {
    return known.endOffset === endOffset && cluster.brokers.find(({ id }) => id === known.leader);
  });
}

function hasSetAside(cluster: QueueCluster, { id }: Server): boolean {
  return [...Deno.readDirSync(join(cluster.data, id))].some(({ name }) => /^set-aside/.test(name));
}

processes.test("a partition goes on from its survivor, above all offsets known; old replicas are kept aside", async (harness) => {
  const cluster = await QueueCluster.withTopic(harness, 1, { managerFlags: QUICK });
  await cluster.createTopic("u", 2);
  // They are recovered too, and must not be half made when brokers are lost.
  await cluster.homesMade();
  await cluster.allOk();
  await produce(cluster, 0, 500);
  const survivor = await knownEnd(cluster, 500);
  const lost = cluster.brokers.filter((broker) => broker !== survivor);
  await cluster.allOk();
  const needless = await cluster.run(["cluster", "recover", "t/0", "--accept-loss"]);
  assertFails(needless, 1, "a majority of");
  // The survivor has the first half only; what came later is lost with the others.
  await survivor.process.kill();
  await produce(cluster, 500, 500);
  await knownEnd(cluster, 1_000);
  for (const broker of lost) await broker.process.kill();
  cluster.restart(survivor);
  await declaredDead(cluster, ...lost);

  assertEquals((await cluster.run(["cluster", "recover", "t/0"])).code, 2);
  const printed = await cluster.done(["cluster", "recover", "t/0", "--dry-run"]);
  assertStringIncludes(printed, `only ${survivor.id} is alive`);
  assertStringIncludes(printed, "the highest known offset is 999");
  assertStringIncludes(printed, "would be lost");
  const shown = await cluster.done(["cluster", "recover", "t/0", "--dry-run", "--json"]);
  const { survivor: chosen, highestOffset, nextOffset, recovered, survivors } = JSON.parse(shown);
  assertEquals([chosen, highestOffset, recovered], [survivor.id, 999, false]);
  assertEquals(survivors[0].endOffset, 500);

  await cluster.done(["cluster", "recover", "t/0", "--accept-loss"]);
  // The other partitions are found without being named.
  const others = await cluster.done(["cluster", "recover", "--accept-loss"]);
  for (const name of ["u/0", "u/1"]) assertStringIncludes(others, `${name} goes on`);
  assertFails(await cluster.run(["cluster", "recover", "--accept-loss"]), 1, "each has a majority");
  // It comes to the end, although the last offsets have no message.
  assertEquals(await cluster.done(["consume", "t"]), asText(numberedLines(0, 500)));
  const offsets = await cluster.done(["produce", "t", "--json"], asText(numberedLines(1_000, 3)));
  const [first] = offsets.trim().split("\n").map((line) => JSON.parse(line).offset);
  assertEquals(first, nextOffset);
  await knownEnd(cluster, nextOffset + 3);
  assertStringIncludes((await cluster.run(["cluster", "status"])).stdout, " 503 ");
  const expected = asText([...numberedLines(0, 500), ...numberedLines(1_000, 3)]);
  assertEquals(await cluster.done(["consume", "t"]), expected);

  cluster.restart(...lost);
  await cluster.ready();
  await cluster.allOk();
  for (const broker of lost) assert(hasSetAside(cluster, broker), `${broker.id} keeps its data`);
  assert(hasSetAside(cluster, survivor));
  // The others have all of it by now, and go on without the survivor.
  await survivor.process.kill();
  assertEquals(await cluster.done(["consume", "t"]), expected);
  await produce(cluster, 2_000, 1);
});

processes.test("a consumer that read what was lost gets every message that comes after the recovery", async (harness) => {
  const cluster = await QueueCluster.withTopic(harness, 1, { managerFlags: QUICK });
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
  // Neither the survivor nor the managers learn of the next hundred.
  const away = [survivor, ...cluster.managers];
  for (const { process } of away) await process.kill();
  await acknowledge(11, 100);
  for (const broker of lost) await broker.process.kill();
  await producer.kill();
  cluster.restart(...away);
  await declaredDead(cluster, ...lost);
  await cluster.done(["cluster", "recover", "t/0", "--accept-loss"]);
  await produce(cluster, 111, 150);
  await eventually("the consumer to get the new ones", () => {
    return consumer.lines("stdout").length >= 261;
  });
  assertEquals(consumer.lines("stdout"), numberedLines(0, 261));
});

processes.test("a recovered partition gets its replicas on other brokers, and a crash right after is no harm", async (harness) => {
  const cluster = await QueueCluster.withTopic(harness, 1, { managerFlags: QUICK, brokers: 5 });
  await cluster.allOk();
  await produce(cluster, 0, 1_000);
  const survivor = await knownEnd(cluster, 1_000);
  const { partitions: [{ voters }] } = await cluster.status();
  const lost = cluster.brokers.filter(({ id }) => voters.includes(id) && id !== survivor.id);
  for (const broker of lost) await broker.process.kill();
  await declaredDead(cluster, ...lost);
  await cluster.done(["cluster", "recover", "t/0", "--accept-loss"]);
  await survivor.process.kill();
  cluster.restart(survivor);
  await cluster.allOk();
  assertEquals(await cluster.done(["consume", "t"]), asText(numberedLines(0, 1_000)));
  cluster.restart(...lost);
  await cluster.ready();
  for (const broker of lost) {
    await cluster.hosts(broker, 0);
    assert(hasSetAside(cluster, broker));
  }
  await produce(cluster, 1_000, 1);
  assertEquals(await cluster.done(["consume", "t"]), asText(numberedLines(0, 1_001)));
});
