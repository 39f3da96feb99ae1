/**
 * These tests check that delayed requests of Kafka producers that stay in one epoch never affect
 * their next transaction.
 */

import { assertEquals } from "@std/assert";
import { kafkaError } from "../../../lib/gateways/kafka/wire/error_codes.ts";
import { ConnectionTickets } from "../../../lib/gateways/kafka/transactions/tickets.ts";
import { NO_TICKET } from "../../../lib/protocol/mod.ts";
import { KafkaCluster, succeed, succeedOnRetry, TOPIC } from "./kafka_cluster.ts";

const {
  concurrentTransactions,
  coordinatorLoadInProgress,
  notEnoughReplicas,
  outOfOrderSequenceNumber,
  unknownTopicOrPartition,
} = kafkaError;
/** The version of Produce that kafkajs sends. */
const KAFKAJS = 7;

/**
 * Returns a producer with an open transaction, the connection that it abandons, and its next
 * connection.
 */
async function start() {
  const cluster = await KafkaCluster.start();
  const [old, current] = [await cluster.connect(), await cluster.connect()];
  const producer = await old.init();
  await succeed(() => old.addPartition(producer), () => old.produce(producer, 0, "T1"));
  return { cluster, old, current, producer };
}

Deno.test("a delayed EndTxn does not end the next transaction", async () => {
  for (const [first, second] of [["commit", "abort"], ["abort", "commit"]] as const) {
    const { cluster, old, current, producer } = await start();
    await succeedOnRetry(concurrentTransactions, () => current.end(producer, first));
    await succeed(() => current.addPartition(producer));
    if (first === "abort") await current.produce(producer, 1, "T2");
    await succeed(() => current.produce(producer, 1, "T2"));
    assertEquals(await old.end(producer, first), concurrentTransactions);
    const unused = await cluster.connect();
    assertEquals(await unused.end(producer, first), concurrentTransactions);
    await succeed(() => current.end(producer, second));
    assertEquals(await cluster.committed(), [first === "commit" ? "T1" : "T2"]);
  }
});

Deno.test("a delayed abort of a transaction that never opened does not end the next one", async () => {
  const { old, current, producer } = await start();
  await succeed(() => old.end(producer, "abort"), () => current.end(producer, "abort"));
  await succeed(() => current.addPartition(producer));
  assertEquals(await old.end(producer, "abort"), concurrentTransactions);
  assertEquals(await current.stateOf(producer), "Ongoing");
});

Deno.test("delayed requests open no transaction, even if one is queued behind the other", async () => {
  const { cluster, old, current, producer } = await start();
  await succeedOnRetry(concurrentTransactions, () => current.end(producer, "commit"));
  assertEquals(await old.addPartition(producer), concurrentTransactions);
  assertEquals(await old.addOffsets(producer), concurrentTransactions);
  await cluster.time.run(2_000);
  assertEquals(await current.stateOf(producer), "CompleteCommit");

  await succeed(() => current.addPartition(producer));
  const send = () => old.client.send("EndTxn", 3, { ...producer, committed: true });
  const pipelined = async () => {
    const [readFirst, readSecond] = [await send(), await send()];
    return [(await readFirst()).errorCode, (await readSecond()).errorCode];
  };
  const codes = await cluster.time.settle(pipelined());
  assertEquals(codes, [concurrentTransactions, concurrentTransactions]);
});

Deno.test("tickets stay valid when the coordinator's leader changes", async () => {
  const { cluster, producer } = await start();
  const coordinator = cluster.coordinatorOf(producer);
  const connection = await cluster.connect(cluster.otherThan(coordinator));
  await succeed(() => connection.addPartition(producer), () => connection.end(producer, "commit"));
  await succeed(() => connection.addOffsets(producer), () => connection.sendOffset(producer, 1));
  coordinator.stop("kill");
  await cluster.time.run(3_000);
  await succeed(() => connection.sendOffset(producer, 2), () => connection.end(producer, "commit"));
  await succeed(() => connection.addOffsets(producer), () => connection.sendOffset(producer, 3));
  assertEquals(await connection.committedOffset(), 2);
});

Deno.test("a client that asks for the coordinator before each request is never rejected", async () => {
  const { cluster, producer } = await start();
  const requests = ["end", "addOffsets", "end"] as const;
  for (const [at, broker] of cluster.time.deployment.brokers.entries()) {
    const connection = await cluster.connect(broker);
    const key = producer.transactionalId;
    const { host, port } = await connection.ask("FindCoordinator", 2, { key, keyType: 1 });
    assertEquals(`${host}:${port}`, broker.address);
    await succeed(() => connection[requests[at]](producer, "commit"));
  }
});

Deno.test("a delayed TxnOffsetCommit replaces no later offset, and outlives no abort", async () => {
  const { cluster, old, current, producer } = await start();
  await succeed(() => old.addOffsets(producer), () => old.sendOffset(producer, 5));
  await succeedOnRetry(coordinatorLoadInProgress, () => current.sendOffset(producer, 10));
  await succeed(() => current.addOffsets(producer), () => current.end(producer, "commit"));
  await succeed(() => current.addOffsets(producer), () => current.sendOffset(producer, 20));
  assertEquals(await old.sendOffset(producer, 10), coordinatorLoadInProgress);
  await succeed(() => current.end(producer, "commit"));
  assertEquals(await current.committedOffset(), 20);

  const last = await cluster.connect();
  await succeed(() => current.addOffsets(producer), () => current.end(producer, "abort"));
  await succeedOnRetry(concurrentTransactions, () => last.addOffsets(producer));
  assertEquals(await current.sendOffset(producer, 30), coordinatorLoadInProgress);
  const other = { partition: 1, version: 1 };
  await succeedOnRetry(unknownTopicOrPartition, () => last.sendOffset(producer, 7, other));
  await succeed(() => last.end(producer, "commit"));
  assertEquals([await last.committedOffset(0), await last.committedOffset(1)], [20, 7]);
});

Deno.test("a delayed batch of an aborted transaction does not join a later one", async () => {
  const { cluster, old, current, producer } = await start();
  await succeedOnRetry(concurrentTransactions, () => current.end(producer, "abort"));
  await succeed(() => current.addPartition(producer));
  assertEquals(await old.produce(producer, 1, "T1 late"), notEnoughReplicas);
  await succeedOnRetry(notEnoughReplicas, () => current.produce(producer, 1, "T2"));
  await succeed(() => current.end(producer, "commit"), () => current.addPartition(producer));
  assertEquals(await old.produce(producer, 2, "T1 later"), notEnoughReplicas);
  await succeed(() => current.produce(producer, 2, "T3"), () => current.end(producer, "commit"));
  assertEquals(await cluster.committed(), ["T2", "T3"]);
});

Deno.test("the next leader of a partition rejects a batch from before the abort", async () => {
  const { cluster, old, producer } = await start();
  await succeed(() => old.end(producer, "abort"), () => old.addPartition(producer));
  cluster.leaderOf(TOPIC, 0).stop("kill");
  await cluster.time.run(3_000);
  const next = await cluster.connect();
  assertEquals(await next.produce(producer, 1, "T1 late"), notEnoughReplicas);
});

Deno.test("a batch that reuses the sequence numbers of an aborted one is stored", async () => {
  for (const version of [9, KAFKAJS]) {
    const { cluster, old: connection, producer } = await start();
    await succeed(() => connection.produce(producer, 1, "T1 again", version));
    await succeed(() => connection.end(producer, "abort"), () => connection.addPartition(producer));
    await succeedOnRetry(notEnoughReplicas, () => connection.produce(producer, 0, "a", version));
    await succeed(() => connection.produce(producer, 1, "b", version));
    await succeed(() => connection.produce(producer, 1, "b", version));
    await succeed(() => connection.end(producer, "commit"));
    assertEquals(await cluster.committed(), ["a", "b"]);
  }
});

Deno.test("a batch is not acknowledged as a duplicate from an earlier transaction", async () => {
  const { old: connection, producer } = await start();
  await succeed(() => connection.end(producer, "commit"), () => connection.addPartition(producer));
  assertEquals(await connection.produce(producer, 0, "T2"), outOfOrderSequenceNumber);
});

Deno.test("kafkajs needs no retry after an abort, and notices a delayed batch", async () => {
  const { cluster, old: connection, producer } = await start();
  const produce = (sequence: number, value: string) =>
    connection.produce(producer, sequence, value, KAFKAJS);
  await succeed(() => connection.end(producer, "abort"), () => connection.addPartition(producer));
  await succeed(() => produce(1, "T2"));
  assertEquals(await produce(1, "T2"), kafkaError.none, "a retry is acknowledged");
  await succeed(() => connection.end(producer, "commit"));
  await succeed(() => connection.addPartition(producer), () => connection.end(producer, "abort"));
  await succeed(() => connection.addPartition(producer), () => produce(2, "T3 late"));
  assertEquals(await produce(2, "T4"), outOfOrderSequenceNumber);
  await succeed(() => connection.end(producer, "abort"));
  assertEquals(await cluster.committed(), ["T2"]);
});

Deno.test("as in Kafka, an abort does not excuse a gap in the sequence numbers of an epoch", async () => {
  const { old: connection, producer } = await start();
  await succeed(() => connection.end(producer, "abort"), () => connection.addPartition(producer));
  assertEquals(await connection.produce(producer, 2, "T2"), notEnoughReplicas);
  assertEquals(await connection.produce(producer, 2, "T2"), outOfOrderSequenceNumber);
});

Deno.test("the ticket of a rejection serves only a retry that is read after the response", () => {
  const tickets = new ConnectionTickets();
  tickets.forNextRequest().grant("id", "new", "commit");
  const queued = tickets.forNextRequest();
  tickets.countResponse();
  assertEquals(queued.present("id", "commit"), NO_TICKET);
  assertEquals(tickets.forNextRequest().present("id", "abort"), NO_TICKET);
  assertEquals(tickets.forNextRequest().present("id", "commit"), "new");
  assertEquals(tickets.forNextRequest().present("id", "abort"), "new", "the retry has proved it");
});
