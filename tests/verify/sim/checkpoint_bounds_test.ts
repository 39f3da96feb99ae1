/**
 * Without faults, the log beyond a checkpoint stays within twice its threshold. These seeds check that
 * after every step of a simulated cluster, for each replica of the coordinators, the store and the managers.
 */

import { assert, assertEquals } from "@std/assert";
import { sleep } from "../../../lib/base/time/clock.ts";
import { CheckpointBounds } from "../../../lib/verify/sim/deployment/checkpoint_bounds.ts";
import { World } from "../../support/backup_world.ts";

const KIB = 1024;
const ROUNDS = 40;
/** A real server also needs longer to write 4 MiB of log than its histories need for a pass. */
const ROUND_MS = 250;

async function runLoad({ client, cluster }: World): Promise<void> {
  const { random } = cluster;
  const queue = client.queue("q", {
    version: 1,
    ...random.pick([{}, { history: null, keepResultsMs: 1_000 }]),
  });
  const worker = queue.process((job) => job.step("pad", () => "x".repeat(job.data)));
  for (let round = 0; round < ROUNDS; round += 1) {
    const length = random.between(1, 4);
    await queue.addMany(Array.from({ length }, () => ({ data: random.between(200, 800) })));
    await client.kv.set(`key${round % 4}`, "x".repeat(random.between(500, 2_000)));
    await cluster.createTopic(`topic${round}`.padEnd(200, "x"));
    await sleep(client.clock, ROUND_MS);
  }
  await worker.stop();
}

for (const [seed, managers, brokers] of [[1, 1, 1], [2, 3, 3], [3, 1, 1], [4, 1, 3]]) {
  Deno.test(`seed ${seed}: no internal log outgrows twice its threshold`, async () => {
    const world = await World.start(seed, {
      managers,
      brokers,
      hasOracles: false,
      segmentBytes: 1024 * KIB,
      managerSegmentBytes: 1024 * KIB,
      limits: { checkpointLogBytes: 12 * KIB },
    });
    const { scheduler, deployment } = world.cluster;
    const bounds = new CheckpointBounds(deployment);
    let violation: string | null = null;
    scheduler.afterEachStep(() => violation ??= bounds.violation());
    await world.settle(runLoad(world));
    assertEquals(violation, null);
    const withCheckpoints = deployment.machines.flatMap((machine) => machine.replicas())
      .filter(({ earlyCheckpoints, checkpoints }) =>
        earlyCheckpoints && checkpoints.newestIndex > 0
      );
    assert(withCheckpoints.length >= managers + 2 * brokers, `${withCheckpoints.length} logs`);
  });
}
