/**
 * This test checks on virtual time that a single job waits only for the network and the disks, and
 * for no timer.
 */

import { assert } from "@std/assert";
import { sleep } from "../../../lib/base/time/clock.ts";
import type { ClientProcess } from "../../../lib/verify/sim/deployment/clients.ts";
import { VirtualCluster } from "../../support/virtual_cluster.ts";

const HOP_MS = 0.1;
const SYNC_MS = 0.4;
const TURN_MS = 0.01;
/** The time to commit an entry, which is a round trip to a follower and its disk write. */
const ENTRY_MS = 2 * HOP_MS + SYNC_MS;
/**
 * The time for three entries (message, delivery and outcome), each with a round trip to its leader.
 */
const JOB_MS = 3 * (ENTRY_MS + 2 * HOP_MS + 2 * TURN_MS);
const WORKERS = 20;

/**
 * Runs workers that finish each job immediately. Returns the times from `produce` to the response
 * to `done`.
 */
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
  for (const delayMs of pausesMs) {
    startMs.push(clock.monotonicMs());
    void producer.send("jobs", { value: "job" });
    await sleep(clock, delayMs);
  }
  await sleep(clock, 1_000);
  return times;
}

Deno.test("a job waits only for the network and the disks, and work that arrives during an entry is not missed", async () => {
  const cluster = await VirtualCluster.start(1, {
    links: { loss: 0, delayMs: [HOP_MS, HOP_MS], shortReadProbability: 0 },
    syncMs: [SYNC_MS, SYNC_MS],
    turnMs: TURN_MS,
    journalBytes: 0,
  });
  await cluster.runTo(2_000);
  await cluster.settle(cluster.createTopic("jobs"));
  const alone = Array.from({ length: 10 }, () => 10);
  const together = Array.from({ length: 50 }, (_, at) => at % 5 === 4 ? 20 : at * 0.04);
  const times = await cluster.settle(timesOf(cluster.program, [...alone, ...together]));
  // The first job also opens connections.
  for (const ms of times.slice(1, alone.length)) assert(ms <= JOB_MS, `${ms}`);
  // The message, the read, the delivery and the outcome may each have to wait for another one in
  // flight.
  for (const ms of times) assert(ms <= JOB_MS + 4 * ENTRY_MS, `${ms}`);
});
