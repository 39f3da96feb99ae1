/** This test checks `trilog why`, which shows the history of one message. */

import { assert, assertEquals, assertMatch } from "@std/assert";
import { eventually, processes } from "../../../tools/harness/harness.ts";
import { QueueCluster } from "../../../tools/harness/queue_cluster.ts";

processes.test("why shows who sent a message, when each replica stored it, and how groups processed it", async (harness) => {
  const cluster = await QueueCluster.withTopic(harness, 1);
  const sentMs = Date.now();
  await cluster.runOk(["produce", "t", "--key-separator", ":"], "a:one\nb:two\nc:three\n");
  const explainOffset = (offset: number) => cluster.json("why", `t/0@${offset}`);
  // The command fetches the message itself, which must not count as a reader.
  assertEquals((await explainOffset(1)).readers, []);
  await cluster.runOk(["consume", "t", "--group", "readers", "--max", "2"]);
  // The first job fails and is dead-lettered.
  const words = ["--group", "workers", "--retries", "0", "--bootstrap", cluster.bootstrap];
  const work = harness.start("work", "t", ...words, "--", "false");
  const history = await eventually("the job to be dead", async () => {
    const history = await explainOffset(1);
    const dead = history.groups.find(({ state }: { state: string }) => state === "dead");
    // On a busy machine, a broker may respond too late or may not have the message yet.
    const isStored = history.replicas.every(({ committed }: { committed: unknown }) => committed);
    return dead === undefined || !isStored ? null : history;
  });
  work.signal("SIGTERM");
  assertEquals([history.message.key, history.message.bytes, history.producer.message], ["b", 3, 1]);
  assertMatch(history.sender.host, /^127\.0\.0\.1/);
  assertEquals(history.replicas.length, 3);
  for (const { committed, silent } of history.replicas) {
    assert(committed.fromMs >= sentMs && committed.toMs <= Date.now(), JSON.stringify(committed));
    assertEquals(silent, null);
  }
  const states = history.groups.map(({ group, state, tries }: Record<string, unknown>) =>
    [group, state, tries].join(" ")
  );
  assertEquals(states.sort(), ["readers finished ", "workers dead 1"]);
  await eventually("one more reader to show", async () => {
    await cluster.runOk(["consume", "t", "--max", "1"]);
    return (await explainOffset(0)).readers.length > history.readers.length;
  });
  const last = await cluster.runOk(["why", "t/0/2"]);
  assertMatch(last, /readers +not yet: its committed offset is 2/);

  const beyond = await cluster.run(["why", "t/0@3"]);
  assertMatch(beyond.stderr, /Cannot trace t\/0@3: committed messages end at offset 3/);
  const [stopped] = cluster.brokers;
  await stopped.process.kill();
  cluster.restart(stopped);
  await cluster.ready();
  await eventually("its replica to be there again", async () => {
    const { replicas } = await explainOffset(1);
    const again = replicas.find(({ broker }: { broker: string }) => broker === stopped.id);
    return again.committed?.fromMs === 0;
  });
});
