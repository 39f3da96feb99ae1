/** What a single job waits for, on virtual time: the network and the disks, but no timer. */

import { assert } from "@std/assert";
import { sleep } from "../../../lib/base/clock.ts";
import type { ClientProcess } from "../../../lib/tools/sim/deployment/clients.ts";
import { VirtualCluster } from "../../virtual_cluster.ts";

const HOP_MS = 0.1;
const SYNC_MS = 0.4;
const TURN_MS = 0.01;
/** To a follower, its disk, and back. */
const ENTRY_MS = 2 * HOP_MS + SYNC_MS;
/** The entries of the message, its delivery and its end; the way to each leader and the answer. */
const JOB_MS = 3 * (ENTRY_MS + 2 * HOP_MS + 2 * TURN_MS);
const WORKERS = 20;

/** Workers that finish each job at once; gives the times from `produce` to the answer to `done`. */
async function timesOf(
  { client, clock }: ClientProcess,
  pausesMs: readonly number[],
): Promise<number[]> {
  const startMs: number[] = [];
  const times: number[] = [];
  const work = async () => {
    for await (const job of client.work("jobs", { group: "g" })) {
      void job.done().then(() => times[job.offset] = clock.monotonicMs() - startMs[job.offset]);
    }
  };
  for (let at = 0; at < WORKERS; at += 1) void work();
  await sleep(clock, 3_000);
  const producer = client.producer();
  for (const pauseMs of pausesMs) {
    startMs.push(clock.monotonicMs());
    void producer.send("jobs", { value: "job" });
    await sleep(clock, pauseMs);
  }
  await sleep(clock, 1_000);
  return times;
}

Deno.test("a job waits for the network and the disks only; news during an entry is not lost", async () => {
  const cluster = await VirtualCluster.start(1, {
    links: { loss: 0, delayMs: [HOP_MS, HOP_MS], chop: 0 },
    syncMs: [SYNC_MS, SYNC_MS],
    turnMs: TURN_MS,
    journalBytes: 0,
  });
  await cluster.runTo(2_000);
  await cluster.settle(cluster.createTopic("jobs"));
  const alone = Array.from({ length: 10 }, () => 10);
  const together = Array.from({ length: 50 }, (_, at) => at % 5 === 4 ? 20 : at * 0.04);
  const times = await cluster.settle(timesOf(cluster.program, [...alone, ...together]));
  // The first one opens connections.
  for (const ms of times.slice(1, alone.length)) assert(ms <= JOB_MS, `${ms}`);
  // The message, the reading, the delivery and the end may each come while another one is under way.
  for (const ms of times) assert(ms <= JOB_MS + 4 * ENTRY_MS, `${ms}`);
});
