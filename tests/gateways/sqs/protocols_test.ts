/** This test uses one queue through SQS, the command line, the job list and Kafka's protocol. */

import { assertEquals, assertObjectMatch } from "@std/assert";
import { HIGHEST_LEVEL } from "../../../lib/base/levels.ts";
import { utf8 } from "../../../lib/base/encoding/bytes.ts";
import { recordsOf } from "../../../lib/protocol/batch/batch_reader.ts";
import { CliDriver } from "../../coordinator/jobs/model/drivers/cli.ts";
import { namesOf } from "../../coordinator/jobs/model/drivers/driver.ts";
import { HttpDriver } from "../../coordinator/jobs/model/drivers/http.ts";
import { KafkaDriver } from "../../coordinator/jobs/model/drivers/kafka.ts";
import { JobCluster } from "../../coordinator/jobs/model/job_cluster.ts";
import { RawKafkaClient } from "../kafka/client.ts";
import { Endpoint } from "./sqs_world.ts";

const names = namesOf({ isQueue: true, ordered: false });
const { topic } = names;

/** Returns the messages that the partition's leader serves to a Kafka consumer. */
async function fetchThroughKafka({ addresses, program }: JobCluster) {
  const records = [];
  for (const address of addresses) {
    using client = await RawKafkaClient.connect(address, program.sockets);
    const [partition] = await client.fetch(0, { topic });
    if (partition.errorCode === 0) records.push(...recordsOf(partition.records!));
  }
  return records;
}

async function crossProtocols(cluster: JobCluster): Promise<void> {
  const { program, addresses, partitionOf } = cluster;
  const context = { program, addresses, names, partitionOf };
  const [sqs, cli] = [new Endpoint(cluster.virtual, 0), new CliDriver(context)];
  const { operator } = new HttpDriver(context);
  const listed = async () => (await operator.list()).map(({ name, state }) => `${name} ${state}`);
  const QueueUrl = await sqs.create(topic);
  const MessageAttributes = { unit: { DataType: "String", StringValue: "€" } };
  const message = { MessageBody: "from_sqs é", MessageGroupId: "shop", MessageAttributes };
  await sqs.ok("SendMessage", { QueueUrl, ...message });

  const [consumed] = await cli.run(`consume ${topic}`);
  assertObjectMatch(consumed, { key: "shop", value: "from_sqs é" });
  const [fetched] = await fetchThroughKafka(cluster);
  const headers = [{ key: "unit", value: utf8("€") }];
  assertObjectMatch(fetched, { key: utf8("shop"), value: utf8("from_sqs é"), headers });

  const job = { bytes: 0, id: null, priority: "normal", delayMs: 0, ttlMs: null } as const;
  await cli.send({ ...job, name: "from_cli", key: "a" });
  await new KafkaDriver(context).send({ ...job, name: "from_kafka", key: "b" });
  assertEquals(await listed(), ["from_sqs ready", "from_cli ready", "from_kafka ready"]);
  const received = await sqs.receive(QueueUrl);
  assertEquals(
    received.map(({ Body, Attributes }) => [Body, Attributes!.MessageGroupId]),
    [["from_sqs é", "shop"], ["from_cli", "a"], ["from_kafka", "b"]],
  );
  await sqs.ok("DeleteMessage", { QueueUrl, ReceiptHandle: received[1].ReceiptHandle });
  assertEquals(await listed(), ["from_sqs running", "from_kafka running"]);
}

Deno.test("sqs: one queue serves every protocol", async () => {
  const cluster = await JobCluster.start(1, HIGHEST_LEVEL, names);
  await cluster.virtual.settle(crossProtocols(cluster), 60_000);
});
