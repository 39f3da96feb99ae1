/** Retention by age in real brokers, which takes as long as the retention time. */

import { assertEquals } from "@std/assert";
import { codeOf, TestBrokers } from "./cluster.ts";
import { sentBy } from "../partition/support.ts";

Deno.test("messages go when they are too old on all replicas, though nothing is written any more", async () => {
  await using cluster = await TestBrokers.start(3);
  const founders = cluster.ids("b1", "b2", "b3");
  const { managers } = cluster;
  const retain = async (retentionMs: number) => {
    const settings = { retentionBytes: 0, retentionMs };
    managers.want("g", { founders, replicas: founders, settings });
    const knows = (id: string) =>
      managers.heartbeats.get(id)!.assignmentVersion === managers.version;
    await cluster.until("all know it", () => founders.every(knows));
  };
  // While messages are written or read none may go: that can take seconds on a busy machine.
  await retain(0);
  await cluster.led("b1");
  for (let batch = 0; batch < 10; batch += 1) await cluster.deliver(sentBy(7, batch * 50, 50));
  const partitions = ["b1", "b2", "b3"].map((name) => cluster.partition(name)!);
  const bytes = partitions[0].replica.store.bytes();
  await retain(1_000);
  for (const { machine, replica } of partitions) {
    await cluster.until("the messages are dropped", () => machine.startOffset === 500);
    await cluster.until("their room is free", () => replica.store.bytes() < bytes / 4);
  }
  assertEquals(await codeOf(cluster.fetch("b1", 0)), "offset_out_of_range");
  const { lastIndex } = cluster.partition("b1")!.replica.raft;
  await cluster.run(1_500);
  assertEquals(
    cluster.partition("b1")!.replica.raft.lastIndex,
    lastIndex,
    "nothing more follows",
  );
  await retain(0);
  await cluster.deliver(sentBy(7, 500, 1));
  assertEquals(await cluster.messages("b1", 500), ["500:m0"]);
});
