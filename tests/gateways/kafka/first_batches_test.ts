/** These tests check that no batch of a Kafka producer overtakes a first batch that was refused. */

import { assertEquals } from "@std/assert";
import { utf8 } from "../../../lib/base/encoding/bytes.ts";
import { TrilogError } from "../../../lib/base/errors.ts";
import { HIGHEST_LEVEL, SERVED_LEVEL } from "../../../lib/base/levels.ts";
import { limits } from "../../../lib/base/limits.ts";
import { FIRST_KAFKA_PRODUCER_ID } from "../../../lib/protocol/batch/batch_header.ts";
import { BatchBuilder } from "../../../lib/protocol/batch/batch_writer.ts";
import { ABANDONED_AFTER_MS } from "../../../lib/broker/produce/arrivals.ts";
import type { ServedPartition } from "../../../lib/broker/served_partition.ts";
import { kafkaError } from "../../../lib/gateways/kafka/wire/error_codes.ts";
import { readAll } from "../../../lib/verify/sim/deployment/clients.ts";
import { VirtualCluster } from "../../support/virtual_cluster.ts";
import { KafkaCluster, succeed, TOPIC } from "../../coordinator/transactions/kafka_cluster.ts";
import { produceRequest, RawKafkaClient } from "./client.ts";

const { none: OK, notEnoughReplicas: RETRY, messageTooLarge } = kafkaError;
/** The version of Produce that kafkajs sends. */
const KAFKAJS = 7;
const LIBRDKAFKA = 10;
const DAY_MS = 86_400_000;

/** Makes the leader refuse its next proposal as overloaded, when later batches have arrived. */
function refuseNext({ replica }: ServedPartition): void {
  const { propose, proposeTogether } = replica;
  replica.propose = replica.proposeTogether = async () => {
    Object.assign(replica, { propose, proposeTogether });
    await replica.readBarrier();
    throw new TrilogError("overloaded", "Cannot propose: the test refuses the entry");
  };
}

/** Returns a batch whose message is its sequence number, followed by `padding` spaces. */
function batch(baseSequence: number, { padding = 0, ...options } = {}): Uint8Array {
  const builder = new BatchBuilder();
  builder.add(null, utf8(`${baseSequence}${" ".repeat(padding)}`), 1_000);
  const producer = { producerId: FIRST_KAFKA_PRODUCER_ID + 7, producerEpoch: 0 };
  return builder.finish({ ...producer, baseSequence, ...options });
}

/** Stops all processes for a while, which is quicker than running them, and lets them recover. */
async function idle(time: VirtualCluster, durationMs: number): Promise<void> {
  time.scheduler.skip(durationMs + 1_000);
  await time.run(9_000);
}

/** Starts a cluster whose partition has the feature level `level`. */
async function start(level: number, brokers: number) {
  const time = await VirtualCluster.start(1, { managers: 1, brokers }, level);
  await time.settle(time.createTopic(TOPIC));
  await time.settle(time.program.client.transaction((it) => it.produce(TOPIC, { value: "" })));
  await time.run(500);
  const servedBy = ({ broker }) => broker?.servedReplica(TOPIC, 0);
  const leader = () => time.deployment.brokers.find((one) => servedBy(one)?.replica.isLeader);
  assertEquals(servedBy(leader()).replica.level, level);
  /** Sends batches to the leader without waiting in between, and returns their error codes. */
  const send = (batches: (number | Uint8Array)[], version = 9) =>
    time.settle((async () => {
      using client = await RawKafkaClient.connect(leader().address, time.program.sockets);
      const reads = [];
      for (const one of batches) {
        const request = produceRequest(typeof one === "number" ? batch(one) : one, -1, TOPIC);
        reads.push(await client.send("Produce", version, request));
      }
      const codes = [];
      for (const read of reads) {
        codes.push((await read()).responses[0].partitionResponses[0].errorCode);
      }
      return codes;
    })());
  const stored = async () =>
    [...(await time.settle(readAll(time.program, TOPIC, 0))).values.values()].slice(1).map(Number);
  return { time, send, stored, partition: (): ServedPartition => servedBy(leader()) };
}

for (const level of [SERVED_LEVEL, HIGHEST_LEVEL]) {
  const test = (
    name: string,
    run: (world: Awaited<ReturnType<typeof start>>) => Promise<void>,
    brokers = 1,
  ) => Deno.test(`${name} (level ${level})`, async () => await run(await start(level, brokers)));

  test("a new producer's batches need no retry, and wait for a refused first one", async (world) => {
    const { send, stored, partition } = world;
    for (const version of [KAFKAJS, 9, 9]) {
      refuseNext(partition());
      assertEquals(await send([0, 1, 2, 3, 4], version), [RETRY, RETRY, RETRY, RETRY, RETRY]);
    }
    assertEquals(await send([0, 1, 2, 3, 4]), [OK, OK, OK, OK, OK]);
    assertEquals(await stored(), [0, 1, 2, 3, 4]);
  });

  test("a forgotten producer resumes with one retry, and kafkajs with none", async (world) => {
    const { send, stored, partition } = world;
    assertEquals(await send([7, 8]), [RETRY, RETRY]);
    refuseNext(partition());
    assertEquals(await send([7, 8]), [RETRY, RETRY]);
    assertEquals(await send([7, 8, 7]), [OK, OK, OK]);
    const other = batch(20, { producerId: FIRST_KAFKA_PRODUCER_ID });
    assertEquals(await send([other], KAFKAJS), [OK]);
    assertEquals(await stored(), [7, 8, 20]);
  });

  test("a large first batch is not overtaken, and can resume a producer", async (world) => {
    const { send, stored, partition } = world;
    const large = batch(7, { padding: 1_200_000, compression: "lz4" });
    assertEquals(await send([large, 8]), [RETRY, RETRY]);
    refuseNext(partition());
    assertEquals(await send([large, 8]), [RETRY, RETRY]);
    assertEquals(await send([large, 8]), [OK, OK]);
    assertEquals(await stored(), [7, 8]);
  });

  test("an abandoned batch does not block its producer", async ({ time, send, partition }) => {
    refuseNext(partition());
    assertEquals([await send([0, 1, 2]), await send([1])], [[RETRY, RETRY, RETRY], [RETRY]]);
    await time.run(ABANDONED_AFTER_MS);
    assertEquals([await send([1, 2])], [[OK, OK]]);

    const of = (sequence: number, padding = 0) =>
      batch(sequence, { producerId: FIRST_KAFKA_PRODUCER_ID, padding });
    assertEquals(await send([of(0, 1_200_000), of(1)]), [messageTooLarge, RETRY]);
    assertEquals(await send([of(1)]), [OK]);
  });

  test("an arrival in an earlier term does not count", async ({ time, send, partition }) => {
    assertEquals(await send([1]), [RETRY]);
    const first = partition().replica;
    const transferTo = async (id: string) => {
      partition().replica.transferLeadership(id);
      await time.run(1_000);
    };
    const self = first.raft.leader;
    await transferTo(first.raft.membership.voters.find((id) => id !== self));
    await transferTo(self);
    assertEquals([partition().replica === first, await send([1])], [true, [RETRY]]);
  }, 3);

  test("an idle producer's stored batches are recognised at once", async (world) => {
    const { time, send, stored } = world;
    assertEquals(await send([0, 1, 2]), [OK, OK, OK]);
    await idle(time, limits.minProducerMemoryMs);
    assertEquals(await send([1, 2, 3]), [OK, OK, OK]);
    assertEquals(await stored(), [0, 1, 2, 3]);
  });

  test("a producer that expires while its batches are in flight keeps its order", async (world) => {
    const { time, send, stored, partition } = world;
    assertEquals(await send([0]), [OK]);
    await idle(time, DAY_MS);
    const evicting = batch(0, { producerId: 1 });
    assertEquals(await send([evicting, 2]), [OK, RETRY]);
    assertEquals([await send([1, 2]), await send([1, 2])], [[RETRY, RETRY], [OK, OK]]);
    assertEquals(await stored(), [0, 0, 1, 2]);
    assertEquals(partition().replica.level, level);
  });
}

Deno.test("a batch does not overtake a refused one that reuses a sequence number after an abort", async () => {
  for (const aborted of [1, 2]) {
    const cluster = await KafkaCluster.start();
    const connection = await cluster.connect();
    const producer = await connection.init();
    await succeed(() => connection.addPartition(producer));
    for (let sequence = 0; sequence <= aborted; sequence += 1) {
      await succeed(() => connection.produce(producer, sequence, "aborted"));
    }
    await succeed(() => connection.end(producer, "abort"));
    await cluster.time.run(1_000);
    await succeed(() => connection.addPartition(producer));
    const sendBoth = async () => [
      await connection.produce(producer, 1, "first"),
      await connection.produce(producer, 2, "second"),
    ];
    assertEquals(await sendBoth(), [RETRY, RETRY]);
    refuseNext(cluster.leaderOf(TOPIC, 0).broker.servedReplica(TOPIC, 0));
    assertEquals([await sendBoth(), await sendBoth()], [[RETRY, RETRY], [OK, OK]]);
    await succeed(() => connection.end(producer, "commit"));
    assertEquals(await cluster.committed(), ["first", "second"]);
  }
});

Deno.test("a refusal for a missing topic holds back only the batches behind it", async () => {
  const { time } = await start(HIGHEST_LEVEL, 1);
  const { address } = time.deployment.brokers[0];
  using client = await time.settle(RawKafkaClient.connect(address, time.program.sockets));
  const send = async (topic: string, sequence: number) => {
    const request = produceRequest(batch(sequence), -1, topic);
    const { responses } = await time.settle(client.ask("Produce", KAFKAJS, request));
    return responses[0].partitionResponses[0].errorCode;
  };
  for (const topic of ["retried", "overtaken"]) {
    assertEquals(await send(topic, 7), kafkaError.unknownTopicOrPartition);
    await time.settle(time.createTopic(topic));
  }
  await time.run(2_000);
  // A new partition's first batch also raises its feature level.
  assertEquals([await send(TOPIC, 8), await send("retried", 7)], [OK, OK]);
  assertEquals([await send("overtaken", 8), await send("overtaken", 7)], [RETRY, OK]);
});

Deno.test("a transaction of librdkafka needs no retry, which would stall its abort", async () => {
  const cluster = await KafkaCluster.start();
  let connection = await cluster.connect();
  const producer = await connection.init();
  const transact = (sequence: number, outcome: "commit" | "abort") =>
    succeed(
      () => connection.addPartition(producer),
      () => connection.produce(producer, sequence, outcome, LIBRDKAFKA),
      () => connection.end(producer, outcome),
    );
  // The partition does not know this producer.
  await transact(7, "abort");
  await cluster.time.run(1_000);
  await idle(cluster.time, limits.minProducerMemoryMs);
  connection = await cluster.connect();
  await connection.addPartition(producer);
  await transact(8, "commit");
  assertEquals(await cluster.committed(), ["commit"]);
});
