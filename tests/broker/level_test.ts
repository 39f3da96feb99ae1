/** These tests check how a partition rises to the cluster's feature level. */

import { assertEquals } from "@std/assert";
import { HIGHEST_LEVEL, SERVED_LEVEL } from "../../lib/base/levels.ts";
import { batchOf } from "../partition/support.ts";
import { NAMES, TestBrokers } from "./cluster.ts";

Deno.test("a partition rises to the cluster's feature level at its next write, which costs no offset", async () => {
  await using cluster = await TestBrokers.hosting(3);
  await cluster.produce("b1", batchOf(2));
  await cluster.level(2, ...NAMES);
  const levels = () => NAMES.map((name) => cluster.partition(name)!.replica.applied.level);
  assertEquals(levels(), NAMES.map(() => SERVED_LEVEL));
  cluster.managers.level = HIGHEST_LEVEL;
  await cluster.until("b1 hears of it", () => cluster.get("b1").broker.level === HIGHEST_LEVEL);
  assertEquals(levels(), NAMES.map(() => SERVED_LEVEL), "a quiet partition is left alone");
  await cluster.until("all replicas have it", async () => {
    await cluster.deliver(batchOf(1));
    return levels().every((level) => level === HIGHEST_LEVEL);
  });
  // A batch whose response was late may be stored twice, so the test reads the used offsets from
  // the log.
  const last = await cluster.deliver(batchOf(1));
  const messages = await cluster.until("all", () => cluster.messages(cluster.leaders()[0]));
  const offsets = messages.map((message) => parseInt(message));
  assertEquals(offsets, Array.from({ length: last + 1 }, (_, at) => at));
  assertEquals(cluster.get("b3").broker.process.directory.level, HIGHEST_LEVEL);
});

Deno.test("a new partition has the cluster's feature level before its first write", async () => {
  await using cluster = await TestBrokers.start(1);
  cluster.managers.level = HIGHEST_LEVEL;
  await cluster.host("b1");
  const { replica } = cluster.partition("b1")!;
  await replica.readBarrier();
  assertEquals([replica.level, replica.raft.lastIndex], [HIGHEST_LEVEL, 2]);
});
