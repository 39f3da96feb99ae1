/**
 * These tests run unmodified Kafka Streams and Kafka Connect, with their default settings, on a
 * cluster that loses a broker.
 */

import { assertEquals, assertMatch } from "@std/assert";
import { join } from "@std/path";
import { settled } from "../../e2e/group_members.ts";
import { eventually, skippedIf } from "../../../tools/harness/harness.ts";
import { numberedLines, QueueCluster } from "../../../tools/harness/queue_cluster.ts";
import { Connect } from "./connect.ts";
import { findJavaPrograms, START_MS, waitForCount } from "./java.ts";
import { IS_FULL_SWEEP } from "../../runner/sweeps.ts";

const java = await findJavaPrograms();
const withJava = skippedIf(java === null);

// CI runs the same program with `exactly_once_v2`, in kafka_transactions_test.ts.
if (IS_FULL_SWEEP) {
  withJava.test("Kafka Streams counts words and windows, and restores its state", async (harness) => {
    const cluster = await QueueCluster.started(harness, { managers: 1 });
    const servers = cluster.brokerAddresses;
    const count = () =>
      harness.startCommand(...java!, "WordCount", servers, harness.temporaryDirectory());
    await cluster.createTopic("lines", 3);
    await cluster.createTopic("totals");
    await cluster.runOk(["produce", "lines"], "a b a\nb c\na\n");
    const first = count();
    await waitForCount(first, /^a 3 3 restored 0$/);
    await first.endInput();
    assertEquals(await first.status(START_MS), 0);
    await cluster.brokers[0].process.kill();
    await cluster.runOk(["produce", "lines"], "a c\na\n");
    const again = count();
    await waitForCount(again, /^a 5 5 restored [1-9]\d*$/);
    await again.endInput();
    assertEquals(await again.status(START_MS), 0);
  });
}

// CI kills a program of Java's clients and a broker with Kafka Streams.
if (IS_FULL_SWEEP) {
  withJava.test("Kafka Connect moves lines from file to file, and resumes after kill -9", async (harness) => {
    const cluster = await QueueCluster.started(harness, { managers: 1 });
    const servers = cluster.brokerAddresses;
    const connect = new Connect(harness, java!, servers);
    const lines = async (count: number) => {
      await eventually(`${count} lines`, () => connect.arrived.length >= count, START_MS);
      assertEquals(connect.arrived.sort(), numberedLines(0, count).sort());
    };
    const worker = connect.startWorker();
    connect.add(numberedLines(0, 10));
    await connect.addConnectors();
    await lines(10);
    await eventually("its offset", async () => {
      return (await connect.request("GET", "/source/offsets")).includes('"line":10');
    }, START_MS);
    await worker.kill();
    await cluster.brokers[0].process.kill();
    connect.add(numberedLines(10, 10));
    connect.startWorker();
    await lines(20);
  });
}

withJava.test("consumers have the servers assign partitions, while a broker is killed", async (harness) => {
  const cluster = await QueueCluster.started(harness, { managers: 1 });
  const servers = cluster.brokerAddresses;
  const properties = join(harness.temporaryDirectory(), "consumer.properties");
  const settings = ["group.protocol=consumer", "auto.offset.reset=earliest"];
  Deno.writeTextFileSync(properties, settings.join("\n"));
  const ofGroup = ["--bootstrap-server", servers, "--group", "g", "--command-config", properties];
  const consume = () =>
    harness.startCommand(
      ...java!,
      "org.apache.kafka.tools.consumer.ConsoleConsumer",
      ...ofGroup,
      "--topic",
      "t",
    );
  await cluster.createTopic("t", 6);
  let sent = 0;
  const produce = async () => {
    const lines = Array.from({ length: 300 }, (_, at) => `${sent + at}\n`).join("");
    await cluster.runOk(["produce", "t"], lines);
    sent += 300;
  };
  const consumers = [consume(), consume()];
  const seen = () => new Set(consumers.flatMap((one) => one.lines("stdout")));
  const allSeen = () => eventually("every message", () => seen().size === sent, START_MS);
  const shared = (count: number) =>
    eventually(`${count} members`, () => settled(cluster, "g", count), START_MS);
  await produce();
  await shared(2);
  await produce();
  await allSeen();
  const tool = "org.apache.kafka.tools.consumer.group.ConsumerGroupCommand";
  const described = harness.startCommand(...java!, tool, ...ofGroup, "--describe", "--state");
  assertEquals(await described.status(START_MS), 0, described.text("stderr"));
  assertMatch(described.text("stdout"), /uniform +Stable .*2/);
  await cluster.brokers[0].process.kill();
  await produce();
  await allSeen();
  consumers[0].signal("SIGTERM");
  await consumers[0].status(START_MS);
  await shared(1);
  await produce();
  await allSeen();
  const lines = consumers.flatMap((one) => one.lines("stdout"));
  assertEquals(lines.length, sent, "each message came once");
});
