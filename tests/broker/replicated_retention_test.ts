/** These tests check that retention deletes the same messages on every replica. */

import { assertEquals } from "@std/assert";
import { codeOf, NAMES, TestBrokers } from "./cluster.ts";
import { sentBy } from "../partition/support.ts";
import { waitForAssignments, waitForVoters } from "./waits.ts";

Deno.test("retention deletes whole segments on all replicas, and a new replica gets all retained messages", async () => {
  await using cluster = await TestBrokers.start(4, 4_096);
  cluster.assign(NAMES, { settings: { retentionBytes: 16_384, retentionMs: 0 } });
  await cluster.waitForLeader("b1");
  for (let batch = 0; batch < 100; batch += 1) await cluster.deliver(sentBy(7, batch * 50, 50));
  const bounds = () => cluster.partition("b1")!.machine;
  await cluster.until("old messages go", () => bounds().startOffset > 2_000);
  assertEquals(await codeOf(cluster.fetch("b1", 0)), "offset_out_of_range");
  // Retention may delete more messages between reading the start offset and the fetch.
  await cluster.until("the first message that is kept is read", async () => {
    const { startOffset } = bounds();
    const [first] = await cluster.messages("b1", startOffset).catch(() => [""]);
    return first.startsWith(`${startOffset}:`);
  });
  for (const name of NAMES) {
    const { store } = cluster.partition(name)!.replica;
    await cluster.until(`${name} drops them`, () => store.bytes() < 16_384 + 4 * 4_096);
  }
  cluster.assign(["b4", "b2", "b3"], { initialMembers: cluster.ids(...NAMES) });
  await waitForVoters(cluster, "b2", "b3", "b4");
  await cluster.waitForLeader("b4");
  const kept = bounds().startOffset;
  assertEquals(cluster.partition("b4")!.machine.startOffset, kept);
  assertEquals((await cluster.messages("b4", kept)).length, 5_000 - kept);
});

Deno.test("expired messages are deleted on all replicas, without further writes", async () => {
  await using cluster = await TestBrokers.start(3);
  const retain = async (retentionMs: number) => {
    cluster.assign(NAMES, { settings: { retentionBytes: 0, retentionMs } });
    await waitForAssignments(cluster, ...NAMES);
  };
  // No message may expire while the test writes or reads them.
  await retain(0);
  await cluster.waitForLeader("b1");
  for (let batch = 0; batch < 10; batch += 1) await cluster.deliver(sentBy(7, batch * 50, 50));
  const partitions = NAMES.map((name) => cluster.partition(name)!);
  const bytes = partitions[0].replica.store.bytes();
  await retain(1_000);
  for (const { machine, replica } of partitions) {
    await cluster.until("the messages are dropped", () => machine.startOffset === 500);
    await cluster.until("their room is free", () => replica.store.bytes() < bytes / 4);
  }
  assertEquals(await codeOf(cluster.fetch("b1", 0)), "offset_out_of_range");
  const { raft } = partitions[0].replica;
  const { lastIndex } = raft;
  await cluster.run(1_500);
  assertEquals(raft.lastIndex, lastIndex, "nothing more follows");
  await retain(0);
  await cluster.deliver(sentBy(7, 500, 1));
  assertEquals(await cluster.messages("b1", 500), ["500:m0"]);
});
