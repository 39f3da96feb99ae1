/** These tests check that addresses and job ids keep their meaning across restores. */

import { assert, assertEquals, assertMatch } from "@std/assert";
import * as protocol from "../../../lib/protocol/mod.ts";
import { rejectsWith } from "../../support/refusals.ts";
import { beforeRequests, ONE_SERVER, World } from "../../support/backup_world.ts";
import { backupFile, partitionPart, topicPart } from "./files.ts";
import { drawRange } from "../../../lib/cli/backup/restore_range.ts";
import { readSummary } from "../../../lib/cli/backup/restore_summary.ts";
import { MetadataMachine } from "../../../lib/manager/metadata/machine.ts";
import { encodeIds } from "../../../lib/partition/id_table.ts";
import { DEFAULT_LIMITS } from "../../../lib/base/server_limits.ts";

const rangeOf = (world: World) => world.cluster.deployment.metadata.offsetRange;
const add = async (world: World, queue: string, options = {}) =>
  (await world.settle(world.client.queue(queue, { partitions: 1 }).add("job", options))).address;

/** The queue has unfinished jobs, so it must stop holding their ids first. */
async function addPartition(client): Promise<void> {
  await client.alterTopic("mail", { holdIds: false });
  await client.alterTopic("mail", { partitions: 2, acceptLoss: true });
  await client.refresh();
}

Deno.test("no address is given twice, whatever the backup lacks and however often it is restored", async () => {
  const world = await World.start(1, ONE_SERVER);
  const addresses = [await add(world, "mail")];
  const [file, settings] = [await world.backUp(), await world.backUp({ withData: false })];
  const use = async () => {
    const { client } = world;
    addresses.push(await add(world, "mail"), await add(world, "late"));
    await world.settle(addPartition(client));
    const { offset } = await world.settle(
      client.producer().send("mail", { partition: 1, value: "1" }),
    );
    addresses.push(`mail/1/${offset}`);
  };
  await use();
  for (const backup of [file, file, settings]) {
    await world.burn();
    await world.restore(backup);
    await use();
  }
  assertEquals([...new Set(addresses)], addresses);
  const late = world.client.queue("late");
  late.process(() => "new");
  assertEquals(await world.settle(late.job(addresses.at(-2)).result()), "new");
  assertEquals((await world.settle(late.job(addresses[2]).status())).state, "forgotten");
  const { completed, ready, unscanned, lost } = await world.settle(late.counts());
  assertEquals([completed, ready, unscanned, lost], [1, 0, 0, 0]);
  await world.createTopic("stream");
  const { address } = await world.settle(world.client.enqueue("stream", "a"));
  assertEquals(address, `stream/0/${world.jumped(0)}`);
  const { metadata } = world.cluster.deployment.managers[0];
  const copy = new MetadataMachine();
  copy.restore(metadata.snapshot());
  assert(copy.state.hasReplacedCluster);
  assertEquals([copy.state.offsetRange, copy.state.firstOffsets], [
    rangeOf(world),
    metadata.state.firstOffsets,
  ]);
  assertEquals(
    readSummary(await world.backUp({ withData: false })).cluster.offsetRange,
    rangeOf(world),
  );
});

Deno.test("a consumer group reads a partition that is added to a queue after a restore", async () => {
  const world = await World.start(2, ONE_SERVER);
  await world.restore(backupFile());
  const { client } = world;
  await add(world, "mail");
  const losses = [];
  const consumer = client.consumer("readers", ["mail"], { onLoss: (loss) => losses.push(loss) });
  await world.settle(consumer.next());
  await world.settle(addPartition(client));
  await world.settle(client.producer().send("mail", { partition: 1, value: "1" }));
  const { partition, offset } = await world.settle(consumer.next());
  assertEquals([partition, offset, losses], [1, rangeOf(world) * 1e12, []]);
});

Deno.test("a restore draws among 100 ranges above all known ones, until none is left", () => {
  const summary = readSummary(backupFile());
  const draw = (ofFile, offsetRange, clusterId) =>
    drawRange({ ...summary, cluster: { ...summary.cluster, offsetRange: ofFile } }, {
      clusterId,
      offsetRange,
    });
  for (const known of [[7, 3], [3, 7]]) {
    const drawn = new Set(Array.from({ length: 1_000 }, (_, at) => draw(...known, `c${at}`)));
    assertEquals([drawn.size, Math.min(...drawn), Math.max(...drawn)], [100, 8, 107]);
  }
  const chain = [0];
  do chain.push(draw(chain.at(-1), 0, `c${chain.length}`)); while (chain.at(-1) > 0);
  assert(chain.length > 40);
  assertEquals(chain.at(-2), protocol.LAST_RANGE);
});

Deno.test("a resumed restore moves to another range if another restore has finished", async () => {
  const world = await World.start(3, ONE_SERVER);
  await add(world, "mail");
  const file = await world.backUp();
  await world.burn();
  await world.interruptRestore(file, "groups.restore_jobs");
  const before = world.leaderOf("mail").served.machine.endOffset;
  await world.restore(backupFile(topicPart("other")));
  await world.restore(file);
  assert(before > 1e12);
  assertEquals(
    await add(world, "mail"),
    `mail/0/${rangeOf(world) * 1e12 + 1}`,
  );
  const { ready, unscanned } = await world.settle(world.client.queue("mail").counts());
  assertEquals(ready + unscanned, 2);
});

Deno.test("the ids below the cut survive an interrupted restore, and expire at their dates", async () => {
  const world = await World.start(4, ONE_SERVER);
  // A queue would hold the ids of its unfinished jobs beyond their dates.
  await world.settle(world.client.createTopic("orders", { untilDone: true }));
  await world.settle(world.client.jobs("packers").configure({ topics: ["orders"] }));
  const addAll = async (ids) => {
    const addresses = [];
    for (const id of ids) {
      const options = { id, uniqueForMs: id === "brief" ? 40_000 : 1e7 };
      addresses.push((await world.settle(world.client.enqueue("orders", "job", options))).address);
    }
    return addresses;
  };
  const ids = ["brief", "a", "b", "c", "d"];
  const saved = await addAll(ids);
  await world.cluster.run(20_000);
  const backup = world.startBackup({ limits: { pageItems: 2 } });
  const methods = [];
  let lost;
  beforeRequests(backup, async (method) => {
    methods.push(method);
    if (method === "broker.backup_ids") {
      lost ??= await world.client.enqueue("orders", "job", { id: "lost" });
    }
  });
  await world.settle(backup.done);
  assert(
    methods.indexOf("broker.backup_ids") > methods.lastIndexOf("transactions.resume_commits"),
    "no commit waits for the ids",
  );
  await world.burn();
  for (const method of ["broker.restore_ids", "groups.restore_jobs"]) {
    await world.interruptRestore(backup.file, method);
  }
  assertEquals(await world.restore(backup.file), []);
  assertEquals(await addAll(ids), saved);
  await world.cluster.run(20_000);
  const first = rangeOf(world) * 1e12 + ids.length;
  assertEquals(await addAll(["lost", "brief", "a"]), [
    `orders/0/${first}`,
    `orders/0/${first + 1}`,
    saved[1],
  ]);
});

const fileWithIds = (...offsets) => {
  const ids = encodeIds(
    offsets.map((offset) => ({ key: `${offset}`.padStart(16), offset, expiresAtMs: 2 ** 45 })),
  );
  return backupFile(topicPart("t"), partitionPart("t", 3, 3), {
    kind: "ids",
    topic: "t",
    partition: 0,
    ids,
  });
};

Deno.test("a file is refused if its ids are out of order or beyond its messages", async () => {
  for (const offsets of [[1, 0], [1, 1], [3]]) {
    await rejectsWith(
      "corrupt",
      () => Promise.try(readSummary, fileWithIds(...offsets)),
      "job ids of t/0",
    );
  }
});

Deno.test("a restore omits the ids for which there is no room only with --accept-loss", async () => {
  const world = await World.start(5, { ...ONE_SERVER, limits: { ...DEFAULT_LIMITS, jobIds: 2 } });
  const file = fileWithIds(0, 1, 2);
  await rejectsWith("storage_full", () => world.restore(file), "add --accept-loss");
  const warnings = await world.restore(file, { acceptsLoss: true });
  assertMatch(warnings.join(), /some job ids of t are omitted/);
  assertEquals(world.leaderOf("t").served.machine.ids.size, 2);
});
