/**
 * These tests run every command-line tool of Kafka 4.4 that the reference lists as working, without
 * modification.
 */

import { assertEquals } from "@std/assert";
import { join } from "@std/path";
import { skippedIf } from "../../../tools/harness/harness.ts";
import { QueueCluster } from "../../../tools/harness/queue_cluster.ts";
import { readReadmeTable } from "../../../tools/harness/readme_table.ts";
import { findJavaPrograms } from "./java.ts";

const TOOLS = 31;
/** The time limit for all tools together, which allows for a busy machine. */
const TIMEOUT_MS = 400_000;

/**
 * For each tool, its class with arguments and its expected output. Later tools read what earlier
 * tools write.
 */
const commands: Readonly<Record<string, readonly [line: string, printed: RegExp]>> = {
  "topics": ["TopicCommand --create --topic t --partitions 1", /Created topic t/],
  "producer-perf-test": [
    "ProducerPerformance --topic t --num-records 100 --record-size 10 --throughput -1",
    /100 records sent/,
  ],
  // The following tools continue in this share group with the messages that are written for them.
  "verifiable-share-consumer": [
    "VerifiableShareConsumer --topic t --group-id s --offset-reset-strategy earliest --max-messages 9",
    /records_consumed/,
  ],
  "console-producer": ["ConsoleProducer --topic t", /^(?!.*Exception)/s],
  "console-share-consumer": [
    "consumer.ConsoleShareConsumer --topic t --group s --max-messages 1",
    /a line\n[^]*Processed a total of 1 messages/,
  ],
  // The console consumer's output includes these messages.
  "verifiable-producer": ["VerifiableProducer --topic t --max-messages 5", /startup_complete/],
  "share-consumer-perf-test": [
    "ShareConsumerPerformance --topic t --group s --num-records 5",
    /data\.consumed/,
  ],
  "console-consumer": [
    "consumer.ConsoleConsumer --topic t --group g --from-beginning --max-messages 106",
    /a line\n[^]*Processed a total of 106 messages/,
  ],
  "consumer-perf-test": ["ConsumerPerformance --topic t --num-records 50", /data\.consumed/],
  "verifiable-consumer": [
    "VerifiableConsumer --topic t --group-id v --max-messages 5",
    /partitions_assigned/,
  ],
  "e2e-latency": [
    "EndToEndLatency --topic t --num-records 10 --producer-acks 1 --record-size 20",
    /Avg latency/,
  ],
  "get-offsets": ["GetOffsetShell --topic t", /t:0:116/],
  "consumer-groups": ["consumer.group.ConsumerGroupCommand --describe --group g", /g +t +0 +106/],
  "groups": ["GroupsCommand --list", /g +Classic +consumer/],
  "streams-application-reset": ["StreamsResetter --application-id a --input-topics t", /Done/],
  "delete-records": ["DeleteRecordsCommand --offset-json-file FILE", /low_watermark: 5\n/],
  "configs": ["ConfigCommand --describe --all --topic t", /cleanup\.policy=delete/],
  "client-metrics": ["ClientMetricsCommand --list", /^(?!.*Exception)/s],
  "reassign-partitions": ["reassign.ReassignPartitionsCommand --list", /No partition reassign/],
  "leader-election": [
    "LeaderElectionCommand --election-type preferred --all-topic-partitions",
    /^(?!.*Exception)/s,
  ],
  "broker-api-versions": ["BrokerApiVersionsCommand", /Produce\(0\): 0 to 13 \[usable: 13\]/],
  "cluster": ["ClusterTool cluster-id", /Cluster ID: \w+/],
  "features": ["FeatureCommand describe", /^(?!.*Exception)/s],
  "log-dirs": ["LogDirsCommand --describe", /"partition":"t-0","size":[1-9]/],
  "metadata-quorum": ["MetadataQuorumCommand describe --status", /CurrentVoters:.*CONTROLLER/],
  // Kafka also refuses this by default, because it has no authorizer.
  "acls": ["AclCommand --list", /the cluster has no users/],
  "transactions": ["TransactionsCommand list", /TransactionalId/],
  "streams-groups": ["streams.StreamsGroupCommand --list", /^(?!.*Exception)/s],
  "share-groups": [
    "consumer.group.ShareGroupCommand --describe --group s",
    /s +t +0 +\d+ +\d+/,
  ],
};

Deno.test("docs/reference/kafka.md names all tools, and each that works is started", () => {
  const named = readReadmeTable(
    "kafka",
    join(import.meta.dirname!, "../../../docs/reference/kafka.md"),
  )
    .flatMap(([, , , tools]) => tools.split(", ")).filter((one) => one !== "");
  assertEquals(named.length, TOOLS);
  const working = named.filter((one) => !one.startsWith("("));
  assertEquals(working.sort(), Object.keys(commands).sort());
});

const java = await findJavaPrograms();
const withJava = skippedIf(java === null);

withJava.test("Kafka's tools work at their defaults", async (harness) => {
  const cluster = await QueueCluster.started(harness, { managers: 1 });
  const file = join(harness.temporaryDirectory(), "records.json");
  const partitions = [{ topic: "t", partition: 0, offset: 5 }];
  Deno.writeTextFileSync(file, JSON.stringify({ partitions, version: 1 }));
  const tools = harness.startCommand(...java!, "Tools");
  const server = ["--bootstrap-server", cluster.brokers[0].address];
  for (const [line] of Object.values(commands)) {
    const words = line.split(" ").map((word) => word === "FILE" ? file : word);
    // Only ClusterTool expects the server address after its subcommand.
    words.splice(words[0] === "ClusterTool" ? 2 : 1, 0, ...server);
    await tools.write(words.join("\t") + "\n");
  }
  await tools.endInput();
  assertEquals(await tools.status(TIMEOUT_MS), 0);
  const printed = tools.lines("stdout").join("\n").split(/^status \d+$/m);
  const failed = Object.entries(commands).flatMap(([name, [, expected]], at) =>
    expected.test(printed[at]) ? [] : [[name, printed[at]]]
  );
  assertEquals(failed, []);
});
