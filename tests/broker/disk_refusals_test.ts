/** These tests check what brokers refuse and still serve while their disks are full. */

import { assertEquals } from "@std/assert";
import { ATTEMPT_MS, codeOf, NAMES, TestBrokers } from "./cluster.ts";
import { batchOf, sentBy } from "../partition/support.ts";

Deno.test("a broker with a full disk refuses new messages, serves stored ones, and resumes by itself", async () => {
  await using cluster = await TestBrokers.hosting(1);
  await cluster.produce("b1", batchOf(50));
  const { disk } = cluster.get("b1");
  disk.full = true;
  // The first batch may have been accepted before the disk was found to be full. It then waits for
  // space.
  void cluster.produce("b1", sentBy(7, 0, 50)).catch(() => {});
  const refusal = () => codeOf(cluster.produce("b1", sentBy(8, 0, 50), "g", ATTEMPT_MS));
  await cluster.until("it refuses", async () => await refusal() === "disk_full");
  assertEquals((await cluster.messages("b1")).length, 50);
  disk.full = false;
  for (const producer of [7, 8]) {
    await cluster.until("it takes messages", () => cluster.produce("b1", sentBy(producer, 0, 50)));
  }
  assertEquals((await cluster.messages("b1")).length, 150);
});

Deno.test("the leader stays and serves if every disk is full, and is replaced if only its own is", async () => {
  await using cluster = await TestBrokers.hosting(3);
  await cluster.deliver(sentBy(7, 0, 50));
  const disks = NAMES.map((name) => cluster.get(name).disk);
  for (const disk of disks) disk.full = true;
  void cluster.produce("b1", sentBy(7, 50, 50)).catch(() => {});
  const refusal = () => codeOf(cluster.produce("b1", sentBy(8, 0, 50), "g", 300));
  await cluster.until("it refuses", async () => await refusal() === "disk_full");
  // This is three times as long as a leader with a stalled disk is otherwise tolerated.
  await cluster.run(1_800);
  assertEquals(cluster.leaders(), ["b1"]);
  assertEquals((await cluster.messages("b1")).length, 50);
  disks[1].full = false;
  disks[2].full = false;
  const leader = await cluster.until("another leads", () => {
    const [name] = cluster.leaders();
    return name !== "b1" && name;
  });
  assertEquals(await cluster.deliver(sentBy(7, 50, 50)), 50);
  assertEquals((await cluster.messages(leader)).length >= 100, true);
  disks[0].full = false;
  await cluster.waitForLeader("b1");
  assertEquals(await cluster.deliver(sentBy(7, 50, 50)), 50);
});
