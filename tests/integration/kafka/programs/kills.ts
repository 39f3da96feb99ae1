/**
 * These tests run stream processing frameworks in their exactly-once modes. Messages flow
 * continuously while one broker after another is killed with SIGKILL and restarted. Only `deno task
 * suite kafka` runs them.
 */

import { assert, assertEquals } from "@std/assert";
import { eventually, type RunningProcess, sleep } from "../../../../tools/harness/harness.ts";
import { numberedLines, type QueueCluster } from "../../../../tools/harness/queue_cluster.ts";
import { Connect } from "../connect.ts";
import { findJavaPrograms } from "../java.ts";
import { test, TIMEOUT_MS } from "./scene.ts";

const PAUSE_MS = 50;

const java = await findJavaPrograms();
const flink = await findJavaPrograms("flink");

interface Flow {
  /** Sends one more line to the program. */
  feed(line: string): Promise<void> | void;
  /** Returns the number of lines that have been processed and committed. */
  count(): Promise<number>;
  /** A final step, which runs after the broker kills while lines still flow. */
  readonly last?: () => Promise<void>;
}

/** Kills each broker once. Returns all lines that were sent, once as many have been processed. */
async function killEach(cluster: QueueCluster, { feed, count, last }: Flow): Promise<string[]> {
  let fed = 0;
  let isOver = false;
  const feeding = (async () => {
    for (; !isOver; fed += 1) {
      await feed(numberedLines(fed, 1)[0]);
      await sleep(PAUSE_MS);
    }
  })();
  const caughtUp = (expected = Math.max(1, fed)) =>
    eventually(`${expected} lines`, async () => await count() >= expected, TIMEOUT_MS);
  try {
    for (const broker of cluster.brokers) {
      await caughtUp();
      await broker.process.kill();
      await caughtUp(fed + 1);
      cluster.restart(broker);
      await cluster.ready();
      await cluster.allOk();
    }
    await last?.();
  } finally {
    isOver = true;
    await feeding;
  }
  await caughtUp();
  console.log(`${fed} lines came through`);
  return numberedLines(0, fed);
}

/** Returns the committed messages as JSON. */
async function messagesOf(
  cluster: QueueCluster,
  topic: string,
): Promise<{ readonly key: string; readonly value: string }[]> {
  const lines = (await cluster.runOk(["consume", topic, "--json"])).split("\n").slice(0, -1);
  return lines.map((line) => JSON.parse(line));
}

function writer(
  producer: RunningProcess,
  text: (line: string) => string = (line) => line,
): Flow["feed"] {
  return (line) => producer.write(`${text(line)}\n`);
}

test("Streams counts each word once while brokers are killed", java, async (scene) => {
  const { harness, cluster, servers, start } = scene;
  await cluster.createTopic("lines", 3);
  await cluster.createTopic("totals");
  start(...java!, "WordCount", servers, harness.temporaryDirectory(), "exactly_once_v2");
  const totals = async () =>
    (await messagesOf(cluster, "totals")).map(({ value }) => Number(value));
  const { length } = await killEach(cluster, {
    feed: writer(cluster.start("produce", "lines"), () => "a"),
    count: async () => (await totals()).at(-1) ?? 0,
  });
  // If words were counted twice, the total could be reached before all input is read.
  await eventually("every word to be read", async () => {
    const described = await cluster.runOk(["group", "describe", "word-count", "--json"]);
    return !/"lag":\s*[1-9]/.test(described) && /"lag":\s*0/.test(described);
  }, TIMEOUT_MS);
  const all = await totals();
  assert(all.every((total, at) => at === 0 || total > all[at - 1]), all.join());
  assertEquals(all.at(-1), length);
});

test("Flink moves each line once while brokers are killed", flink, async (scene) => {
  const { harness, cluster, servers, start } = scene;
  await cluster.createTopic("from", 3);
  await cluster.createTopic("to", 3);
  start(...flink!, "FlinkMover", servers, harness.temporaryDirectory());
  const moved = async () => (await messagesOf(cluster, "to")).map(({ value }) => value);
  const lines = await killEach(cluster, {
    feed: writer(cluster.start("produce", "from")),
    count: async () => new Set(await moved()).size,
  });
  assertEquals((await moved()).sort(), lines.sort());
});

test(
  "Connect sends each line once while brokers and its worker are killed",
  java,
  async (scene) => {
    const { harness, cluster, servers } = scene;
    const connect = new Connect(harness, java!, servers, "exactly.once.source.support=enabled");
    const worker = connect.startWorker();
    await connect.addConnectors();
    const sent = async () =>
      (await messagesOf(cluster, "piped")).map(({ value }) => JSON.parse(value).payload);
    const lines = await killEach(cluster, {
      feed: (line) => connect.add([line]),
      count: async () => new Set(await sent()).size,
      async last() {
        await worker.kill();
        connect.startWorker();
      },
    });
    assertEquals((await sent()).sort(), lines.sort());
    await eventually("the sink", () => connect.arrived.length === lines.length, TIMEOUT_MS);
    assertEquals(connect.arrived.sort(), lines);
  },
);
