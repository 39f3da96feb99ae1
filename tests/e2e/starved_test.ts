/** Servers that get only a part of a processor, as under `cpulimit`: stopped and continued in turns. */

import { assert } from "@std/assert";
import { assertComplete, Feed } from "./feed.ts";
import { eventually, nowMs, sleep } from "./harness.ts";
import { QueueCluster, type Server, withTopic } from "./queue_cluster.ts";

const ON_MS = 40;
const OFF_MS = 360;
const STARVED_MS = 6_000;
const PARTITIONS = 12;

/**
 * Has a server run for 40 ms of each 400 ms, from its own moment on, until the time is over. Gives
 * how often a busy machine stopped it for much longer.
 */
async function starve({ process }: Server, untilMs: number): Promise<number> {
  let longer = 0;
  await sleep(Math.random() * (ON_MS + OFF_MS));
  while (nowMs() < untilMs) {
    const stoppedMs = nowMs();
    process.signal("SIGSTOP");
    await sleep(OFF_MS);
    process.signal("SIGCONT");
    if (nowMs() - stoppedMs > 1.5 * OFF_MS) longer += 1;
    await sleep(ON_MS);
  }
  return longer;
}

function elections(cluster: QueueCluster): number {
  return cluster.servers.flatMap(({ process }) => process.lines("stderr"))
    .filter((line) => line.includes("became leader")).length;
}

withTopic.test("servers that run 40 ms of each 400 ms keep their leaders, and nothing is lost", async (cluster) => {
  await cluster.createTopic("quiet", PARTITIONS);
  await cluster.allOk();
  await cluster.homesMade();
  const feed = new Feed(cluster, "t");
  await feed.progress(100);
  // A busy machine may give a server nothing of its 40 ms. Servers that cannot bear starving lose
  // their leaders in every round.
  await eventually("a round in which the leaders stay", async () => {
    // First leaders, and those that hand over to the preferred brokers, do not count.
    await cluster.leadersSettled();
    const before = elections(cluster);
    const acknowledged = feed.acknowledged;
    const untilMs = nowMs() + STARVED_MS;
    const longer = (await Promise.all(cluster.servers.map((server) => starve(server, untilMs))))
      .reduce((sum, stops) => sum + stops, 0);
    const elected = elections(cluster) - before;
    const served = feed.acknowledged - acknowledged;
    // The machine may also stop a server without this test, and each stop may cost it all it leads.
    const excused = 3 + PARTITIONS * longer;
    assert(elected <= excused, `${elected} leaders were elected after ${longer} longer stops`);
    assert(served > 20, `${served} messages were acknowledged meanwhile`);
    return true;
  });
  await feed.finish();
  await assertComplete(cluster, feed.given);
});
