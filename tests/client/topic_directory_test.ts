/** These tests check a server's copy of the topics. */

import { assertEquals } from "@std/assert";
import { sleep } from "../../lib/base/time/clock.ts";
import { TopicDirectory } from "../../lib/client/connection/topic_directory.ts";
import { createCoordinatorTopicMethod } from "../../lib/protocol/mod.ts";
import { VirtualCluster } from "../support/virtual_cluster.ts";
import { VirtualClock } from "../support/virtual_time.ts";

Deno.test("the directory follows the managers without a lookup", async () => {
  const cluster = await VirtualCluster.start(1, { managers: 1, brokers: 1 });
  const { clock, client } = cluster.program;
  const directory = cluster.deployment.brokers[0].broker!.topics;
  const seenAfter = async (change: Promise<unknown>) => {
    await change;
    await sleep(clock, 200);
    return directory.current!.byName.get("t");
  };
  await cluster.settle((async () => {
    // The SQS API would present the internal topic as a queue.
    await client.managers.request(createCoordinatorTopicMethod, { topics: [] }, 10_000);
    assertEquals([...(await directory.including("t")).byName.keys()], []);
    const first = await seenAfter(client.createTopic("t", { untilDone: true }));
    assertEquals(first!.options, [{ name: "trilog.until.done", value: "true" }]);
    const altered = await seenAfter(client.alterTopic("t", { retentionMs: 60_000 }));
    assertEquals([altered!.id, altered!.retentionMs], [first!.id, 60_000]);
    assertEquals(await seenAfter(client.deleteTopic("t")), undefined);
    await sleep(clock, 12_000);
    assertEquals(directory.overdueMs, 0);
  })());
});

Deno.test("a delayed response does not replace a newer version", async () => {
  const clock = new VirtualClock();
  const responses = [[300, 7], [0, 8]];
  const request = async () => {
    const [delayMs, version] = responses.shift() ?? [60_000, 0];
    await sleep(clock, delayMs);
    return { clusterId: "c", version, topics: [] };
  };
  const directory = new TopicDirectory(clock, { request });
  await clock.settle(directory.latest(), 100);
  await clock.runTo(500);
  assertEquals(directory.current!.version, 8);
});

Deno.test("a delayed change does not confirm the copy for the time of its delay", async () => {
  const clock = new VirtualClock();
  const responses = [[0, 7], [4_900, 8]];
  const request = async () => {
    const [delayMs, version] = responses.shift() ?? [60_000, 0];
    await sleep(clock, delayMs);
    return { clusterId: "c", version, topics: [] };
  };
  const directory = new TopicDirectory(clock, { request });
  directory.start();
  await clock.runTo(10_050);
  assertEquals([directory.current!.version, directory.overdueMs], [8, 4_000]);
});

Deno.test("a connected directory is never overdue, whenever the topics change", async () => {
  const cluster = await VirtualCluster.start(1, { managers: 1, brokers: 1 });
  const { clock, client } = cluster.program;
  const directory = cluster.deployment.brokers[0].broker!.topics;
  await cluster.settle((async () => {
    await directory.latest();
    for (const tenths of [45, 70, 12, 30, 48, 70]) {
      await client.createTopic(`t${clock.monotonicMs() >> 0}`);
      for (let tenth = 0; tenth < tenths; tenth += 1) {
        await sleep(clock, 100);
        assertEquals(directory.overdueMs, 0);
      }
    }
  })());
});
