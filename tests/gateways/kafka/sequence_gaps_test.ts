/**
 * These tests check that an idempotent producer gets error 45 only for its oldest unacknowledged
 * batch. For any other, librdkafka would raise its epoch and store earlier batches again.
 */

import { assertEquals } from "@std/assert";
import { utf8 } from "../../../lib/base/encoding/bytes.ts";
import { HIGHEST_LEVEL, SERVED_LEVEL } from "../../../lib/base/levels.ts";
import { FIRST_KAFKA_PRODUCER_ID } from "../../../lib/protocol/batch/batch_header.ts";
import { BatchBuilder } from "../../../lib/protocol/batch/batch_writer.ts";
import { kafkaError } from "../../../lib/gateways/kafka/wire/error_codes.ts";
import { DELAYED_COPY_MS } from "../../../lib/gateways/kafka/produce/sequence_gaps.ts";
import { VirtualCluster } from "../../support/virtual_cluster.ts";
import { produceRequest, RawKafkaClient } from "./client.ts";

const {
  none: OK,
  notEnoughReplicas: RETRY,
  outOfOrderSequenceNumber: GAP,
  duplicateSequenceNumber: DUPLICATE,
} = kafkaError;

function batch(baseSequence: number, producerEpoch: number): Uint8Array {
  const builder = new BatchBuilder();
  builder.add(null, utf8(`${baseSequence}`), 1_000);
  return builder.finish({ producerId: FIRST_KAFKA_PRODUCER_ID, producerEpoch, baseSequence });
}

/** Starts a cluster that has stored the producer's batch 0. */
async function start(level = HIGHEST_LEVEL) {
  const time = await VirtualCluster.start(1, { managers: 1, brokers: 3 }, level);
  await time.settle(time.createTopic("g"));
  await time.run(2_000);
  const { address } = time.deployment.brokers
    .find(({ broker }) => broker?.servedReplica("g", 0)?.replica.isLeader);
  /** Returns a function that pipelines batches on one connection, and returns their error codes. */
  const connect = async (clientSoftwareName: string | null = "librdkafka") => {
    const client = await time.settle(RawKafkaClient.connect(address, time.program.sockets));
    const software = { clientSoftwareName, clientSoftwareVersion: "2.0.2" };
    if (clientSoftwareName !== null) await time.settle(client.ask("ApiVersions", 3, software));
    const send = async (sequences: number[], epoch: number) => {
      const [reads, codes] = [[], []];
      for (const sequence of sequences) {
        reads.push(await client.send("Produce", 7, produceRequest(batch(sequence, epoch))));
      }
      for (const read of reads) {
        codes.push((await read()).responses[0].partitionResponses[0].errorCode);
      }
      return codes;
    };
    return (sequences: number[], epoch = 0) => time.settle(send(sequences, epoch));
  };
  const send = await connect();
  assertEquals(await send([0]), [OK]);
  return { time, connect, send };
}

for (let level = SERVED_LEVEL; level <= HIGHEST_LEVEL; level += 1) {
  Deno.test(`a gap is retried while an earlier batch may come, and then ends (level ${level})`, async () => {
    const { send } = await start(level);
    assertEquals(await send([3, 4]), [RETRY, RETRY]);
    assertEquals(await send([1, 3, 4]), [OK, RETRY, RETRY]);
    assertEquals(await send([1, 2, 3, 4]), [OK, OK, OK, OK]);

    assertEquals(await send([7, 8]), [RETRY, RETRY]);
    assertEquals([await send([7, 8]), await send([7, 8])], [[GAP, RETRY], [GAP, RETRY]]);
    assertEquals(await send([8]), [GAP], "after the client has abandoned batch 7");
    assertEquals(await send([0], 1), [OK]);
  });
}

Deno.test("a batch that overtakes the first one of a new epoch is retried", async () => {
  const { send } = await start();
  assertEquals([await send([1], 1), await send([0, 1], 1)], [[RETRY], [OK, OK]]);
});

Deno.test("a copy on another connection counts as a retry only when it cannot be delayed", async () => {
  const { time, connect, send } = await start();
  assertEquals([await (await connect())([3]), await send([3])], [[RETRY], [RETRY]]);
  await time.run(DELAYED_COPY_MS);
  assertEquals(await (await connect())([3]), [GAP]);
});

Deno.test("kafkajs, whose retries can move messages, is told of a gap at once", async () => {
  const { connect } = await start();
  assertEquals(await (await connect(null))([3]), [GAP]);
});

Deno.test("the Java client's retry succeeds although five later batches are stored", async () => {
  const { connect } = await start();
  const send = await connect("apache-kafka-java");
  assertEquals(await send([1, 2, 3, 4, 5]), [OK, OK, OK, OK, OK]);
  assertEquals(await send([0, 1, 7]), [DUPLICATE, OK, RETRY]);
  assertEquals(await send([0], 1), [OK]);
  assertEquals(await send([2], 1), [RETRY]);
});
