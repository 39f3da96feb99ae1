/**
 * This module runs three Kafka nodes, each of which is both a broker and a controller. Kafka
 * acknowledges writes before it syncs them.
 */

import { join } from "@std/path";
import { eventually, freePort } from "../../harness/harness.ts";
import { outputOf } from "../../harness/programs.ts";
import {
  classPath,
  hasJava,
  KAFKA_VERSION,
  KafkaClients,
  measureFailovers,
} from "./kafka_clients.ts";
import { MAX_PEER_KILLS, type Peer, queueSetResizer, waitForPorts } from "./peer.ts";

/** The JVM options that kafka-server-start.sh uses. */
const JVM_OPTIONS = ["-Xms1g", "-Xmx1g", "-XX:+UseG1GC", "-XX:MaxGCPauseMillis=20"];
/** The JIT compilers of three JVMs on two cores need minutes. */
const WARM_UP_MS = 300_000;
const CLUSTER_ID = "dHJpbG9nLWJlbmNoLXBlZQ";

export const kafka: Peer = {
  name: "Kafka",
  confirms: "not synced",
  version: () => hasJava() ? KAFKA_VERSION : null,

  async start(harness) {
    const directory = harness.temporaryDirectory();
    const path = await classPath();
    const [ports, controllers] = [0, 1].map(() => [0, 1, 2].map(freePort));
    const files = ports.map((_, at) => writeSettings(directory, at, ports, controllers));
    const format = ["kafka.tools.StorageTool", "format", "-t", CLUSTER_ID, "-c"];
    await Promise.all(
      files.map((file) => outputOf(["java", "-XX:TieredStopAtLevel=1", ...path, ...format, file])),
    );
    const launch = (at: number) =>
      harness.startCommand("java", ...JVM_OPTIONS, ...path, "kafka.Kafka", files[at]).pid;
    const pids = [0, 1, 2].map(launch);
    await waitForPorts(ports);
    const side = topicsAt(KafkaClients.of(harness), ports);
    const brokers = {
      ...side,
      processes: () => Object.fromEntries(ports.map((port, at) => [port, pids[at]])),
      restart(port: number) {
        pids[ports.indexOf(port)] = launch(ports.indexOf(port));
        return waitForPorts([port]);
      },
    };
    return {
      pids: () => pids,
      kafka: side,
      warmUpMs: WARM_UP_MS,
      failover: (kills) => measureFailovers(harness, brokers, Math.min(kills, MAX_PEER_KILLS)),
    };
  },
};

function topicsAt(clients: KafkaClients, ports: readonly number[]) {
  const bootstrap = ports.map((port) => `127.0.0.1:${port}`).join(",");
  const run = (tool: string, count: number, ...words: string[]) =>
    clients.tool(tool, "--bootstrap-server", bootstrap, "--topic", `t${count}`, ...words);
  const create = async (count: number) => {
    const shape = ["--partitions", String(count), "--replication-factor", "3"];
    await run("TopicCommand", count, "--create", ...shape);
    // A producer that starts before all leaders are ready can be stuck until its batches expire.
    await eventually(`the leaders of t${count}`, async () => {
      const printed = await run("GetOffsetShell", count);
      return printed.match(/^t\d+:\d+:0$/gm)?.length === count || null;
    });
  };
  const width = queueSetResizer(create, (count) => run("TopicCommand", count, "--delete"));
  return { bootstrap, topic: (count: number) => width(count).then(() => `t${count}`) };
}

function writeSettings(
  directory: string,
  at: number,
  ports: readonly number[],
  controllers: readonly number[],
): string {
  const path = join(directory, `${at}.properties`);
  Deno.writeTextFileSync(
    path,
    `process.roles=broker,controller
node.id=${at}
controller.quorum.voters=${controllers.map((port, id) => `${id}@127.0.0.1:${port}`).join(",")}
listeners=PLAINTEXT://127.0.0.1:${ports[at]},CONTROLLER://127.0.0.1:${controllers[at]}
controller.listener.names=CONTROLLER
log.dirs=${join(directory, String(at))}
log.segment.delete.delay.ms=0
auto.create.topics.enable=false
min.insync.replicas=2
offsets.topic.num.partitions=5
transaction.state.log.num.partitions=5
group.initial.rebalance.delay.ms=0
`,
  );
  return path;
}
