/** These tests check that the messages on their way through a small server fit into its memory. */

import { assert, assertEquals } from "@std/assert";
import { sleep } from "../../lib/base/time/clock.ts";
import { MemoryBudget } from "../../lib/base/load/memory_budget.ts";
import { memoryOfAll } from "../../lib/coordinator/jobs/dispatch/message_cache.ts";
import { fetchMethod } from "../../lib/protocol/mod.ts";
import { VirtualCluster } from "../support/virtual_cluster.ts";

const KIB = 1024;
const MIB = 1024 * KIB;
const TOPICS = Array.from({ length: 16 }, (_, at) => `t${at}`);
const BATCH_LENGTH = 100;

/** Starts one broker. Each of its topics has one batch of about 100 KiB. */
async function startWithBacklogs(configure) {
  const options = { managers: 1, brokers: 1, segmentBytes: MIB };
  const prepare = ({ deployment }) => configure(deployment.brokers[0]);
  const cluster = await VirtualCluster.start(1, options, undefined, prepare);
  const { program: { client }, deployment: { brokers: [{ broker }] } } = cluster;
  const producer = client.producer();
  const messages = Array.from({ length: BATCH_LENGTH }, () => ({ value: "j".repeat(KIB) }));
  for (const topic of TOPICS) {
    await cluster.settle(client.createTopic(topic));
    await cluster.settle(Promise.all(messages.map((message) => producer.send(topic, message))));
  }
  /** Runs until `isDone`, and returns the highest value of `measure`. */
  const peakUntil = async (isDone, measure) => {
    let peak = 0;
    await cluster.until("the end", () => (peak = Math.max(peak, measure()), isDone()));
    return peak;
  };
  return { cluster, client, broker, peakUntil };
}

Deno.test("fetches wait until their client has read the earlier responses", async () => {
  const { cluster, client, broker, peakUntil } = await startWithBacklogs((machine) => {
    machine.maxClientBufferBytes = 4 * MIB;
  });
  const request = { offset: 0, maxBytes: MIB, minBytes: 1, maxWaitMs: 0, isolation: "committed" };
  const responses = [];
  for (const topic of TOPICS) {
    client.partitionRequest(topic, 0, fetchMethod, request, { deadlineMs: 10_000 }).then((one) =>
      responses.push(one)
    );
  }
  const queuedBytes = () =>
    Math.max(...[...broker.process.mux.admitted.keys()].map((one) => one.queuedBytes));
  await cluster.until("the first response has arrived", () => responses.length > 0);
  cluster.program.process.pause();
  await cluster.run(500);
  cluster.program.process.resume();
  const peakBytes = await peakUntil(() => responses.length === TOPICS.length, queuedBytes);
  assert(responses.every(({ batches }) => batches.length > 0));
  assert(peakBytes < 300 * KIB, String(peakBytes));
});

Deno.test("a response to a Kafka consumer takes a sixteenth of the memory for clients", async () => {
  for (const [bytes, expected] of [[24 * MIB, 1.5 * MIB], [undefined, 8 * MIB]]) {
    const prepare = ({ deployment }) => deployment.brokers[0].maxClientBufferBytes = bytes;
    const cluster = await VirtualCluster.start(1, { managers: 1, brokers: 1 }, undefined, prepare);
    const [{ unreadResponses }] = cluster.deployment.brokers[0].broker.process.mux.otherProtocols
      .keys();
    assertEquals(unreadResponses.maxResponseBytes, expected);
    unreadResponses.add(4 * expected);
    assertEquals(unreadResponses.maxResponseBytes, 256 * KIB);
  }
});

Deno.test("the scans of many backlogs take turns with their large pages", async () => {
  const budget = new MemoryBudget(32 * MIB, ["read_ahead"]);
  const { client, broker, peakUntil } = await startWithBacklogs((machine) => {
    machine.budget = budget;
  });
  let handled = 0;
  for (const topic of TOPICS) client.process(topic, { group: topic }, () => void (handled += 1));
  const pagesBytes = () =>
    [...broker.coordinators.leaderships.all.values()]
      .flatMap(({ work }) => [...work?.supply.partitions.values() ?? []])
      .reduce((sum, { scan }) => sum + memoryOfAll(scan.page?.fetched.records ?? []), 0);
  const peakBytes = await peakUntil(() => handled === TOPICS.length * BATCH_LENGTH, pagesBytes);
  assert(peakBytes > 0 && peakBytes <= budget.shareBytes("read_ahead") / 2, String(peakBytes));
});

Deno.test("only the partitions of a small broker share their budget for reads", async () => {
  for (const [bytes, expected] of [[256 * MIB, 1], [1024 * MIB, 2]]) {
    const options = { managers: 1, brokers: 1, memory: { budgets: [bytes] } };
    const cluster = await VirtualCluster.start(1, options);
    const { program: { client }, deployment: { brokers: [{ broker }] } } = cluster;
    for (const topic of ["a", "b"]) {
      await cluster.settle(client.createTopic(topic).then(() => client.enqueue(topic, 1)));
    }
    const budgets = ["a", "b"].map((topic) => broker.servedReplica(topic, 0).budget);
    assertEquals(new Set(budgets).size, expected);
  }
});

/** Returns a function that calls `count`, and returns its highest result so far. */
function peakOf(count) {
  let peak = 0;
  return () => peak = Math.max(peak, count());
}

Deno.test("the large requests of a burst are handled in turn, but only in a small server", async () => {
  for (const bytes of [2 * MIB, undefined]) {
    const prepare = ({ deployment }) => deployment.brokers[0].maxClientBufferBytes = bytes;
    const options = { managers: 1, brokers: 1, segmentBytes: MIB, syncMs: [20, 20] };
    const cluster = await VirtualCluster.start(1, options, undefined, prepare);
    const { program: { client }, deployment: { brokers: [{ broker }] } } = cluster;
    const topics = TOPICS.slice(0, 4);
    for (const topic of topics) await cluster.settle(client.createTopic(topic));
    let stored = 0;
    for (const topic of topics) {
      client.enqueue(topic, "j".repeat(300 * KIB)).then(() => stored += 1);
    }
    const sessions = () => [...broker.process.mux.clients.all].flatMap((one) => one.session ?? []);
    const peak = peakOf(() =>
      sessions().flatMap(({ calls }) => [...calls.values()])
        .filter(({ method }) => /produce/.test(method)).length
    );
    await cluster.until("all are stored", () => (peak(), stored === topics.length));
    assertEquals(peak() > 1, bytes === undefined, String(peak()));
  }
});

for (const settings of [{}, { ordered: true }, { perKey: { concurrency: 1 } }]) {
  const name = Object.keys(settings)[0] ?? "plain";
  Deno.test(`${name} queues take turns with messages that exceed their windows`, async () => {
    const budget = new MemoryBudget(12 * MIB, ["read_ahead"]);
    const prepare = ({ deployment }) => deployment.brokers[0].budget = budget;
    const options = { managers: 1, brokers: 1, segmentBytes: MIB };
    const cluster = await VirtualCluster.start(1, options, undefined, prepare);
    const { program: { client }, deployment: { brokers: [{ broker }] } } = cluster;
    const queues = TOPICS.slice(0, 6).map((topic) => client.queue(topic, settings));
    const sizes = [70 * KIB, 70 * KIB, 10, 70 * KIB];
    for (const [at, size] of sizes.entries()) {
      const add = (queue) => queue.add("j".repeat(size), { key: `k${at % 2}` });
      await cluster.settle(Promise.all(queues.map(add)));
    }
    let handled = 0;
    for (const queue of queues) {
      queue.process(() => sleep(client.clock, 300).then(() => void (handled += 1)));
    }
    const peak = peakOf(() =>
      [...broker.coordinators.leaderships.all.values()]
        .flatMap(({ work }) => [...work?.supply.partitions.values() ?? []])
        .flatMap((one) => sizes.flatMap((_, offset) => one.cachedMessage(offset) ?? []))
        .reduce((sum, { value }) => sum + value.length, 0)
    );
    await cluster.until("all have run", () => (peak(), handled === queues.length * sizes.length));
    assert(peak() > 0 && peak() <= budget.shareBytes("read_ahead"), String(peak()));
  });
}
