/** These tests run Kafka's transactional clients on a cluster that loses a broker. */

import { assert, assertEquals } from "@std/assert";
import { walkSync } from "@std/fs";
import { dirname, join } from "@std/path";
import {
  eventually,
  type Harness,
  type RunningProcess,
  skippedIf,
  sleep,
} from "../../../tools/harness/harness.ts";
import { QueueCluster } from "../../../tools/harness/queue_cluster.ts";
import { Servers } from "../../../tools/harness/servers.ts";
import { findPython } from "../../../tools/harness/programs.ts";
import { findJavaPrograms, START_MS, waitForCount } from "./java.ts";
import { IS_FULL_SWEEP } from "../../runner/sweeps.ts";

const java = await findJavaPrograms();
const withJava = skippedIf(java === null);
const python = findPython("confluent_kafka");
const withPython = skippedIf(python === null);

/** Starts a program that moves messages from the topic `from` to the topic `to` in transactions. */
type Mover = (servers: string) => RunningProcess;

/** Starts Flink, which resumes from its last checkpoint in `directory`. */
function startFlink(
  harness: Harness,
  flink: readonly string[],
  servers: string,
  directory: string,
): RunningProcess {
  const checkpoints = [...walkSync(directory, { match: [/_metadata$/] })]
    .map(({ path }) => dirname(path))
    .sort((left, right) => numberOf(left) - numberOf(right));
  return harness.startCommand(
    ...flink,
    "FlinkMover",
    servers,
    directory,
    ...checkpoints.slice(-1),
  );
}

function numberOf(checkpoint: string): number {
  return Number(checkpoint.split("-").at(-1));
}

async function killed(program: RunningProcess): Promise<void> {
  program.signal("SIGKILL");
  await program.status(START_MS);
}

function linesOf(text: string): string[] {
  return text.split("\n").filter((line) => line !== "");
}

/** Moves all messages and returns their number. */
async function moveAll(start: Mover, cluster: QueueCluster): Promise<number> {
  const servers = cluster.brokerAddresses;
  await cluster.createTopic("from", 3);
  await cluster.createTopic("to", 3);
  let sent = 0;
  const produce = async () => {
    const lines = Array.from({ length: 300 }, (_, at) => `${sent + at}\n`).join("");
    await cluster.runOk(["produce", "from"], lines);
    sent += 300;
  };
  const moved = async () => linesOf(await cluster.runOk(["consume", "to"]));
  const allMoved = () =>
    eventually("all are moved", async () => (await moved()).length >= sent, START_MS);
  await produce();
  const first = start(servers);
  const hasBegun = () => first.lines("stdout").length > 3;
  await eventually("the first transactions", hasBegun, START_MS);
  await killed(first);
  const second = start(servers);
  await allMoved();
  await cluster.brokers[0].process.kill();
  await produce();
  await allMoved();
  const all = Array.from({ length: sent }, (_, at) => at);
  assertEquals((await moved()).map(Number).sort((left, right) => left - right), all);
  await killed(second);
  return sent;
}

// CI runs the same test with librdkafka, and Java's transactions with Kafka Streams.
if (IS_FULL_SWEEP) {
  withJava.test("Java moves messages exactly once while it and a broker are killed", async (harness) => {
    const cluster = await QueueCluster.started(harness, { managers: 1 });
    const count = await moveAll(
      (servers) => harness.startCommand(...java!, "Mover", servers),
      cluster,
    );
    const reader = harness.startCommand(
      ...java!,
      "org.apache.kafka.tools.consumer.ConsoleConsumer",
      ...["--bootstrap-server", cluster.brokerAddresses, "--topic", "to", "--from-beginning"],
      ...["--isolation-level", "read_committed"],
    );
    await eventually("all are read", () => reader.lines("stdout").length >= count, START_MS);
    // Allow time for a duplicate to appear.
    await sleep(2_000);
    await killed(reader);
    assertEquals(new Set(reader.lines("stdout")).size, count);
    assertEquals(reader.lines("stdout").length, count);
  });
}

withPython.test("librdkafka moves messages exactly once while it and a broker are killed", async (harness) => {
  const cluster = await QueueCluster.started(harness, { managers: 1 });
  const program = join(import.meta.dirname!, "confluent_client.py");
  const words = (servers: string) => ["move", JSON.stringify({ servers, login: null })];
  const start: Mover = (servers) => harness.startCommand(python!, program, ...words(servers));
  await moveAll(start, cluster);
});

withPython.test("no transaction of librdkafka fails during a rolling restart with SIGTERM", async (harness) => {
  const servers = new Servers(harness);
  const { cluster } = servers;
  cluster.bootstrap = servers.addresses.join(",");
  const start = (at: number) => servers.start(at + 1, "--join", cluster.bootstrap);
  const running = [0, 1, 2].map(start);
  await servers.waitForSize(3, 3);
  await cluster.createTopic("to", 3);
  const program = join(import.meta.dirname!, "confluent_client.py");
  const connection = JSON.stringify({ servers: cluster.bootstrap, login: null });
  const producers = harness.startCommand(python!, program, "commit", connection, "to", "8");
  for (const [at, server] of running.entries()) {
    await producers.write("0\n");
    const before = producers.lines("stdout").length;
    await eventually(
      "more commits",
      () => producers.lines("stdout").length > before + 100,
      START_MS,
    );
    assertEquals(await server.terminate(), 0);
    // At full speed, the load would use a whole core while the test waits for the server.
    await producers.write("0.3\n");
    await start(at).line("stderr", /registered/);
    await cluster.runOk(["cluster", "status", "--wait"]);
  }
  await producers.endInput();
  assertEquals(await producers.status(START_MS), 0, producers.text("stderr"));
  const committed = linesOf(producers.text("stdout")).sort();
  assertEquals(committed.filter((line) => line.startsWith("failed")), []);
  const stored = await eventually("all commits", async () => {
    const lines = linesOf(await cluster.runOk(["consume", "to"]));
    return lines.length >= committed.length && lines;
  });
  assertEquals(stored.sort(), committed);
});

// Flink costs as much as the other two programs that move messages together.
if (IS_FULL_SWEEP) {
  const flink = await findJavaPrograms("flink");
  skippedIf(flink === null).test(
    "Flink moves messages exactly once while a task fails, and it and a broker are killed",
    async (harness) => {
      const cluster = await QueueCluster.started(harness, { managers: 1 });
      const checkpoints = harness.temporaryDirectory();
      await moveAll((servers) => startFlink(harness, flink!, servers, checkpoints), cluster);
    },
  );
}

withJava.test("Kafka Streams counts each word once, though it and a broker are killed", async (harness) => {
  const cluster = await QueueCluster.started(harness, { managers: 1 });
  const servers = cluster.brokerAddresses;
  const state = harness.temporaryDirectory();
  const count = () =>
    harness.startCommand(...java!, "WordCount", servers, state, "exactly_once_v2");
  await cluster.createTopic("lines", 3);
  await cluster.createTopic("totals");
  const produce = () => cluster.runOk(["produce", "lines"], "a b\n".repeat(500));
  await produce();
  const first = count();
  await waitForCount(first, /^a 500 500 /);
  await produce();
  await killed(first);
  await cluster.brokers[0].process.kill();
  await produce();
  const second = count();
  await waitForCount(second, /^a 1500 1500 /);
  const committed = async () =>
    linesOf(await cluster.runOk(["consume", "totals", "--json"]))
      .map((line) => JSON.parse(line))
      .filter(({ key }) => key === "a")
      .map(({ value }) => Number(value));
  // The program's responses also include counts that it has not committed yet.
  await eventually("the last total", async () => (await committed()).includes(1_500), START_MS);
  await second.endInput();
  assertEquals(await second.status(START_MS), 0);
  // Uncommitted counts are not visible, so no total appears twice.
  const totals = await committed();
  assert(totals.every((total, at) => at === 0 || total > totals[at - 1]), totals.join());
  assertEquals(totals.at(-1), 1_500);
});
