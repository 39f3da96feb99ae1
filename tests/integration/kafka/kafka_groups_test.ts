/** These tests check consumer groups whose members are third-party Kafka clients. */

import { assert, assertEquals, assertMatch } from "@std/assert";
import { join } from "@std/path";
import { allCommitted, describeGroup, settled } from "../../e2e/group_members.ts";
import { eventually, type Harness, processes, skippedIf } from "../../../tools/harness/harness.ts";
import { kafkaOf, withAdmin } from "./kafkajs_client.ts";
import { installedClients, startConsumer } from "./kafka_consumers.ts";
import { QueueCluster } from "../../../tools/harness/queue_cluster.ts";
import { sweepCases } from "../../runner/sweeps.ts";

const PARTITIONS = 6;
/** The time limit, which includes the session timeout after which a killed member is removed. */
const TIMEOUT_MS = 90_000;

async function withProducer(cluster: QueueCluster) {
  await cluster.createTopic("t", PARTITIONS);
  const servers = cluster.brokerAddresses;
  let sent = 0;
  const produce = async (count: number) => {
    // The keys spread the messages over all partitions.
    const lines = Array.from({ length: count }, (_, at) => `key ${sent + at}:value\n`).join("");
    await cluster.runOk(["produce", "t", "--key-separator", ":"], lines);
    sent += count;
  };
  return { cluster, servers, produce, sent: () => sent };
}

/**
 * Starts a member for each name in `clients`, kills the first, and checks that the others take
 * over.
 */
async function shareAndReplace(
  harness: Harness,
  { cluster, servers, produce, sent }: Awaited<ReturnType<typeof withProducer>>,
  group: string,
  clients: readonly string[],
): Promise<void> {
  await produce(300);
  const members = clients.map((client) => startConsumer(harness, client, servers, group));
  const seen = () => new Set(members.flatMap((member) => member.lines("stdout")));
  const allSeen = () => eventually("every message", () => seen().size === sent(), TIMEOUT_MS);
  await settled(cluster, group, clients.length);
  await produce(300);
  await allSeen();
  assert(members.every((member) => member.lines("stdout").length > 0), "each has a share");
  const [killed, ...others] = members;
  await killed.kill();
  await produce(300);
  await allSeen();
  await settled(cluster, group, others.length);
  await allCommitted(cluster, group);
  await Promise.all(others.map((member) => member.kill()));
}

const present = installedClients();
const confluent = present.get("python3-confluent-kafka");
const withSeveral = skippedIf(present.size < 2);
const withConfluent = skippedIf(!confluent);

withSeveral.test("members of three Kafka clients share a group; one that is killed is replaced", async (harness) => {
  const world = await withProducer(await QueueCluster.started(harness, { managers: 1 }));
  await shareAndReplace(harness, world, "g", [...present.keys()]);
});

processes.test("three members of each Kafka client share a group; one that is killed is replaced", async (harness) => {
  // The test above has a member of each of the other clients.
  const clients = sweepCases(
    [...present.keys(), "kafkajs"],
    (client) => client === "kafkajs",
  );
  const world = await withProducer(await QueueCluster.oneServer(harness));
  for (const client of clients) {
    await shareAndReplace(harness, world, `group-of-${client}`, [client, client, client]);
  }
});

withConfluent.test("a group of fifty members assigns its partitions, and reassigns them when a member leaves", async (harness) => {
  const cluster = await QueueCluster.oneServer(harness);
  await cluster.createTopic("crowd", 50);
  const connection = JSON.stringify({ servers: cluster.bootstrap, login: null });
  const program = join(import.meta.dirname!, "confluent_client.py");
  const crowd = harness.startCommand(confluent!, program, "crowd", connection, "crowd", "50");
  const { text } = await crowd.line("stdout", /^50 members: /, { timeoutMs: TIMEOUT_MS });
  assertMatch(text, /^50 members: [\d.]+ s, 49 members: [\d.]+ s$/);
});

processes.test("kafkajs resumes at the committed offsets, even while a broker and a manager are killed", async (harness) => {
  const { cluster, servers, produce, sent } = await withProducer(
    await QueueCluster.started(harness),
  );
  await produce(200);
  const seen = new Set<string>();
  const kafka = kafkaOf(servers);
  const fetches = { maxWaitTimeInMs: 500 };
  const consumer = kafka.consumer({ groupId: "js", heartbeatInterval: 500, ...fetches });
  harness.defer(() => consumer.disconnect());
  await consumer.connect();
  await consumer.subscribe({ topic: "t", fromBeginning: true });
  await consumer.run({
    autoCommitInterval: 200,
    eachMessage: ({ partition, message }) => {
      seen.add(`${partition} ${message.offset}`);
      return Promise.resolve();
    },
  });
  const allSeen = () => eventually("every message", () => seen.size === sent(), TIMEOUT_MS);
  await allSeen();
  await cluster.brokers[0].process.kill();
  await (await cluster.leadingManager()).process.kill();
  await produce(200);
  await allSeen();
  await allCommitted(cluster, "js");
  // kafkajs hangs if it is stopped while it changes the set of brokers that it fetches from. At the
  // start of a fetch, it has just checked that the set is unchanged.
  await new Promise((resolve) => consumer.on(consumer.events.FETCH_START, resolve));
  await consumer.stop();
  // kafkajs sends LeaveGroup only once, so a new coordinator may have to wait for the session
  // timeout.
  const isEmpty = async () => (await describeGroup(cluster, "js")).members.length === 0;
  await eventually("the group to be empty", isEmpty);
  await produce(50);
  const rest = await cluster.runOk(["consume", "t", "--group", "js"]);
  assertEquals(rest.split("\n").length - 1, 50, "trilog's own client goes on there");
  await cluster.runOk(["group", "reset", "js", "--topic", "t", "--to", "earliest"]);
  const expected = { groupId: "js", topics: ["t"] };
  const [{ partitions }] = await withAdmin(kafka, (admin) => admin.fetchOffsets(expected));
  assertEquals(partitions.length, PARTITIONS);
  assert(partitions.every(({ offset }) => offset === "0"));
});
