/**
 * These tests check that tickets do not harm librdkafka and kafkajs around an abort, and that their
 * exemptions let no delayed request take effect.
 */

import { assertEquals } from "@std/assert";
import { kafkaError } from "../../../lib/gateways/kafka/wire/error_codes.ts";
import { LibrdkafkaRecovery } from "../../../lib/gateways/kafka/transactions/librdkafka_recovery.ts";
import { commitOf, NO_MEMBER } from "../../gateways/kafka/groups/fixture.ts";
import {
  type Connection,
  GROUP,
  KafkaCluster,
  type Producer,
  succeed,
  succeedOnRetry,
  TOPIC,
} from "./kafka_cluster.ts";

const {
  concurrentTransactions,
  invalidProducerEpoch,
  invalidTransactionState,
  messageTooLarge,
  none,
  notEnoughReplicas,
  outOfOrderSequenceNumber,
  unknownProducerId,
  unknownTopicOrPartition,
} = kafkaError;
/** The versions of Produce that librdkafka 1 and 2 send. */
const LIBRDKAFKA = [7, 10];

async function connectWithHandshake(cluster: KafkaCluster, name = "shop"): Promise<Connection> {
  const connection = await cluster.connect();
  const software = { clientSoftwareName: name, clientSoftwareVersion: "3.1" };
  await connection.ask("ApiVersions", 3, software);
  return connection;
}

/** Returns a producer whose first transaction has ended, and two connections from before its end. */
async function after(outcome: "commit" | "abort", name?: string) {
  const cluster = await KafkaCluster.start();
  const old = await connectWithHandshake(cluster, name);
  const current = await connectWithHandshake(cluster, name);
  const producer = await current.init();
  await succeed(() => current.addPartition(producer), () => current.produce(producer, 0, "T1"));
  await succeed(() => current.end(producer, outcome));
  return { cluster, old, current, producer };
}

Deno.test("an abort succeeds after a rejected attempt to open a transaction", async () => {
  const { old, current, producer } = await after("commit");
  assertEquals(await old.addPartition(producer), concurrentTransactions);
  await succeed(() => old.end(producer, "abort"));
  await succeed(() => current.addPartition(producer), () => current.end(producer, "commit"));
  assertEquals(await old.end(producer, "abort"), invalidTransactionState, "a commit intervened");
});

Deno.test("an abort succeeds although the client reconnects before and after its first request", async () => {
  const { cluster, producer } = await after("commit");
  const second = await connectWithHandshake(cluster);
  await succeed(() => second.addPartition(producer));
  const third = await connectWithHandshake(cluster);
  await succeedOnRetry(concurrentTransactions, () => third.end(producer, "abort"));
});

Deno.test("an abort fails after a commit, even if a delayed request tried to open a transaction", async () => {
  const { cluster, old, current, producer } = await after("commit");
  assertEquals(await old.addPartition(producer), concurrentTransactions);
  for (const connection of [current, await connectWithHandshake(cluster)]) {
    assertEquals(await connection.end(producer, "abort"), invalidTransactionState);
  }
});

Deno.test("a delayed start and abort do not end the next transaction", async () => {
  const { old, current, producer } = await after("commit");
  await succeed(() => current.addPartition(producer));
  assertEquals(await old.addPartition(producer), concurrentTransactions);
  assertEquals(await old.end(producer, "abort"), concurrentTransactions);
  await succeed(() => current.end(producer, "commit"));
});

Deno.test("no batch of librdkafka is rejected after an abort, or after a later reconnect", async () => {
  for (const version of LIBRDKAFKA) {
    const { cluster, current, producer } = await after("abort");
    let sequence = 1;
    const commitTwo = async (connection: Connection) => {
      const produce = () => connection.produce(producer, sequence, `${sequence++}`, version);
      await succeed(() => current.addPartition(producer), produce, produce);
      await succeed(() => current.end(producer, "commit"));
    };
    await commitTwo(current);
    await commitTwo(current);
    await commitTwo(await connectWithHandshake(cluster));
    assertEquals(await cluster.committed(), ["1", "2", "3", "4", "5", "6"]);
  }
});

Deno.test("librdkafka's delayed batches are rejected once its next transaction has written", async () => {
  const { cluster, old, current, producer } = await after("abort");
  await succeed(() => current.addPartition(producer), () => current.produce(producer, 1, "T2", 10));
  assertEquals(await old.produce(producer, 1, "T1 late", 10), notEnoughReplicas);
  assertEquals(await old.produce(producer, 2, "T1 later", 10), notEnoughReplicas);
  await succeed(() => current.end(producer, "commit"), () => current.addPartition(producer));
  assertEquals(await old.produce(producer, 3, "T1 last", 10), notEnoughReplicas);
  await succeed(() => current.end(producer, "commit"));
  assertEquals(await cluster.committed(), ["T2"]);
});

Deno.test("delayed batches that arrive first make librdkafka abort, with an error that it survives", async () => {
  for (const delayed of [["other"], ["same", "more"]]) {
    const { old, current, producer } = await after("abort");
    await succeed(() => current.addPartition(producer));
    for (const [at, value] of delayed.entries()) {
      await succeed(() => old.produce(producer, 1 + at, value, 10));
    }
    assertEquals(await current.produce(producer, 1, "same", 10), notEnoughReplicas);
    assertEquals(await current.produce(producer, 1, "same", 10), unknownProducerId);
    assertEquals(await current.produce(producer, 2, "more", 10), unknownProducerId);
  }
});

Deno.test("a retry of the first batch after an abort is acknowledged, and ends the other connection's exemption", async () => {
  const { cluster, old, current, producer } = await after("abort");
  await succeed(() => current.addPartition(producer), () => old.produce(producer, 1, "same", 10));
  await succeedOnRetry(notEnoughReplicas, () => current.produce(producer, 1, "same", 10));
  assertEquals(await old.produce(producer, 2, "T1 late", 10), notEnoughReplicas);
  await succeed(() => current.end(producer, "commit"));
  assertEquals(await cluster.committed(), ["same"]);
});

Deno.test("a Java client with librdkafka's version of Produce needs tickets, and survives a reconnect", async () => {
  const java = "apache-kafka-java";
  const { cluster, old, current, producer } = await after("abort", java);
  await succeed(() => current.addPartition(producer));
  assertEquals(await old.produce(producer, 1, "T1 late", 10), notEnoughReplicas);
  for (const connection of [current, await connectWithHandshake(cluster, java)]) {
    await succeedOnRetry(notEnoughReplicas, () => connection.produce(producer, 1, "a", 10));
    await succeed(() => connection.produce(producer, 2, "b", 10));
  }
  await succeed(() => current.end(producer, "commit"));
  assertEquals(await cluster.committed(), ["a", "b"]);
});

Deno.test("a delayed batch is rejected if its connection closes right behind it", async () => {
  const { cluster, old, current, producer } = await after("abort");
  await succeed(() => current.addPartition(producer));
  await cluster.time.settle(old.client.send("Produce", 10, old.batchRequest(producer, 1, "late")));
  old.client[Symbol.dispose]();
  await cluster.time.run(1_000);
  await succeed(() => current.end(producer, "commit"));
  assertEquals(await cluster.committed(), []);
});

Deno.test("an abort gives librdkafka 2 a new epoch, which fences delayed batches", async () => {
  const { cluster, old, current, producer } = await after("commit", "librdkafka");
  await succeed(() => current.addPartition(producer));
  assertEquals(await current.end(producer, "abort"), unknownProducerId);
  assertEquals(await current.end(producer, "abort"), unknownProducerId, "a retry");
  const request = { ...producer, transactionTimeoutMs: 600_000 };
  const { producerEpoch } = await current.ask("InitProducerId", 4, request);
  const next = { ...producer, producerEpoch };
  await succeed(() => current.addPartition(next));
  assertEquals(await old.produce(producer, 1, "T2 late", 10), invalidProducerEpoch);
  await succeed(() => current.produce(next, 0, "T3", 10), () => current.end(next, "commit"));
  assertEquals(await current.end(next, "abort"), invalidTransactionState, "after a commit");
  assertEquals(await cluster.committed(), ["T1", "T3"]);
});

Deno.test("librdkafka 2 is not asked to retry the batches behind one that is too large", async () => {
  const cluster = await KafkaCluster.start();
  const codesBehindRefusal = async (name: string, stored: number) => {
    const connection = await connectWithHandshake(cluster, name);
    const producer = await connection.init();
    await succeed(() => connection.addPartition(producer));
    if (stored === 1) await succeed(() => connection.produce(producer, 0, "stored", 10));
    const large = "x".repeat(1_200_000);
    assertEquals(await connection.produce(producer, stored, large, 10), messageTooLarge);
    return await connection.produce(producer, stored + 1, "behind", 10);
  };
  assertEquals(await codesBehindRefusal("librdkafka", 0), unknownProducerId);
  assertEquals(await codesBehindRefusal("librdkafka", 1), unknownProducerId);
  assertEquals(await codesBehindRefusal("apache-kafka-java", 1), outOfOrderSequenceNumber);
});

Deno.test("only librdkafka 2 and its bindings are told to obtain a new epoch", () => {
  const cases = [
    ["librdkafka", "2.0.2", true],
    ["confluent-kafka-go", "2.12.0", true],
    ["confluent-kafka-python", "2.16.0-rdkafka-2.16.0", true],
    ["confluent-kafka-javascript", "1.11.1-librdkafka-2.16.0", true],
    ["confluent-kafka-python", "2.0.0-rdkafka-1.9.2", false],
    ["librdkafka", "1.9.2", false],
    ["apache-kafka-java", "4.4.0", false],
    ["", "", false],
  ] as const;
  for (const [clientSoftwareName, clientSoftwareVersion, expected] of cases) {
    const software = { clientSoftwareName, clientSoftwareVersion };
    assertEquals(LibrdkafkaRecovery.of(software) !== null, expected, JSON.stringify(software));
  }
});

Deno.test("a delayed copy of an InitProducerId does not fence its own producer", async () => {
  const { old, current, producer } = await after("abort");
  const request = { ...producer, transactionTimeoutMs: 600_000 };
  const { producerEpoch } = await current.ask("InitProducerId", 4, request);
  const next = { ...producer, producerEpoch };
  await succeed(() => current.addPartition(next));
  assertEquals((await old.ask("InitProducerId", 4, request)).producerEpoch, producerEpoch);
  await succeed(() => current.produce(next, 0, "T2"), () => current.end(next, "commit"));
  await succeed(() => current.addPartition(next));
  await old.init();
  assertEquals(await current.end(next, "commit"), kafkaError.producerFenced, "a new instance");
});

/** Sends a request for each offset without waiting, as kafkajs does, and returns the error codes. */
function pipeline(cluster: KafkaCluster, to: Connection, producer: Producer, offsets: number[]) {
  const run = async () => {
    const responses = [];
    for (const offset of offsets) {
      const request = {
        ...producer,
        groupId: GROUP,
        ...NO_MEMBER,
        ...commitOf(0, offset, "", TOPIC),
      };
      responses.push(await to.client.send("TxnOffsetCommit", 1, request));
    }
    const codes = [];
    for (const read of responses) codes.push((await read()).topics[0].partitions[0].errorCode);
    return codes;
  };
  return cluster.time.settle(run());
}

Deno.test("pipelined offsets are stored in order, also if they are rejected after an abort", async () => {
  const { cluster, current, producer } = await after("commit");
  const send = (...offsets: number[]) => pipeline(cluster, current, producer, offsets);
  await succeed(() => current.addOffsets(producer));
  assertEquals(await send(1, 2, 3), [none, none, none]);
  await succeed(() => current.end(producer, "abort"), () => current.addOffsets(producer));
  assertEquals(await send(4, 4, 6, 5), Array(4).fill(unknownTopicOrPartition));
  assertEquals(await send(5, 4, 6, 4), Array(4).fill(none));
  await succeed(() => current.end(producer, "commit"));
  assertEquals(await current.committedOffset(), 5);

  await succeed(() => current.addOffsets(producer));
  assertEquals(await send(4), [none]);
  await succeed(() => current.end(producer, "commit"));
  assertEquals(await current.committedOffset(), 4, "a later request may rewind");
});

Deno.test("an aborted offset does not replace an offset of the next epoch", async () => {
  const { cluster, old, current, producer } = await after("commit");
  await succeed(() => current.addOffsets(producer), () => old.sendOffset(producer, 1));
  const codes = await pipeline(cluster, current, producer, [10, 20]);
  assertEquals(codes, [unknownTopicOrPartition, unknownTopicOrPartition]);
  assertEquals(await pipeline(cluster, current, producer, [20]), [none]);
  await succeed(() => current.end(producer, "abort"));
  const next = await current.init();
  await succeed(() => current.addOffsets(next), () => current.sendOffset(next, 10));
  await succeed(() => current.end(next, "commit"));
  assertEquals(await current.committedOffset(), 10);
});

Deno.test("delayed offsets are all rejected, although they are pipelined", async () => {
  const { cluster, old, current, producer } = await after("commit");
  await succeed(() => current.addOffsets(producer), () => old.sendOffset(producer, 1));
  await succeed(() => current.end(producer, "abort"), () => current.addOffsets(producer));
  const codes = await pipeline(cluster, old, producer, [2, 3]);
  assertEquals(codes, [unknownTopicOrPartition, unknownTopicOrPartition]);
});

Deno.test("franz-go's batch is rejected with a code that needs no metadata refresh", async () => {
  const { cluster, current, producer } = await after("abort", "kgo");
  await succeed(() => current.addPartition(producer));
  await succeedOnRetry(kafkaError.requestTimedOut, () => current.produce(producer, 1, "T2", 10));
  await succeed(() => current.end(producer, "commit"));
  assertEquals(await cluster.committed(), ["T2"]);
});
