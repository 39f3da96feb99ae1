/** These tests check that jobs keep running and leaders stay while syncs are slow or stall. */

import { assert, assertEquals } from "@std/assert";
import { sleep } from "../../lib/base/time/clock.ts";
import { sweepCases } from "../runner/sweeps.ts";
import { HalfBrokenWorld, LAYOUTS } from "./half_broken_world.ts";

const SERVERS = ["s1", "s2", "s3"];
/** Starting a segment blocks the process, and is rare with segments of a realistic size. */
const LAYOUT = { ...LAYOUTS.three, segmentBytes: 2 ** 24, managerSegmentBytes: 2 ** 24 };

/** Adds two jobs a second to three queues. `watch` returns what happens during the next `ms`. */
async function startJobs(seed: number) {
  const world = await HalfBrokenWorld.start(seed, LAYOUT);
  const { cluster, client } = world;
  const waiting = new Set<number>();
  const queues = [0, 1, 2].map((number) => client.queue(`q${number}`));
  for (const queue of queues) {
    queue.process(({ data }) => void waiting.delete(data), { concurrency: 20, onError() {} });
    await cluster.settle(queue.add(0).then((job) => job.result()));
  }
  await cluster.until("the leaders have settled", () => world.isBalanced());
  void (async () => {
    for (let count = 0;; count += 1, await sleep(cluster.program.clock, 500)) {
      waiting.add(cluster.nowMs);
      queues[count % queues.length].add(cluster.nowMs).catch(() => {});
    }
  })();
  // A new cluster still creates some files during its first seconds.
  await cluster.run(12_000);
  const watch = async (ms: number) => {
    const terms = world.terms();
    let longestWaitMs = 0;
    waiting.clear();
    for (const endMs = cluster.nowMs + ms; cluster.nowMs < endMs; await cluster.run(250)) {
      longestWaitMs = Math.max(longestWaitMs, cluster.nowMs - Math.min(...waiting));
    }
    return { newTerms: world.terms() - terms, longestWaitMs };
  };
  return { world, cluster, watch };
}

const SITUATIONS = {
  "on all servers": { slow: SERVERS, fault: () => {} },
  "on one server when another dies": { slow: ["s2"], fault: (s3) => s3.stop("kill") },
  "on all servers when one dies": { slow: SERVERS, fault: (s3) => s3.stop("kill") },
  "on all servers when one is cut off for a while": {
    slow: SERVERS,
    fault: async (_, cluster) => {
      cluster.deployment.links.isolate("s3", ["s1", "s2"]);
      await cluster.run(1_000);
      cluster.deployment.links.heal();
    },
  },
};

for (const [situation, { slow, fault }] of Object.entries(SITUATIONS)) {
  for (const syncMs of sweepCases([150, 400, 650, 1_000], (ms) => ms === 1_000)) {
    Deno.test(`leaders are elected and stay with syncs of ${syncMs} ms ${situation}`, async () => {
      const { world, cluster, watch } = await startJobs(syncMs);
      for (const name of slow) world.machine(name).disk.setSlow(syncMs);
      await fault(world.machine("s3"), cluster);
      await cluster.run(20_000);
      const { newTerms, longestWaitMs } = await watch(20_000);
      assertEquals(newTerms, 0);
      assert(longestWaitMs < 15 * syncMs, `a job has waited for ${longestWaitMs} ms`);
    });
  }
}

const STALLS = [[4_000, 10_000], [1_500, 4_000], [9_000, 20_000]];

for (const [stallMs, periodMs] of sweepCases(STALLS, (_, at) => at === 0)) {
  Deno.test(`a disk that stalls for ${stallMs} ms in every ${periodMs} holds up no job`, async () => {
    const { world, cluster, watch } = await startJobs(stallMs);
    const startMs = cluster.nowMs;
    void (async () => {
      for (;; await sleep(cluster.program.clock, 100)) {
        const remainingMs = stallMs - (cluster.nowMs - startMs) % periodMs;
        world.machine("s1").disk.setSlow(Math.max(0, remainingMs));
      }
    })();
    // The first stalls cost the server its leaderships, and the responses that it owes.
    assert((await watch(20_000)).longestWaitMs < 5_000);
    const { newTerms, longestWaitMs } = await watch(30_000);
    assertEquals([newTerms, world.ledBy("s1")], [0, 0]);
    assert(longestWaitMs < 1_000, `a job has waited for ${longestWaitMs} ms`);
    const { codes, status } = await world.diagnose();
    assertEquals([codes, status.state], [["disk_slow"], "suspect"]);
  });
}

Deno.test("a metric shows that a server gets no leaderships back after one stall", async () => {
  const { world, cluster } = await startJobs(1);
  const { disk, server: { fitness }, replicaId } = world.machine("s1");
  disk.setSlow(1_500);
  await cluster.run(1_000);
  disk.setSlow(0);
  await cluster.run(5_000);
  assert(!world.machine("s2").server.fitness.mayTransferTo(replicaId));
  const [, slow, avoids] = fitness.metricFamilies();
  assertEquals([slow.samples[0].value, avoids.samples[0].value], [0, 1]);
});
