/**
 * These tests check that Kafka clients log in as users of the cluster and get those users'
 * permissions.
 */

import { assert, assertEquals, assertStringIncludes } from "@std/assert";
import { join } from "@std/path";
import {
  eventually,
  type Harness,
  processes,
  type ProcessResult,
} from "../../../tools/harness/harness.ts";
import { kafkaOf, withAdmin } from "./kafkajs_client.ts";
import { installedClients } from "./kafka_consumers.ts";
import { QueueCluster } from "../../../tools/harness/queue_cluster.ts";

/** A script that sends one message. */
const pythonProgram = `
import sys
from kafka import KafkaProducer
_, servers, topic, mechanism, user, password = sys.argv
producer = KafkaProducer(bootstrap_servers=servers.split(","), sasl_mechanism=mechanism,
    security_protocol="SASL_PLAINTEXT", sasl_plain_username=user, sasl_plain_password=password,
    api_version_auto_timeout_ms=60000, retries=100)
producer.send(topic, b"by " + mechanism.encode()).get(30)
`;

/** Starts a cluster in which the user `shop` may write to and read from `orders`. */
async function started(harness: Harness) {
  const cluster = await QueueCluster.started(harness, { managers: 1 });
  await cluster.createTopic("orders");
  await cluster.createTopic("secrets");
  const directory = harness.temporaryDirectory();
  const file = join(directory, "password");
  Deno.writeTextFileSync(file, "pencil-case\n", { mode: 0o600 });
  await cluster.runOk(["user", "add", "root", "--admin", "--new-password-file", file]);
  const asRoot = ["--user", "root", "--password-file", file];
  await cluster.runOk(["user", "add", "shop", "--new-password-file", file, ...asRoot]);
  for (const right of ["produce", "consume"]) {
    await cluster.runOk(["grant", "shop", right, "orders", ...asRoot]);
  }
  const servers = cluster.brokerAddresses;
  return { cluster, servers, asRoot };
}

async function kcat(
  harness: Harness,
  program: string,
  servers: string,
  mechanism: string | null,
  password: string,
  topic: string,
): Promise<ProcessResult> {
  const login = mechanism === null
    ? []
    : ["security.protocol=SASL_PLAINTEXT", `sasl.mechanisms=${mechanism}`, "sasl.username=shop"]
      .concat(`sasl.password=${password}`).flatMap((setting) => ["-X", setting]);
  // Without a login, kcat retries until this timeout expires.
  const timeout = `message.timeout.ms=${mechanism === null ? 8_000 : 50_000}`;
  const flags = ["-P", "-t", topic, "-X", timeout, ...login];
  return await harness.runWith(program, ["-b", servers, ...flags], `by ${mechanism}\n`);
}

function loggedIn(servers: string, username: string, mechanism = "plain") {
  const sasl = { mechanism: mechanism as "plain", username, password: "pencil-case" };
  return kafkaOf(servers, { sasl });
}

/** Returns whether a user can create the topic `made` through Kafka's protocol. */
function canCreateTopic(servers: string, username: string): Promise<boolean> {
  const made = { topics: [{ topic: "made" }] };
  return withAdmin(
    loggedIn(servers, username),
    (admin) => admin.createTopics(made).catch(() => false),
  );
}

const MECHANISMS = ["PLAIN", "SCRAM-SHA-256", "SCRAM-SHA-512"];

processes.test("Kafka clients log in with each mechanism, and are limited to their permissions", async (harness) => {
  const present = installedClients();
  const { cluster, servers, asRoot } = await started(harness);
  const written: string[] = [];
  const [program, python] = [present.get("kcat"), present.get("python3-kafka")];
  if (program !== undefined) {
    const send = kcat.bind(null, harness, program, servers);
    for (const mechanism of MECHANISMS) {
      const { code, stderr } = await send(mechanism, "pencil-case", "orders");
      assertEquals([code, stderr], [0, ""]);
      written.push(`by ${mechanism}`);
    }
    const outsider = await send("SCRAM-SHA-256", "pencil-case", "secrets");
    assertStringIncludes(outsider.stderr, "Topic authorization failed");
    const guest = await send("SCRAM-SHA-256", "guess", "orders");
    assertStringIncludes(guest.stderr, "the user or password is wrong");
    assert((await send(null, "", "orders")).code !== 0);
  }
  if (python !== undefined) {
    for (const mechanism of MECHANISMS) {
      const words = [servers, "orders", mechanism, "shop", "pencil-case"];
      const process = harness.startCommand(python, "-c", pythonProgram, ...words);
      assertEquals([await process.status(60_000), process.text("stderr")], [0, ""]);
      written.push(`by ${mechanism}`);
    }
  }
  for (const mechanism of ["plain", "scram-sha-256", "scram-sha-512"] as const) {
    const producer = loggedIn(servers, "shop", mechanism).producer();
    await producer.connect();
    await producer.send({ topic: "orders", messages: [{ value: `by ${mechanism}` }] });
    await producer.disconnect();
    written.push(`by ${mechanism}`);
  }
  const stored = await cluster.runOk(["consume", "orders", ...asRoot]);
  assertEquals(stored.trimEnd().split("\n"), written);

  assertEquals([await canCreateTopic(servers, "shop"), await canCreateTopic(servers, "root")], [
    false,
    true,
  ]);
  await eventually("both acts in the audit log, under the users' names", async () => {
    const audit = ["cluster", "audit", "--last", "100", "--json", ...asRoot];
    const acts = (await cluster.runOk(audit)).trim().split("\n").map((line) => JSON.parse(line));
    const lines = acts.map(({ who, act, outcome }) => `${who}: ${act}: ${outcome}`);
    return lines.includes("shop: manager.create_topic (admin made): not_authorized") &&
      lines.includes("root: create topic made, partitions: 4: done");
  });
});
