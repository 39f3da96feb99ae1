/** A restore gives no offset and no id of the lost cluster to anything new. */

import { assert, assertEquals, assertStringIncludes } from "@std/assert";
import { SERVED_LEVEL } from "../../../lib/base/levels.ts";
import { limits } from "../../../lib/base/limits.ts";
import { resetGroup } from "../../../lib/client/consumer/group_offsets.ts";
import { kafkaError } from "../../../lib/gateways/kafka/wire/error_codes.ts";
import { readSummary } from "../../../lib/cli/backup/restore_summary.ts";
import * as protocol from "../../../lib/protocol/mod.ts";
import { readBatchHeader } from "../../../lib/protocol/batch/batch_header.ts";
import { request, streamOf } from "../../../lib/verify/sim/deployment/http.ts";
import { RawKafkaClient } from "../../gateways/kafka/client.ts";
import { ONE_SERVER, World } from "../../support/backup_world.ts";

const WITH_HTTP = { ...ONE_SERVER, hasOtherClients: true };

async function http(world: World, line: string, body = {}) {
  const [{ address }] = world.cluster.deployment.brokers;
  const text = line.startsWith("GET") ? "" : JSON.stringify(body);
  const response = await world.settle(request(world.newProgram().sockets, address, line, text));
  return JSON.parse(response.text);
}

/** Reads to the end with the library and over HTTP, which must agree. */
async function readFrom(world: World, topic: string, from: number) {
  const losses = [];
  const reader = world.client.reader(topic, 0, { from, onLoss: (at) => losses.push(at) });
  const end = await world.settle(world.client.offset(topic, 0, "latest"));
  let count = 0;
  while (reader.offset < end) count += (await world.settle(reader.next())).records.length;
  const overHttp = { count: 0, losses: [] };
  for (let next = from; next < end;) {
    const page = await http(world, `GET /topics/${topic}/partitions/0/messages?from=${next}`);
    overHttp.count += page.messages.length;
    overHttp.losses.push(...page.lost.map((range) => range.from));
    next = page.next;
  }
  assertEquals(overHttp, { count, losses });
  return { count, losses };
}

Deno.test("a reader gets every new message, and hears of a loss only if it had read beyond the backup", async () => {
  const world = await World.start(1, WITH_HTTP);
  for (const topic of ["filled", "empty"]) await world.createTopic(topic);
  await world.produce("filled", "a", "b");
  const file = await world.backUp();
  await world.burn();
  await world.restore(file);
  for (const topic of ["filled", "empty"]) await world.produce(topic, "x", "y", "z");
  assertEquals(await readFrom(world, "filled", 0), { count: 5, losses: [] });
  assertEquals(await readFrom(world, "filled", 2), { count: 3, losses: [] });
  assertEquals(await readFrom(world, "filled", 3), { count: 3, losses: [3] });
  assertEquals(await readFrom(world, "empty", 0), { count: 3, losses: [] });
  assertEquals(await readFrom(world, "empty", 1), { count: 3, losses: [1] });

  const second = await world.backUp();
  await world.burn();
  await world.restore(second);
  assertEquals(await readFrom(world, "filled", 0), { count: 5, losses: [] });
});

/** Returns a cluster that has been restored from the backup of one empty stream. */
async function restoredWorld(scope = {}, level?: number): Promise<World> {
  const lost = await World.start(8, ONE_SERVER, level);
  await lost.createTopic("saved");
  const file = await lost.backUp();
  const world = await World.start(9, WITH_HTTP, level);
  await world.restore(file, scope);
  return world;
}

const startOf = (world: World, topic: string, partition = 0) =>
  world.settle(world.client.offset(topic, partition, "earliest"));

Deno.test("a reader skips nothing of a stream that the backup lacks and that is created again", async () => {
  const world = await restoredWorld();
  await world.createTopic("late");
  await world.produce("late", "x", "y", "z");
  for (let restores = 1; restores <= 2; restores += 1) {
    assertEquals(await readFrom(world, "late", 2), { count: 3, losses: [2] });
    assertEquals(await readFrom(world, "late", 3), { count: 3, losses: [3] });
    assertEquals(await readFrom(world, "late", 0), { count: 3, losses: [] });
    const file = await world.backUp();
    await world.burn();
    await world.restore(file);
  }
});

Deno.test("every way to create a partition after a restore begins it in the restore's range", async () => {
  const world = await restoredWorld();
  const settings = { retentionBytes: 0, retentionMs: 0 };
  await world.ask(protocol.createTopicMethod, {
    requestId: "a",
    name: "a",
    partitions: 1,
    settings,
  });
  await http(world, "POST /producer/register", { topic: "b" });
  await world.settle(world.client.alterTopic("saved", { partitions: 2 }));
  await world.settle(world.client.refresh());
  for (const [topic, partition] of [["a", 0], ["b", 0], ["saved", 1]] as const) {
    assertEquals(await startOf(world, topic, partition), world.jumped(0), topic);
  }
  const { producer_id } = await http(world, "POST /producer/register", { topic: "b" });
  const { consumer_id } = await http(world, "POST /consumer/register", { topic: "b" });
  await http(world, "POST /producer/produce", { topic: "b", producer_id, message: "m" });
  const consumed = await http(world, `GET /consumer/consume?topic=b&consumer_id=${consumer_id}`);
  assertEquals(consumed.message, "m");
});

Deno.test("a registered consumer does not count the jump of a restore as skipped", async () => {
  const world = await World.start(10, WITH_HTTP);
  await world.createTopic("t");
  await world.produce("t", "a");
  const file = await world.backUp();
  await world.burn();
  await world.restore(file);
  const consumers = [];
  for (const query of ["", "&hold=true"]) {
    const { consumer_id } = await http(world, "POST /consumer/register", { topic: "t" });
    const line = `GET /consumer/consume?topic=t&consumer_id=${consumer_id}`;
    assertEquals((await http(world, line)).message, "a");
    consumers.push(line + query);
  }
  const { message, skipped } = await http(world, consumers[0]);
  assertEquals([message, skipped], [null, undefined]);
  await world.produce("t", "b");
  for (const line of consumers) {
    const { message, skipped } = await http(world, line);
    assertEquals([message, skipped], ["b", undefined]);
  }
});

Deno.test("an event stream reports a gap only if it had read beyond the backup", async () => {
  const world = await restoredWorld();
  await world.createTopic("late");
  const [{ address }] = world.cluster.deployment.brokers;
  const gapsFrom = async (topic: string, offset: number) => {
    const open = (headers) =>
      streamOf(world.newProgram(), address, `GET /topics/${topic}/stream`, headers);
    let text = "";
    for await (const part of open({})) if (/id: .*\n/.test(text += part.text)) break;
    const id = text.match(/id: (.*)/)[1].replace(String(world.jumped(1)), String(offset));
    text = "";
    for await (const part of open({ "last-event-id": id })) {
      if ((text += part.text).includes('"x"')) break;
    }
    assertStringIncludes(text, '"x"');
    return [...text.matchAll(/event: skipped\ndata: (.*)/g)].map(([, gap]) => JSON.parse(gap).from);
  };
  for (const topic of ["late", "saved"]) {
    await world.produce(topic, "x");
    assertEquals(await world.settle(gapsFrom(topic, 0)), []);
    assertEquals(await world.settle(gapsFrom(topic, 2)), [2]);
  }
});

Deno.test("a group can be reset to offset 0 of a stream that began after a restore", async () => {
  const world = await restoredWorld();
  await world.createTopic("late");
  await world.produce("late", "x");
  const reset = resetGroup(world.client, "g", "late", { kind: "offset", offset: 0 });
  assertEquals(await world.settle(reset), [{ partition: 0, offset: world.jumped(0) }]);
});

Deno.test("new streams begin at 0 after a rehearsal, after --only and at level 9", async () => {
  const cases = [[{ isRehearsal: true }], [{ only: ["saved"] }], [{}, SERVED_LEVEL]] as const;
  for (const [scope, level] of cases) {
    const world = await restoredWorld(scope, level);
    await world.createTopic("late");
    assertEquals(await startOf(world, "late"), 0, JSON.stringify([scope, level]));
  }
});

Deno.test("a Kafka consumer with a lost offset gets the first new message, unless that is deleted", async () => {
  const world = await restoredWorld();
  await world.createTopic("late");
  const [{ address }] = world.cluster.deployment.brokers;
  const kafka = await world.settle(RawKafkaClient.connect(address, world.newProgram().sockets));
  const fetch = async (topic: string, fetchOffset: number) => {
    const partitions = [{ partition: 0, fetchOffset, partitionMaxBytes: 1_000 }];
    const request = { maxWaitMs: 0, minBytes: 1, maxBytes: 1_000, topics: [{ topic, partitions }] };
    const { responses } = await world.settle(kafka.ask("Fetch", 4, request));
    const [{ errorCode, records }] = responses[0].partitions;
    return [errorCode, records?.length ? readBatchHeader(records).baseOffset : null];
  };
  for (const topic of ["late", "saved"]) {
    await startOf(world, topic);
    assertEquals(await fetch(topic, 2), [kafkaError.none, null]);
    await world.produce(topic, "x", "y", "z");
    for (const offset of [0, 2]) {
      assertEquals(await fetch(topic, offset), [kafkaError.none, world.jumped(0)]);
    }
    const topics = [{ name: topic, partitions: [{ partitionIndex: 0, offset: world.jumped(1) }] }];
    await world.settle(kafka.ask("DeleteRecords", 1, { topics, timeoutMs: 5_000 }));
    assertEquals(await fetch(topic, 2), [kafkaError.offsetOutOfRange, null]);
  }
});

Deno.test("a rehearsal keeps the offsets of streams, but not those of queues", async () => {
  const world = await World.start(2, ONE_SERVER);
  await world.createTopic("stream");
  await world.produce("stream", "a");
  await world.settle(world.client.queue("mail").add(1));
  const file = await world.backUp();
  await world.burn();
  await world.restore(file, { isRehearsal: true });
  const endOf = (topic: string) => world.settle(world.client.offset(topic, 0, "latest"));
  assertEquals(await endOf("stream"), 1);
  assert(protocol.rangeOf(await endOf("mail")) > 0);
});

Deno.test("the ids of registered producers and consumers are not given again", async () => {
  const world = await World.start(3, WITH_HTTP);
  await world.createTopic("t");
  const register = async () => [
    (await http(world, "POST /producer/register", { topic: "t" })).producer_id,
    (await http(world, "POST /consumer/register", { topic: "t" })).consumer_id,
  ];
  const file = await world.backUp();
  const [lostProducer, lostConsumer] = await register();
  await world.burn();
  await world.restore(file);
  const [producer, consumer] = await register();
  assert(producer > lostProducer && consumer > lostConsumer);
  await http(world, "POST /producer/produce", { topic: "t", producer_id: producer, message: "m" });
  const consume = (id: number) => http(world, `GET /consumer/consume?topic=t&consumer_id=${id}`);
  assertEquals((await consume(lostConsumer)).code, "no_such_consumer");
  assertEquals((await consume(consumer)).message, "m");
});

Deno.test("a running program follows the restore of a cluster without a backup routine", async () => {
  const world = await World.start(4, ONE_SERVER);
  const mail = world.client.queue("mail");
  const saved = await world.settle(mail.add(1, { delayMs: 30_000 }));
  mail.process(() => "sent");
  const file = await world.backUp();
  await world.burn(true);
  await world.restore(file);
  assertEquals(await world.settle(saved.result()), "sent");
});

Deno.test("a restore sets the number of replicas and the leader rack, or names their commands", async () => {
  const count = limits.maxPartitionReplicas;
  const world = await World.start(5, {
    growth: { initialMembers: count },
    managers: 0,
    brokers: count,
    racks: count,
  });
  await world.cluster.run(5_000);
  await world.createTopic("t");
  const settings = async (of: World) => {
    const status = await of.ask(protocol.clusterStatusMethod, { consistency: "linearizable" });
    return [status.replicaCount, status.leaderRack?.rack];
  };
  const [{ rack }] = (await world.settle(world.client.refresh())).brokers;
  await world.ask(protocol.setReplicaCountMethod, { requestId: "replicas", count });
  await world.ask(protocol.setLeaderRackMethod, { requestId: "rack", rack, isOff: false });
  const [file, older] = [await world.backUp(), await world.backUp({ maxLevel: 9 })];
  assertEquals(readSummary(older).cluster.replicaCount, null);
  await world.burn();
  assertEquals(await world.restore(file), []);
  assertEquals(await settings(world), [count, rack]);

  const small = await World.start(6, ONE_SERVER);
  const [ofReplicas, ofRack] = await small.restore(file);
  assertStringIncludes(ofReplicas, `trilog cluster replicas ${count}`);
  assertStringIncludes(ofRack, `trilog cluster leader-rack ${rack}`);
});

Deno.test("a job keeps its id in a backup during which a later job has taken that id", async () => {
  const world = await World.start(7, ONE_SERVER);
  const add = (data: string, singleton: string) =>
    world.client.queue("mail").add(data, { id: "only", singleton });
  const first = await world.settle(add("first", "replace"));
  const backup = world.startBackup();
  const { client } = backup;
  const send = client.partitionRequest.bind(client);
  let second = null;
  client.partitionRequest = async (topic, partition, method, ...rest) => {
    if (method === protocol.backupIdsMethod) await (second ??= add("second", "replace"));
    return await send(topic, partition, method, ...rest);
  };
  await world.settle(backup.done);
  assert((await second).address !== first.address);
  await world.burn();
  await world.restore(backup.file);
  assertEquals((await world.settle(add("third", "skip"))).address, first.address);
});
