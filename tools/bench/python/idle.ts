/** This module measures what a Python worker and its server use while 100 queues are idle. */

import { assertEquals } from "@std/assert";
import { type Harness, sleep } from "../../harness/harness.ts";
import { report } from "../figures.ts";
import { usageOf, withChildren } from "./usage.ts";
import { startSetting } from "./worker.ts";

const QUEUES = 100;
/** Partitions and coordinators rest only after a while without work. */
const SETTLING_MS = 20_000;
/** This is a multiple of a poll's ten seconds. */
const MEASURED_SECONDS = 30;

export async function measureIdleQueues(harness: Harness): Promise<void> {
  const { server, client, startWorker } = await startSetting(harness);
  const worker = startWorker("idle_queues");
  await Promise.all(Array.from({ length: QUEUES }, async (_, number) => {
    await worker.line("stderr", new RegExp(`idle-${number} is ready`), { timeoutMs: 300_000 });
    const job = await client.queue(`idle-${number}`).add(number);
    assertEquals(await job.result(), number);
  }));
  await client.close();
  await sleep(SETTLING_MS);
  const subjects = {
    worker: withChildren(worker.pid),
    server: withChildren(server.pid),
    both: [worker.pid, server.pid].flatMap(withChildren),
  };
  const before = Object.values(subjects).map(usageOf);
  await sleep(MEASURED_SECONDS * 1_000);
  const rows = Object.entries(subjects).map(([name, pids], at) => {
    const { processorSeconds, memoryMib, threads } = usageOf(pids);
    const share = (processorSeconds - before[at].processorSeconds) / MEASURED_SECONDS;
    return [name, `${(100 * share).toFixed(1)} %`, `${Math.round(memoryMib)} MiB`, `${threads}`];
  });
  assertEquals(await worker.terminate(), 0, worker.text("stderr"));
  await report(null, [`${QUEUES} idle queues`, "of one core", "memory", "threads"], rows);
  console.log("The target is less than 6 % for both.");
}
