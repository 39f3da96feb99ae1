/**
 * This test moves a topic and a group from a real Kafka. It takes its commands and MirrorMaker's
 * configuration from docs/kafka.md. Only `deno task suite kafka` runs it.
 */

import { assert, assertEquals } from "@std/assert";
import { join } from "@std/path";
import { classPath } from "../../../../tools/bench/peers/kafka_clients.ts";
import { waitForPorts } from "../../../../tools/bench/peers/peer.ts";
import {
  eventually,
  freePort,
  type Harness,
  ROOT,
  skippedIf,
} from "../../../../tools/harness/harness.ts";
import { asText, numberedLines } from "../../../../tools/harness/queue_cluster.ts";
import { findProgram, outputOf } from "../../../../tools/harness/programs.ts";
import { RawKafkaClient } from "../../../gateways/kafka/client.ts";
import { startKafka } from "../differential/servers.ts";
import { findJavaPrograms, START_MS } from "../java.ts";

const PAGE = Deno.readTextFileSync(join(ROOT, "docs/kafka.md")).split(/^## /m)
  .find((section) => section.startsWith("Moving from Kafka"))!;
/** The classes that Kafka's scripts start. Maven provides the libraries without the scripts. */
const TOOLS = {
  "kafka-configs.sh": "org.apache.kafka.tools.ConfigCommand",
  "kafka-consumer-groups.sh": "org.apache.kafka.tools.consumer.group.ConsumerGroupCommand",
} as const;
const MIRROR_MAKER = "org.apache.kafka.connect.mirror.MirrorMaker";

const java = await findJavaPrograms("mirror");
const kcat = findProgram("kcat", ["kcat"], ["-V"]);

/** Returns the arguments of each command of `page` that starts with `program`. */
function argumentsOf(page: string, program: string): string[][] {
  return page.split("\n").map((line) => line.trim().split(" "))
    .filter(([first]) => first === program).map((words) => words.slice(1));
}

async function runTool(page: string, script: keyof typeof TOOLS): Promise<string> {
  const jvm = [java![0], "-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1", ...await classPath()];
  return await outputOf([...jvm, TOOLS[script], ...argumentsOf(page, script)[0]]);
}

/** Creates a topic whose message limit is higher than trilog accepts. */
async function createOrders(address: string): Promise<void> {
  using client = await RawKafkaClient.connect(address);
  const configs = [{ name: "max.message.bytes", value: "50000000" }];
  const topic = {
    name: "orders",
    numPartitions: 2,
    replicationFactor: 1,
    assignments: [],
    configs,
  };
  const { topics } = await client.ask("CreateTopics", 4, { topics: [topic], timeoutMs: START_MS });
  assertEquals(topics[0].errorCode, 0);
}

async function produce(harness: Harness, address: string, partition: number, lines: string[]) {
  const words = ["-P", "-b", address, "-t", "orders", "-p", `${partition}`];
  const limit = ["-X", "message.max.bytes=3000000"];
  const { code, stderr } = await harness.runWith(kcat!, [...words, ...limit], asText(lines));
  assertEquals(code, 0, stderr);
}

/** Returns the sorted lines that kcat prints until it reaches the end of each partition. */
async function read(address: string, ...words: string[]): Promise<string[]> {
  const text = await outputOf([kcat!, "-b", address, "-qe", ...words]);
  return text.split("\n").filter((line) => line !== "").sort();
}

const consume = (address: string) =>
  read(address, "-X", "auto.offset.reset=earliest", "-G", "billing", "orders");
const messagesOf = (address: string) => read(address, "-C", "-t", "orders", "-f", "%p %o %T %s\n");

async function hasSameLastMessages(page: string): Promise<boolean> {
  const [source, target] = await Promise.all(
    argumentsOf(page, "kcat").map((words) => outputOf([kcat!, ...words])),
  );
  assertEquals(target.split(",").sort(), source.split(",").sort());
  return source !== "";
}

skippedIf(java === null || kcat === null).test(
  "MirrorMaker moves topics and groups",
  async (harness) => {
    const port = freePort();
    const trilog = `127.0.0.1:${port}`;
    const [server] = argumentsOf(PAGE, "trilog");
    harness.start(...server, "--listen", trilog, "--data", harness.temporaryDirectory());
    const [kafka] = await Promise.all([startKafka(harness), waitForPorts([port])]);
    const page = PAGE.replaceAll("kafka-1:9092", kafka).replaceAll("trilog-1:9001", trilog);
    await createOrders(kafka);
    await produce(harness, kafka, 0, [...numberedLines(0, 100), "x".repeat(2_000_000)]);
    await produce(harness, kafka, 1, numberedLines(100, 30));

    await runTool(page, "kafka-configs.sh");
    const file = harness.temporaryPath(argumentsOf(page, "connect-mirror-maker.sh")[0][0]);
    Deno.writeTextFileSync(file, /```properties\n(.*?)```/s.exec(page)![1]);
    const mirror = harness.startCommand(...java!, MIRROR_MAKER, file);
    assertEquals((await consume(kafka)).length, 131);
    // Reading the topic before MirrorMaker has created it would create it with trilog's defaults.
    await mirror.line("stderr", /Created remote topic orders/, { timeoutMs: START_MS });
    const late = numberedLines(130, 50);
    await produce(harness, kafka, 0, late);
    assertEquals(await consume(kafka), late.toSorted());

    await eventually("the last messages", () => hasSameLastMessages(page), START_MS);
    await eventually("the group to have no lag", async () => {
      const table = await runTool(page, "kafka-consumer-groups.sh");
      return /billing +orders +0 +151 +151 +0 /.test(table) && /orders +1 +30 +30 +0 /.test(table);
    }, START_MS);
    assert(!mirror.text("stderr").includes("Could not create topic"));
    await mirror.terminate(START_MS);

    assertEquals(await messagesOf(trilog), await messagesOf(kafka));
    await produce(harness, trilog, 1, ["new"]);
    assertEquals(await consume(trilog), ["new"]);
    const topic = await harness.runOk([
      "topic",
      "describe",
      "orders",
      "--json",
      "--bootstrap",
      trilog,
    ]);
    assertEquals(JSON.parse(topic).retentionMs, 7 * 86_400_000);
  },
);
