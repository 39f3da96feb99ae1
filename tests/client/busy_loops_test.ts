/**
 * These tests run the library's loops with synchronous work in every step, which blocks the
 * simulated process. The event loop must turn all the same.
 */

import { assert, assertEquals, assertMatch } from "@std/assert";
import { BUSY_SLICE_MS, busyLoopYielder } from "../../lib/base/async/busy_loops.ts";
import { sleep } from "../../lib/base/time/clock.ts";
import type { Client } from "../../lib/client/client.ts";
import { VirtualCluster } from "../support/virtual_cluster.ts";

const STEPS = 200;
const WORK_MS = 10;
const SESSION = { sessionTimeoutMs: 1_000 };

/** Starts a cluster whose topic `t` has a backlog. */
async function start() {
  const cluster = await VirtualCluster.start(1, { managers: 1, brokers: 1 });
  const { client, clock, process } = cluster.program;
  client.clock.yieldIfBusy = busyLoopYielder(clock);
  await cluster.settle(cluster.createTopic("t"));
  const producer = client.producer();
  await cluster.settle(Promise.all(times(() => producer.send("t", { value: "m" }))));
  const progress = { steps: 0, sinceTurn: 0, mostWithoutTurn: 0 };
  /** Blocks the process, and returns whether that was the last step. */
  const work = () => {
    if (progress.sinceTurn++ === 0) clock.nextTurn(() => progress.sinceTurn = 0);
    progress.mostWithoutTurn = Math.max(progress.mostWithoutTurn, progress.sinceTurn);
    process.block(WORK_MS);
    return ++progress.steps === STEPS;
  };
  return { cluster, client, work, progress };
}

function times<T>(make: (at: number) => T): T[] {
  return Array.from({ length: STEPS }, (_, at) => make(at));
}

async function iterate(steps: AsyncIterable<unknown>, work: () => boolean): Promise<void> {
  for await (const _ of steps) if (work()) break;
}

const LOOPS: Record<string, (client: Client, work: () => boolean) => Promise<unknown>> = {
  "a consumer": (client, work) => iterate(client.consumer("g", ["t"]), work),
  "a reader": (client, work) => iterate(client.reader("t", 0, { from: 0 }), work),
  "a worker": (client, work) => iterate(client.work("t", { group: "g" }), work),
  "concurrent handlers": (client, work) =>
    new Promise((resolve) => {
      client.process("t", { group: "g", concurrency: 50 }, () => work() && resolve(null));
    }),
  async "a watch"(client, work) {
    const after = await client.kv.revision();
    await Promise.all(times((at) => client.kv.set(`k${at}`, "v")));
    await iterate(client.kv.watch("k", { after }), work);
  },
  async "a producer"(client, work) {
    const producer = client.producer();
    for (; !work(); await producer.ready()) void producer.send("t", { value: "m" });
    await producer.flush();
  },
  "a transaction": (client, work) =>
    client.transaction(async (transaction) => {
      while (!work()) await transaction.produce("t", { value: "m" });
    }),
};

for (const [name, loop] of Object.entries(LOOPS)) {
  Deno.test(`the event loop turns during the busy loop of ${name}`, async () => {
    const { cluster, client, work, progress } = await start();
    await cluster.settle(loop(client, work));
    assertEquals(progress.steps, STEPS);
    const { mostWithoutTurn } = progress;
    assert(mostWithoutTurn <= BUSY_SLICE_MS / WORK_MS + 2, `${mostWithoutTurn} steps in one turn`);
  });
}

Deno.test("a consumer that is busy for two sessions keeps its partition, and commits", async () => {
  const { cluster, client, work } = await start();
  let losses = 0;
  const consumer = client.consumer("g", ["t"], { ...SESSION, onLost: () => void losses++ });
  await cluster.settle(iterate(consumer, work));
  await cluster.settle(sleep(client.clock, 500).then(() => consumer.commit()));
  assertEquals(losses, 0);
});

for (const timeoutMs of [100, 1_000]) {
  Deno.test(`a job does not exceed ${timeoutMs} ms while it waits for other handlers`, async () => {
    const { cluster, client } = await start();
    const jobs = client.jobs("g");
    await cluster.settle(jobs.configure({ topics: ["t"], timeoutMs, retries: 0 }));
    let runs = 0;
    client.process("t", { group: "g", concurrency: STEPS }, () => {
      runs += 1;
      cluster.program.process.block(2 * WORK_MS);
    });
    await cluster.run(10_000);
    const { completed, dead } = await cluster.settle(jobs.counts());
    assertEquals({ runs, completed, dead }, { runs: STEPS, completed: STEPS, dead: 0 });
  });
}

Deno.test("a consumer that never commits survives pauses while it waits for messages", async () => {
  const { cluster, client } = await start();
  let [losses, error] = [0, null];
  const options = { ...SESSION, autoCommit: false, onLost: () => void losses++ };
  iterate(client.consumer("g", ["t"], options), () => false).catch((thrown) => error = thrown);
  for (let pause = 0; pause < 3; pause += 1) {
    await cluster.run(3_000);
    cluster.program.process.block(3_000);
    await cluster.run(4_000);
  }
  assertEquals([losses, error], [3, null]);
});

Deno.test("a consumer that is expelled again and again at one offset reports that", async () => {
  const { cluster, client, work } = await start();
  const consumer = client.consumer("g", ["t"], SESSION);
  const firstOffsets: number[] = [];
  const consume = async () => {
    for await (const { messages } of consumer.batches()) {
      firstOffsets.push(messages[0].offset);
      messages.forEach(work);
    }
  };
  const error = await cluster.settle(consume().catch((thrown) => thrown));
  assertEquals([error.code, firstOffsets], ["fenced", [0, 0, 0]]);
  assertMatch(error.message, /^Cannot consume t\/0 for group g: .* 3 times .* sessionTimeoutMs/);
  assertEquals((await cluster.settle(consumer.next()))?.offset, 0, "the consumer can continue");
});

Deno.test("a job that has timed out behind a blocking handler does not start there too", async () => {
  const { cluster, client } = await start();
  await cluster.settle(cluster.createTopic("pair"));
  const producer = client.producer();
  const sent = ["blocks", "waits"].map((value) => producer.send("pair", { value }));
  await cluster.settle(Promise.all(sent));
  const jobs = client.jobs("g");
  await cluster.settle(jobs.configure({ topics: ["pair"], timeoutMs: 1_000, retries: 0 }));
  const runs: number[] = [];
  client.process("pair", { group: "g", concurrency: 2 }, async ({ offset }) => {
    if (runs.push(offset) === 1) cluster.program.process.block(5_000);
    else await sleep(client.clock, 500);
  });
  await cluster.run(15_000);
  assertEquals(runs.filter((offset) => offset === 1).length, 1);
  assertEquals((await cluster.settle(jobs.counts())).completed, 2);
});
