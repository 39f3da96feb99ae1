/**
 * This test starves servers of CPU time by repeatedly suspending and resuming them, as `cpulimit`
 * does. A busy machine adds stalls of its own, so `tests/broker/starved_test.ts` checks on
 * virtual time that such servers keep their leaders.
 */

import { assertComplete, Feed } from "../feed.ts";
import { sleep } from "../../../tools/harness/harness.ts";
import { type Server, withTopic } from "../../../tools/harness/queue_cluster.ts";

const ON_MS = 40;
const OFF_MS = 360;
const MIN_STOPS = 15;
const PARTITIONS = 12;

/** Lets a server run for 40 ms of every 400 ms, starting at a random phase. */
async function starve({ process }: Server, mayEnd: () => boolean): Promise<void> {
  await sleep(Math.random() * (ON_MS + OFF_MS));
  for (let stops = 0; stops < MIN_STOPS || !mayEnd(); stops += 1) {
    process.signal("SIGSTOP");
    await sleep(OFF_MS);
    process.signal("SIGCONT");
    await sleep(ON_MS);
  }
}

withTopic.test("servers that run 40 ms of each 400 ms go on storing each message once and in order", async (cluster) => {
  await cluster.createTopic("quiet", PARTITIONS);
  await cluster.allOk();
  await cluster.waitForCoordinatorPartitions();
  const feed = new Feed(cluster, "t");
  await feed.progress(100);
  await cluster.leadersSettled();
  // The starvation outlasts these acknowledgements, however slow the machine is.
  let isWaiting = true;
  await Promise.all([
    sleep(ON_MS + OFF_MS).then(() => feed.progress(20)).finally(() => isWaiting = false),
    ...cluster.servers.map((server) => starve(server, () => !isWaiting)),
  ]);
  await feed.finish();
  await assertComplete(cluster, feed.sentCount);
});
