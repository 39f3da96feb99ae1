/** This test uses `trilog job` and `trilog group set` while real brokers are killed. */

import { assertEquals, assertMatch } from "@std/assert";
import { processes } from "../../../tools/harness/harness.ts";
import { QueueCluster } from "../../../tools/harness/queue_cluster.ts";

processes.test("errors, limits and a pause survive when all brokers are killed (-9)", async (harness) => {
  const cluster = await QueueCluster.withTopic(harness, 1, { managers: 1 });
  const set = ["group", "set", "g"];
  const limits = ["--rate", "100/s", "--concurrency", "2", "--timeout", "5m", "--retries", "0"];
  assertMatch(await cluster.runOk([...set, "--topic", "t", ...limits]), /^created work group g/);
  await cluster.runOk(["produce", "t", "--id", "w-42"], "welcome\n");
  await cluster.runOk(["topic", "create", "brief", "--retention-time", "1h"]);
  const tooLate = await cluster.run(["produce", "brief", "--delay", "2h"], "lost\n");
  assertMatch(tooLate.stderr, /Cannot delay the messages: .* may be deleted before it is due/);
  assertEquals(await cluster.runOk(["consume", "brief"]), "");
  await cluster.runOk(["produce", "t", "--delay", "1h"], "later\n");
  const failing = ["sh", "-c", "echo connection timeout >&2; exit 3"];
  const work = ["work", "t", "--group", "g", "--max", "1", "--bootstrap", cluster.bootstrap];
  await harness.runOk([...work, "--", ...failing]);
  await cluster.runOk(["group", "pause", "g"]);

  for (const broker of cluster.brokers) await broker.process.kill();
  for (const broker of cluster.brokers) cluster.restart(broker);
  await cluster.ready();
  const { isPaused, counts } = await cluster.json("group", "describe", "g");
  assertEquals([isPaused, counts.dead, counts.delayed], [true, 1, 1]);
  const firstPage = await cluster.run(["job", "list", "g", "--limit", "1"]);
  assertMatch(firstPage.stdout, /^t\/0\/0 +dead +1 .* w-42 +welcome .*connection timeout$/m);
  assertMatch(firstPage.stderr, /--after t\/0\/0/);
  assertMatch(await cluster.runOk(["job", "show", "g", "--id", "w-42"]), /attempt 1 failed at/);
  assertEquals((await cluster.json("job", "retry", "g", "--error", "timeout")).jobs, 1);
  assertEquals((await cluster.json("job", "cancel", "g", "t/0/1")).jobs, 1);
  assertMatch((await cluster.run(["job", "cancel", "g", "t/0/1"])).stderr, /no_such_job/);
  assertMatch((await cluster.run(["job", "cancel", "g"])).stderr, /give either an address/);

  await cluster.runOk(["group", "resume", "g"]);
  const { settings } = await cluster.json(...set, "--rate", "unlimited", "--clear-dead-letters");
  assertEquals([settings.rate, settings.concurrency, settings.timeoutMs], [null, 2, 300_000]);
});
