/**
 * This test starves servers of CPU time by repeatedly suspending and resuming them, as `cpulimit`
 * does.
 */

import { assert } from "@std/assert";
import { assertComplete, Feed } from "../feed.ts";
import { eventually, nowMs, sleep } from "../harness.ts";
import { QueueCluster, type Server, withTopic } from "../queue_cluster.ts";

const ON_MS = 40;
const OFF_MS = 360;
const STARVED_MS = 6_000;
const PARTITIONS = 12;

/**
 * Lets a server run for 40 ms of every 400 ms, starting at a random phase, until `untilMs`. Returns
 * how often a busy machine stalled it for much longer.
 */
async function starve({ process }: Server, untilMs: number): Promise<number> {
  let longStalls = 0;
  await sleep(Math.random() * (ON_MS + OFF_MS));
  while (nowMs() < untilMs) {
    const stoppedMs = nowMs();
    process.signal("SIGSTOP");
    await sleep(OFF_MS);
    process.signal("SIGCONT");
    if (nowMs() - stoppedMs > 1.5 * OFF_MS) longStalls += 1;
    await sleep(ON_MS);
  }
  return longStalls;
}

function elections(cluster: QueueCluster): number {
  return cluster.servers.flatMap(({ process }) => process.lines("stderr"))
    .filter((line) => line.includes("became leader")).length;
}

withTopic.test("servers that run 40 ms of each 400 ms keep their leaders, and nothing is lost", async (cluster) => {
  await cluster.createTopic("quiet", PARTITIONS);
  await cluster.allOk();
  await cluster.waitForCoordinatorPartitions();
  const feed = new Feed(cluster, "t");
  await feed.progress(100);
  // Allow several rounds, because a busy machine may not schedule a server during its 40 ms.
  // Servers that cannot tolerate starvation would lose their leaders in every round.
  await eventually("a round in which the leaders stay", async () => {
    // Do not count initial elections or transfers to the preferred leaders.
    await cluster.leadersSettled();
    const before = elections(cluster);
    const acknowledged = feed.acknowledged;
    const untilMs = nowMs() + STARVED_MS;
    const longStalls = (await Promise.all(cluster.servers.map((server) => starve(server, untilMs))))
      .reduce((sum, stops) => sum + stops, 0);
    const elected = elections(cluster) - before;
    const served = feed.acknowledged - acknowledged;
    // The machine may also stall a server, and each stall may cost that server all its leaderships.
    const allowedElections = 3 + PARTITIONS * longStalls;
    assert(
      elected <= allowedElections,
      `${elected} leaders were elected after ${longStalls} longer stops`,
    );
    assert(served > 20, `${served} messages were acknowledged meanwhile`);
    return true;
  });
  await feed.finish();
  await assertComplete(cluster, feed.sentCount);
});
