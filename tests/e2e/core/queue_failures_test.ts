/** These tests check that no acknowledged message is lost when brokers and managers fail. */

import { assert, assertEquals } from "@std/assert";
import { assertComplete, Feed } from "../feed.ts";
import { eventually } from "../../../tools/harness/harness.ts";
import {
  numberedLines,
  QueueCluster,
  type Server,
  withOneManager,
  withTopic,
} from "../../../tools/harness/queue_cluster.ts";

/** Kills a server while messages flow, checks that they keep flowing, and restarts the server. */
async function killAndRestart(cluster: QueueCluster, feed: Feed, victim: Server): Promise<void> {
  await feed.progress(100);
  await victim.process.kill();
  await feed.progress(200);
  await cluster.restarted(victim);
}

withOneManager.test("any broker can be killed while messages flow, and none is lost, duplicated or reordered", async (cluster) => {
  const follower = cluster.start("consume", "t", "--follow");
  const feed = new Feed(cluster, "t");
  for (const broker of new Set([await cluster.leader("t"), ...cluster.brokers])) {
    await cluster.ready();
    await killAndRestart(cluster, feed, broker);
  }
  await feed.finish();
  await assertComplete(cluster, feed.sentCount);
  await eventually("the consumer that was running all the time to have everything", () => {
    return follower.lines("stdout").length >= feed.sentCount;
  });
  assertEquals([...follower.lines("stdout")], numberedLines(0, feed.sentCount));
});

withTopic.test("any manager, including the leader, can be killed while messages flow", async (cluster) => {
  const feed = new Feed(cluster, "t");
  for (const manager of new Set([await cluster.leadingManager(), ...cluster.managers])) {
    await killAndRestart(cluster, feed, manager);
    await cluster.status();
  }
  await feed.finish();
  await assertComplete(cluster, feed.sentCount);
  await cluster.createTopic("another");
});

withOneManager.test("clients report that they are waiting while all brokers are down, and resume when they return", async (cluster) => {
  const feed = new Feed(cluster, "t");
  const reader = cluster.start("consume", "t", "--follow", "--from", "latest");
  await feed.progress(100);
  await reader.line("stdout", /./);
  const from = reader.lines("stderr").length;
  await cluster.kill(...cluster.brokers);
  const { lineIndex } = await reader.line("stderr", /^waiting: no broker of t\/0 answers/);
  assertEquals(lineIndex, from);
  const read = reader.lines("stdout").length;
  cluster.restart(...cluster.brokers);
  await feed.progress(100);
  await reader.line("stdout", /./, { from: read });
  await feed.finish();
  await assertComplete(cluster, feed.sentCount);
});

/**
 * Returns when a broker logged this message for t/0, which was the first partition to be created.
 * Lines about coordinator partitions are ignored.
 */
function logged({ process }: Server, message: string) {
  const pattern = new RegExp(`^(\\S+) .* ${message} .*group=p/1/0@1 term=(\\d+)`);
  return process.lines("stderr").map((line) => pattern.exec(line)).filter((found) => found !== null)
    .map(([, time, term]) => ({ atMs: Date.parse(time), term: Number(term) }));
}

withOneManager.test("a broker that shuts down gracefully transfers its leadership before it exits", async (cluster) => {
  const feed = new Feed(cluster, "t");
  await feed.progress(100);
  await cluster.leadersSettled();
  const leader = await cluster.leader("t");
  assertEquals(await leader.process.terminate(), 0);
  const endMs = Date.now();
  const { term } = logged(leader, "became leader").at(-1)!;
  const isNext = (line: { term: number }) => line.term > term;
  await feed.progress(100);
  const next = await eventually("the next leader", () => {
    return cluster.brokers.flatMap((broker) => logged(broker, "became leader")).find(isNext);
  });
  // The old leader exits once its successor requests votes, which may be before the votes are
  // counted.
  const steppedDown = logged(leader, "is no longer leader").some(isNext);
  assert(steppedDown || next.atMs <= endMs, `the next leader came ${next.atMs - endMs} ms later`);
  cluster.restart(leader);
  await feed.finish();
  await assertComplete(cluster, feed.sentCount);
});
