import { assert, assertEquals } from "@std/assert";
import { assertComplete, Feed } from "./feed.ts";
import { eventually } from "./harness.ts";
import { asText, numberedLines, QueueCluster, type Server, withTopic } from "./queue_cluster.ts";

/** Kills a server while messages flow, sees them go on, and starts it again. */
async function survive(cluster: QueueCluster, feed: Feed, victim: Server): Promise<void> {
  await feed.progress(100);
  await victim.process.kill();
  await feed.progress(200);
  await cluster.restarted(victim);
}

withTopic.test("any broker may be killed (-9) while messages flow: nothing lost, doubled or reordered", async (cluster) => {
  const follower = cluster.start("consume", "t", "--follow");
  const feed = new Feed(cluster, "t");
  await survive(cluster, feed, await cluster.leader("t"));
  for (const broker of cluster.brokers) {
    await cluster.ready();
    await survive(cluster, feed, broker);
  }
  await feed.finish();
  await assertComplete(cluster, feed.given);
  await eventually("the consumer that was running all the time to have everything", () => {
    return follower.lines("stdout").length >= feed.given;
  });
  assertEquals([...follower.lines("stdout")], numberedLines(0, feed.given));
});

withTopic.test("any manager may be killed (-9) while messages flow, the leading one too", async (cluster) => {
  const feed = new Feed(cluster, "t");
  for (const manager of [await cluster.leadingManager(), ...cluster.managers]) {
    await survive(cluster, feed, manager);
    await cluster.status();
  }
  await feed.finish();
  await assertComplete(cluster, feed.given);
  await cluster.createTopic("another");
});

withTopic.test("after kill -9 of everything at once all that was acknowledged is there", async (cluster) => {
  await cluster.done(["produce", "t"], asText(numberedLines(0, 3_000)));
  await cluster.crashAll();
  await cluster.allOk();
  await assertComplete(cluster, 3_000);
  await cluster.done(["produce", "t"], "line 3000\n");
  await assertComplete(cluster, 3_001);
});

withTopic.test("clients wait for brokers that are all away, say so, and go on when they return", async (cluster) => {
  const feed = new Feed(cluster, "t");
  const reader = cluster.start("consume", "t", "--follow", "--from", "latest");
  await feed.progress(100);
  await reader.line("stdout", /./);
  const from = reader.lines("stderr").length;
  await cluster.kill(...cluster.brokers);
  const { place } = await reader.line("stderr", /^waiting: no broker of t\/0 answers/);
  assertEquals(place, from);
  const read = reader.lines("stdout").length;
  cluster.restart(...cluster.brokers);
  await feed.progress(100);
  await reader.line("stdout", /./, { from: read });
  await feed.finish();
  await assertComplete(cluster, feed.given);
});

/** When a broker logged this of t/0, the first partition that was made; it has homes of groups, too. */
function logged({ process }: Server, message: string) {
  const pattern = new RegExp(`^(\\S+) .* ${message} .*group=p/1/0@1 term=(\\d+)`);
  return process.lines("stderr").map((line) => pattern.exec(line)).filter((found) => found !== null)
    .map(([, time, term]) => ({ atMs: Date.parse(time), term: Number(term) }));
}

withTopic.test("a broker that is stopped in an orderly way hands over before it ends", async (cluster) => {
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
  // It ends when the next one asks for votes, whose counting may take longer than that end.
  const gaveWay = logged(leader, "is no longer leader").some(isNext);
  assert(gaveWay || next.atMs <= endMs, `the next leader came ${next.atMs - endMs} ms later`);
  cluster.restart(leader);
  await feed.finish();
  await assertComplete(cluster, feed.given);
});

withTopic.test("a broker that missed messages has them all when it leads", async (cluster) => {
  const [late, other] = cluster.brokers;
  await late.process.kill();
  await cluster.done(["produce", "t"], asText(numberedLines(0, 2_000)));
  cluster.restart(late);
  await cluster.ready();
  // One of the other two dies: the majority for the next message includes the one that was away.
  await other.process.kill();
  await cluster.done(["produce", "t"], "line 2000\n");
  await assertComplete(cluster, 2_001);
});
