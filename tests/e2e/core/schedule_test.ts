/** This test checks `trilog produce --id` and `trilog schedule` while real brokers are killed. */

import { assertEquals, assertMatch } from "@std/assert";
import { eventually, processes } from "../../../tools/harness/harness.ts";
import { QueueCluster } from "../../../tools/harness/queue_cluster.ts";

processes.test("ids and schedules survive when all brokers are killed (-9)", async (harness) => {
  const cluster = await QueueCluster.withTopic(harness, 1, { managers: 1 });
  const withId = ["produce", "t", "--id", "w-42", "--json"];
  const produce = async () => JSON.parse(await cluster.runOk(withId, "welcome\n"));
  const original = { partition: 0, offset: 0, duplicate: false, address: "t/0/0" };
  assertEquals(await produce(), original);
  const several = await cluster.run(["produce", "t", "--id", "x"], "a\nb\n");
  assertMatch(several.stderr, /an id names one job/);

  await cluster.runOk(["schedule", "set", "t", "n", "--cron", "* * * * * *", "--missed", "all"]);
  const consumer = cluster.start("consume", "t", "--json", "--follow");
  const ticks = () =>
    [...consumer.text("stdout").matchAll(/"trilog-tick","value":"(\d+)"/g)].map(([, ms]) =>
      Number(ms)
    );
  await eventually("a tick", () => ticks().length > 0);
  for (const broker of cluster.brokers) await broker.process.kill();
  const before = ticks().length;
  for (const broker of cluster.brokers) cluster.restart(broker);
  await cluster.ready();
  await eventually("further ticks", () => ticks().length > before + 2);
  const seen = ticks();
  assertEquals(seen, seen.map((_, at) => seen[0] + at * 1_000));
  assertEquals(await produce(), { ...original, duplicate: true });

  const alter = ["topic", "alter", "t", "--partitions", "2"];
  assertMatch((await cluster.run(alter)).stderr, /it remembers job ids.* --accept-loss/);
  assertMatch(await cluster.runOk([...alter, "--accept-loss"]), /now has 2 partitions/);
  assertMatch(await cluster.runOk(["schedule", "list", "t"]), /^n +\* \* \* \* \* \* +UTC/m);
  await cluster.runOk(["schedule", "set", "t", "a:b", "--every", "90s"]);
  assertMatch(await cluster.runOk(["schedule", "pause", "t", "a:b"]), /is paused/);
  assertMatch(await cluster.runOk(["schedule", "list", "t"]), /^a:b +every 90s .* paused$/m);
  assertMatch(await cluster.runOk(["schedule", "resume", "t", "a:b"]), /its next tick is \d/);
  await cluster.runOk(["schedule", "delete", "t", "n"]);
  const missing = await cluster.run(["schedule", "show", "t", "n", "--json"]);
  assertMatch(missing.stdout + missing.stderr, /no_such_schedule/);
});
