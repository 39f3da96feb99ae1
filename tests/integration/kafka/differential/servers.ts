/** This module starts the two systems of the differential test: one Kafka node and one trilog. */

import { join } from "@std/path";
import { classPath } from "../../../../tools/bench/peers/kafka_clients.ts";
import { waitForPorts } from "../../../../tools/bench/peers/peer.ts";
import { freePort, type Harness } from "../../../../tools/harness/harness.ts";
import { findProgram, outputOf } from "../../../../tools/harness/programs.ts";
import { QUICK_START } from "../../../../tools/harness/java_options.ts";

/** The JVM options for a fast start next to other tests. */
const JVM_OPTIONS = ["-Xmx512m", ...QUICK_START];
const LOGIN = "org.apache.kafka.common.security";
/** The password of the administrator `root`, as in admin_login.go. */
const ROOT_PASSWORD = "differential";
const CLUSTER_ID = "dHJpbG9nLWRpZmZlcmVudA";

/**
 * Kafka keeps its defaults, except where one node cannot meet them, where they only cost time, and
 * where trilog documents another default (`num.partitions`). The authorizer makes Kafka serve the
 * ACL requests, and the scenarios that log in use its SASL listener.
 */
const KAFKA_SETTINGS = `process.roles=broker,controller
node.id=1
controller.listener.names=CONTROLLER
listener.security.protocol.map=CONTROLLER:PLAINTEXT,PLAINTEXT:PLAINTEXT,SASL_PLAINTEXT:SASL_PLAINTEXT
num.partitions=4
offsets.topic.replication.factor=1
offsets.topic.num.partitions=1
transaction.state.log.replication.factor=1
transaction.state.log.min.isr=1
transaction.state.log.num.partitions=1
share.coordinator.state.topic.replication.factor=1
share.coordinator.state.topic.min.isr=1
share.coordinator.state.topic.num.partitions=1
group.initial.rebalance.delay.ms=0
log.cleaner.dedupe.buffer.size=4194304
authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer
super.users=User:ANONYMOUS;User:root
sasl.enabled.mechanisms=PLAIN,SCRAM-SHA-256,SCRAM-SHA-512
listener.name.sasl_plaintext.plain.sasl.jaas.config=${LOGIN}.plain.PlainLoginModule required user_root="${ROOT_PASSWORD}";
listener.name.sasl_plaintext.scram-sha-256.sasl.jaas.config=${LOGIN}.scram.ScramLoginModule required;
listener.name.sasl_plaintext.scram-sha-512.sasl.jaas.config=${LOGIN}.scram.ScramLoginModule required;
`;

/** Starts Kafka and returns its address. `more` holds further lines of its settings. */
export async function startKafka(harness: Harness, more: readonly string[] = []): Promise<string> {
  const directory = harness.temporaryDirectory();
  const [port, controller, sasl] = [freePort(), freePort(), freePort()];
  const settings = join(directory, "server.properties");
  Deno.writeTextFileSync(
    settings,
    `${KAFKA_SETTINGS}controller.quorum.voters=1@127.0.0.1:${controller}
listeners=PLAINTEXT://127.0.0.1:${port},CONTROLLER://127.0.0.1:${controller},SASL_PLAINTEXT://127.0.0.1:${sasl}
log.dirs=${join(directory, "logs")}
${more.join("\n")}
`,
  );
  const java = [findProgram("java")!, ...JVM_OPTIONS, ...await classPath()];
  await outputOf([...java, "kafka.tools.StorageTool", "format", "-t", CLUSTER_ID, "-c", settings]);
  harness.startCommand(...java, "kafka.Kafka", settings);
  await waitForPorts([port]);
  return `127.0.0.1:${port}`;
}

/** Starts `trilog server` and returns its address. */
export async function startTrilog(harness: Harness): Promise<string> {
  const port = freePort();
  harness.start("server", "--listen", `127.0.0.1:${port}`, "--data", harness.temporaryDirectory());
  await waitForPorts([port]);
  return `127.0.0.1:${port}`;
}

/** Starts a `trilog server` that has an administrator, and returns its address. */
export async function startSecuredTrilog(harness: Harness): Promise<string> {
  const address = await startTrilog(harness);
  const file = harness.temporaryPath("password");
  Deno.writeTextFileSync(file, ROOT_PASSWORD, { mode: 0o600 });
  await harness.runOk([
    "user",
    "add",
    "root",
    "--admin",
    "--new-password-file",
    file,
    "--bootstrap",
    address,
  ]);
  return address;
}
