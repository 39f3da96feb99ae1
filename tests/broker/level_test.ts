/** These tests check how a partition rises to the cluster's feature level. */

import { assertEquals } from "@std/assert";
import { batchOf } from "../partition/support.ts";
import { NAMES, TestBrokers } from "./cluster.ts";

Deno.test("a partition rises to the cluster's feature level at its next write, which costs no offset", async () => {
  await using cluster = await TestBrokers.hosting(3);
  await cluster.produce("b1", batchOf(2));
  const levels = () => NAMES.map((name) => cluster.partition(name)!.replica.applied.level);
  assertEquals(levels(), [1, 1, 1]);
  cluster.managers.level = 2;
  await cluster.until("b1 hears of it", () => cluster.get("b1").broker.level === 2);
  assertEquals(levels(), [1, 1, 1], "a quiet partition is left alone");
  // The partition waits until the coordinator partitions exist.
  await cluster.until("all replicas have it", async () => {
    await cluster.deliver(batchOf(1));
    return levels().join() === "2,2,2";
  });
  // A batch whose response was late may be stored twice, so the test reads the used offsets from
  // the log.
  const last = await cluster.deliver(batchOf(1));
  const messages = await cluster.until("all", () => cluster.messages(cluster.leaders()[0]));
  const offsets = messages.map((message) => parseInt(message));
  assertEquals(offsets, Array.from({ length: last + 1 }, (_, at) => at));
  assertEquals(cluster.get("b3").broker.process.directory.level, 2);
});
