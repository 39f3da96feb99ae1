import { assert, assertEquals, assertMatch } from "@std/assert";
import { eventually, processes } from "./harness.ts";
import { QueueCluster } from "./queue_cluster.ts";

processes.test("why says who sent a message, when each replica had it, and what groups made of it", async (harness) => {
  const cluster = await QueueCluster.withTopic(harness, 1);
  const sentMs = Date.now();
  await cluster.done(["produce", "t", "--key-separator", ":"], "a:one\nb:two\nc:three\n");
  await cluster.done(["consume", "t", "--group", "readers", "--max", "2"]);
  // The first job fails until it is dead.
  const words = ["--group", "workers", "--retries", "0", "--bootstrap", cluster.bootstrap];
  const work = harness.start("work", "t", ...words, "--", "false");
  const lookAt = (offset: number) => cluster.json("why", `t/0@${offset}`);
  const life = await eventually("the job to be dead", async () => {
    const life = await lookAt(1);
    const dead = life.groups.find(({ state }: { state: string }) => state === "dead");
    // On a busy machine a broker may answer too late, or have the message later.
    const isStored = life.replicas.every(({ committed }: { committed: unknown }) => committed);
    return dead === undefined || !isStored ? null : life;
  });
  work.signal("SIGTERM");
  assertEquals([life.message.key, life.message.bytes, life.producer.message], ["b", 3, 1]);
  assertMatch(life.sender.host, /^127\.0\.0\.1/);
  assertEquals(life.replicas.length, 3);
  for (const { committed, silent } of life.replicas) {
    assert(committed.fromMs >= sentMs && committed.toMs <= Date.now(), JSON.stringify(committed));
    assertEquals(silent, null);
  }
  const states = life.groups.map(({ group, state, tries }: Record<string, unknown>) =>
    [group, state, tries].join(" ")
  );
  assertEquals(states.sort(), ["readers finished ", "workers dead 1"]);
  await eventually("one more reader to show", async () => {
    await cluster.done(["consume", "t", "--max", "1"]);
    return (await lookAt(0)).readers.length > life.readers.length;
  });
  const last = await cluster.done(["why", "t/0@2"]);
  assertMatch(last, /readers +not yet: it is at 2/);

  const beyond = await cluster.run(["why", "t/0@3"]);
  assertMatch(beyond.stderr, /Cannot follow t\/0@3: committed messages end at offset 3/);
  const [stopped] = cluster.brokers;
  await stopped.process.kill();
  cluster.restart(stopped);
  await cluster.ready();
  await eventually("its replica to be there again", async () => {
    const { replicas } = await lookAt(1);
    const again = replicas.find(({ broker }: { broker: string }) => broker === stopped.id);
    return again.committed?.fromMs === 0;
  });
});
