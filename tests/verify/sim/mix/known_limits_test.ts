/**
 * These tests produce the cases of docs/reference/known-limits.md that the seeds of the mix rarely
 * reach and that no other test shows. If one fails because the product has become better, remove
 * the exception from `excuses.ts` and the limit from that page.
 */

import { assert, assertEquals, assertGreater } from "@std/assert";
import { kafkaError } from "../../../../lib/gateways/kafka/wire/error_codes.ts";
import {
  COORDINATOR_TOPIC,
  deleteTopicMethod,
  STORE_PARTITION,
} from "../../../../lib/protocol/mod.ts";
import { coordinatorPartitionOf } from "../../../../lib/client/connection/coordinators.ts";
import {
  blockLetters,
  JOBS,
  lettersIn,
  rejectAll,
} from "../../../coordinator/jobs/letters_world.ts";
import { KafkaCluster } from "../../../coordinator/transactions/kafka_cluster.ts";
import { ONE_SERVER, World } from "../../../support/backup_world.ts";
import { destroyReplicas, recoverWithLoss } from "../../../support/unclean_recovery.ts";

const NAMES = ["a", "b", "c", "d", "e", "f", "g", "h"];
const MINUTE_MS = 60_000;

/** Adds a job for each name before and after a queue grows from one partition to two. */
async function addAroundGrowth(field: "id" | "key") {
  const world = await World.start(1, ONE_SERVER);
  const addAll = ({ client }: Pick<World, "client">) => {
    const queue = client.queue("q", { partitions: 1 });
    return world.settle(Promise.all(NAMES.map((name) => queue.add(name, { [field]: name }))));
  };
  await addAll(world);
  await world.settle(world.client.alterTopic("q", { partitions: 2, acceptLoss: true }));
  await world.cluster.run(2_000);
  const program = world.newProgram();
  return { second: await addAll(program), third: await addAll(program) };
}

Deno.test("known limits: an added partition admits one duplicate of an id", async () => {
  const { second, third } = await addAroundGrowth("id");
  const admitted = second.filter(({ duplicate }) => !duplicate);
  assertGreater(admitted.length, 0);
  assert(admitted.every(({ address }) => address.startsWith("q/1/")));
  assert(third.every(({ duplicate }) => duplicate));
});

Deno.test("known limits: an added partition takes over some keys", async () => {
  const { second } = await addAroundGrowth("key");
  const partitions = new Set(second.map(({ address }) => address.split("/")[1]));
  assertEquals([...partitions].sort(), ["0", "1"]);
});

Deno.test("known limits: a delayed job that is retried overtakes a job in its quiet time", async () => {
  const world = await World.start(1, ONE_SERVER);
  const queue = world.client.queue("q", { debounce: { quietMs: 20_000, longestMs: MINUTE_MS } });
  const ran: unknown[] = [];
  const worker = queue.process(({ data }) => void ran.push(data));
  await world.settle(queue.add("earlier", { key: "k" }));
  const later = await world.settle(queue.add("later", { key: "k", delayMs: 10 * MINUTE_MS }));
  await world.cluster.run(1_000);
  await world.settle(queue.retry(later.address));
  await world.cluster.run(30_000);
  assertEquals(ran, ["later", "earlier"]);
  await world.settle(worker.stop());
});

Deno.test("known limits: too many blocked jobs stop the other keys of their partition", async () => {
  const world = await World.start(1, { ...ONE_SERVER, limits: { blockedJobs: 2 } });
  const queue = world.client.queue("q", { ordered: true, partitions: 1 });
  const { promise: released, resolve: release } = Promise.withResolvers<void>();
  const ran: unknown[] = [];
  const worker = queue.process(async ({ data }) => {
    ran.push(data);
    if (data === "slow 1") await released;
  }, { concurrency: 2 });
  for (const data of ["slow 1", "slow 2", "slow 3", "other"]) {
    await world.settle(queue.add(data, { key: data.split(" ")[0] }));
    await world.cluster.run(1_000);
  }
  assertEquals(ran, ["slow 1"]);
  release();
  await world.cluster.run(2_000);
  assertEquals(ran.toSorted(), ["other", "slow 1", "slow 2", "slow 3"]);
  await world.settle(worker.stop());
});

Deno.test("known limits: a dead letter is repeated if its copying is interrupted for long", async () => {
  const world = await World.start(1, ONE_SERVER);
  const { client, cluster, cluster: { deployment } } = world;
  for (const topic of ["jobs", "dead"]) await world.createTopic(topic);
  await rejectAll(world);
  await cluster.until("a batch is half sent", () => lettersIn(world) >= JOBS / 2);
  using block = blockLetters();
  deployment.crash(deployment.brokers[0], "kill", 11 * MINUTE_MS);
  await cluster.run(11 * MINUTE_MS + 5_000);
  block.end();
  // A partition forgets old requests only when it stores a new one, such as a job with an id.
  await world.settle(client.enqueue("dead", "unrelated", { id: "new" }));
  await cluster.run(MINUTE_MS);
  const letters = (await world.values("dead")).filter((value) => value !== "unrelated");
  assertEquals(new Set(letters).size, JOBS);
  assertGreater(letters.length, JOBS);
});

Deno.test("known limits: a broker that has just lost the managers applies the old retention time", async () => {
  const liveness = { intervalMs: 1_000, timeToDeadMs: 10 * MINUTE_MS, takeoverMs: 10_000 };
  const world = await World.start(1, { ...ONE_SERVER, liveness });
  const { client, cluster } = world;
  await world.settle(client.createTopic("t", { retentionMs: 10_000 }));
  await world.settle(client.enqueue("t", "m"));
  await cluster.run(9_000);
  cluster.deployment.links.isolate("b1", ["m1"]);
  await world.settle(client.alterTopic("t", { retentionMs: 60 * MINUTE_MS }));
  assertEquals(await world.settle(client.offset("t", 0, "earliest")), 0);
  await cluster.run(5_000);
  assertEquals(await world.settle(client.offset("t", 0, "earliest")), 1);
});

Deno.test("known limits: a broker acknowledges a message for a topic that was just deleted", async () => {
  const world = await World.start(1, ONE_SERVER);
  const { client, cluster } = world;
  await world.settle(client.createTopic("t"));
  await world.settle(client.enqueue("t", "early"));
  const reconnect = cluster.deployment.links.isolate("b1", ["m1"]);
  await world.ask(deleteTopicMethod, { requestId: "deletion", name: "t" });
  assertEquals((await world.settle(client.enqueue("t", "late"))).address, "t/0/1");
  reconnect();
  await world.settle(client.createTopic("t"));
  await cluster.run(15_000);
  assertEquals(await world.values("t"), []);
});

Deno.test("known limits: a step of the clock lets a lock pass on before its signal aborts", async () => {
  const world = await World.start(1, ONE_SERVER);
  const first = await world.settle(world.client.lock("report", { ttlMs: 6_000 }));
  for (const machine of world.cluster.deployment.machines) machine.jumpClock(8_000);
  const second = await world.settle(world.newProgram().client.lock("report"));
  assertEquals([first.signal.aborted, second.signal.aborted], [false, false]);
  assertGreater(second.token, first.token);
});

Deno.test("known limits: a lock that a recovery has lost has two holders for a while", async () => {
  const world = await World.start(1, { managers: 1 });
  const { cluster, cluster: { deployment } } = world;
  await world.settle(world.client.kv.set("key", "starts the store"));
  await cluster.run(1_000);
  const [survivor, ...others] = deployment.brokers;
  survivor.stop("kill");
  const first = await world.settle(world.client.lock("report", { ttlMs: 10 * MINUTE_MS }));
  const store = { topic: COORDINATOR_TOPIC, partition: STORE_PARTITION };
  destroyReplicas(deployment, store, others);
  survivor.start();
  await world.settle(recoverWithLoss(cluster.program, store));
  const second = await world.settle(world.newProgram().client.lock("report"));
  assertEquals([first.signal.aborted, second.signal.aborted], [false, false]);
  await cluster.run(5 * MINUTE_MS);
  assertEquals([first.signal.aborted, second.signal.aborted], [true, false]);
});

Deno.test("known limits: a delayed InitProducerId fences the running producer", async () => {
  const cluster = await KafkaCluster.start();
  const [abandoned, current] = [await cluster.connect(), await cluster.connect()];
  const producer = await current.init();
  assertEquals(await current.addPartition(producer), kafkaError.none);
  await abandoned.init();
  assertEquals(await current.end(producer, "commit"), kafkaError.producerFenced);
});

Deno.test("known limits: a full table forgets an idle transactional id", async () => {
  const cluster = await KafkaCluster.start({ limits: { transactionalIds: 1 } });
  const connection = await cluster.connect();
  const idle = await connection.init("idle");
  const sharesTable = (id: string) => coordinatorPartitionOf(id) === coordinatorPartitionOf("idle");
  await connection.init(Array.from({ length: 200 }, (_, at) => `id-${at}`).find(sharesTable));
  assertEquals(await connection.addPartition(idle), kafkaError.invalidProducerIdMapping);
});
