/** These tests read, clean up and limit the log entries that hold several jobs with new ids. */

import { assertEquals, assertStringIncludes } from "@std/assert";
import { deleteBefore } from "../../../lib/broker/retention/retention.ts";
import { encodeJob } from "../../../lib/client/jobs/enqueue.ts";
import { describeEntry } from "../../../lib/server/stored_commands.ts";
import { EAGER_COMPACTION, ONE_SERVER, World } from "../../support/backup_world.ts";
import { start } from "../salvage_world.ts";
import { intercept } from "../../client/appends.ts";
import { refusalOf } from "./job_world.ts";

/** The first letter of an id is the key of its job. */
function add({ client }, ids: string[], options = {}) {
  return Promise.all(ids.map((id) => client.enqueue("t", id, { id, key: id[0], ...options })));
}

async function withMergedEntry(shape = {}, limits = {}): Promise<World> {
  const world = await World.start(1, { ...ONE_SERVER, limits });
  await world.createTopic("t", shape);
  // A leader merges nothing until it has applied its first entry.
  await world.settle(world.client.offset("t", 0, "latest"));
  await world.settle(add(world, ["a1", "b1", "a2", "c1"]));
  const { replica } = world.leaderOf("t")!.served;
  const [{ kind, data }] = replica.readCommitted(replica.appliedIndex, 1);
  assertEquals(describeEntry("", kind, data, 0), "with job ids: 4 messages at offset 0");
  return world;
}

Deno.test("a merged entry is deleted in part, and the rest is restored with its ids", async () => {
  const world = await withMergedEntry();
  await world.settle(deleteBefore(world.leaderOf("t")!.served, 2));
  const file = await world.backUp();
  const restored = await World.start(2, ONE_SERVER);
  await restored.restore(file);
  for (const one of [world, restored]) {
    assertEquals(await one.values("t"), ["a=a2", "c=c1"]);
    assertEquals(await one.settle(add(one, ["b1", "c1"])), [
      { address: "t/0/1", duplicate: true },
      { address: "t/0/3", duplicate: true },
    ]);
  }
});

Deno.test("compaction removes single messages from a merged entry", async () => {
  const world = await withMergedEntry({ options: EAGER_COMPACTION });
  await world.cluster.run(10_000);
  assertEquals([...(await world.read("t")).values], [[1, "b=b1"], [2, "a=a2"], [3, "c=c1"]]);
});

Deno.test("a salvage loses only the offsets of a corrupt merged entry", async () => {
  const world = await start();
  const { cluster, client } = world;
  await cluster.settle(client.createTopic("t"));
  for (const ids of [["a", "b"], ["corrupt", "d"], ["e", "f"]]) {
    await cluster.settle(add(world, ids));
  }
  await world.sendMany(30);
  await world.corrupt("corrupt");
  await world.readUntilQuarantined();
  assertEquals((await world.salvage()).lostOffsets, [{ from: 2, to: 4 }]);
  assertEquals((await world.messages()).slice(0, 4), ["0:a", "1:b", "4:e", "5:f"]);
});

Deno.test("a full table of requests names its limit, and a longer timeout outlasts it", async () => {
  const world = await withMergedEntry({}, { partitionRequestsBytes: 300 });
  await world.settle(add(world, [..."defghi"]));
  const patient = add(world, ["j", "k"], { timeoutMs: 120_000 });
  assertStringIncludes(
    await refusalOf(world, add(world, ["l"])),
    "the limit of 10 requests with ids in 60 seconds was reached; try again later",
  );
  assertEquals((await world.settle(patient)).map(({ address }) => address), ["t/0/10", "t/0/11"]);
});

Deno.test("a job that waits to be merged shares no bytes with its caller", () => {
  const bytes = new Uint8Array([7]);
  const copies = [
    encodeJob(bytes, {}, 0).message.value,
    encodeJob("", { key: bytes }, 0).message.key,
    encodeJob("", { headers: { bytes } }, 0).message.headers[0].value,
  ];
  bytes.fill(0);
  assertEquals(copies.map((copy) => copy![0]), [7, 7, 7]);
});

Deno.test("more jobs with ids are in flight only while the leader responds quickly", async () => {
  const world = await withMergedEntry();
  for (const [delayMs, expected] of [[10, 15], [1_200, 5]]) {
    let [requests, most] = [0, 0];
    intercept(world.client, async (send) => {
      most = Math.max(most, ++requests);
      await new Promise((resolve) => world.client.clock.after(delayMs, resolve));
      return await send().finally(() => requests--);
    });
    await world.settle(add(world, Array.from({ length: 3_000 }, (_, at) => `${delayMs} ${at}`)));
    assertEquals(most, expected);
  }
});
