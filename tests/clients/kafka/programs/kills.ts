/**
 * Frameworks in their exactly-once modes, which only `deno task kafka` starts. Messages flow all the time,
 * while each broker in turn is killed with -9 and returns.
 */

import { assert, assertEquals } from "@std/assert";
import { eventually, type Running, sleep } from "../../../e2e/harness.ts";
import { numberedLines, type QueueCluster } from "../../../e2e/queue_cluster.ts";
import { Connect } from "../connect.ts";
import { findJavaPrograms } from "../java.ts";
import { PATIENCE_MS, test } from "./scene.ts";

const PAUSE_MS = 50;

const java = await findJavaPrograms();
const flink = await findJavaPrograms("flink");

interface Flow {
  /** Gives the program one line more. */
  feed(line: string): Promise<void> | void;
  /** How many lines have come through, and are committed. */
  count(): Promise<number>;
  /** Done after the brokers, while lines still flow. */
  readonly last?: () => Promise<void>;
}

/** Gives all lines, when as many have come through. */
async function killEach(cluster: QueueCluster, { feed, count, last }: Flow): Promise<string[]> {
  let fed = 0;
  let isOver = false;
  const feeding = (async () => {
    for (; !isOver; fed += 1) {
      await feed(numberedLines(fed, 1)[0]);
      await sleep(PAUSE_MS);
    }
  })();
  const caughtUp = (wanted = Math.max(1, fed)) =>
    eventually(`${wanted} lines`, async () => await count() >= wanted, PATIENCE_MS);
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

/** What is committed, as JSON. */
async function messagesOf(
  cluster: QueueCluster,
  topic: string,
): Promise<{ readonly key: string; readonly value: string }[]> {
  const lines = (await cluster.done(["consume", topic, "--json"])).split("\n").slice(0, -1);
  return lines.map((line) => JSON.parse(line));
}

function writer(producer: Running, text: (line: string) => string = (line) => line): Flow["feed"] {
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
  // Words that were counted twice would let it come to the total before it has read all.
  await eventually("every word to be read", async () => {
    const described = await cluster.done(["group", "describe", "word-count", "--json"]);
    return !/"lag":\s*[1-9]/.test(described) && /"lag":\s*0/.test(described);
  }, PATIENCE_MS);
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
    await eventually("the sink", () => connect.arrived.length === lines.length, PATIENCE_MS);
    assertEquals(connect.arrived.sort(), lines);
  },
);
