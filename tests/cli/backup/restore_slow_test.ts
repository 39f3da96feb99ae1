/** These tests check restores that are interrupted, abandoned, disturbed by clients, or large. */

import { assert, assertEquals, assertStringIncludes } from "@std/assert";
import { saveWork, workGroups } from "../../../lib/client/jobs/work_groups.ts";
import * as protocol from "../../../lib/protocol/mod.ts";
import { statusLines } from "../../../lib/cli/shared/cluster_view.ts";
import { explainCluster } from "../../../lib/monitor/explain/cluster.ts";
import { evidenceOf } from "../../../lib/monitor/explain/evidence.ts";
import { readBackup } from "../../../lib/cli/backup/backup_file.ts";
import { RESTORE_LIMITS } from "../../../lib/cli/backup/restore_plan.ts";
import { abandonRestore } from "../../../lib/cli/backup/restore_resumable.ts";
import { restoreIdOfFile } from "../../../lib/cli/backup/restore_summary.ts";
import { rejectsWith } from "../../support/refusals.ts";
import {
  backupFile,
  batchPart,
  jobsPart,
  partitionPart,
  topicPart,
  workGroupPart,
} from "./files.ts";
import { World } from "../../support/backup_world.ts";

const ONE_BATCH = { ...RESTORE_LIMITS, requestBatches: 1, mergedBytes: 0 };
const VALUES = ["a", "b", "c", "d"];

function smallBackup(): string {
  return backupFile(
    { ...topicPart("t"), retentionMs: 1_000 },
    ...VALUES.map((value, offset) => batchPart("t", offset, value)),
    partitionPart("t", 0, 4),
    { kind: "position", group: "readers", topic: "t", partition: 0, offset: 3, metadata: null },
    workGroupPart("workers"),
    jobsPart("workers", "t", 2, []),
  );
}

/** Kills a restore when the first batch is stored. */
async function interrupted(world: World, file: string): Promise<void> {
  const { process } = world.startRestore(file, ONE_BATCH, ({ process }) => process.kill());
  await world.cluster.until("the restore is killed", () => !process.alive);
}

Deno.test("the topics of an unfinished restore are closed to clients and retention until it resumes", async () => {
  const world = await World.start(1);
  const file = smallBackup();
  await interrupted(world, file);
  const closed = "closed until `trilog cluster restore` has finished";
  const { client } = world;
  const reader = client.reader("t", 0, { from: 0, patienceMs: 500 });
  await rejectsWith("unavailable", () => world.settle(reader.next()), closed);
  await rejectsWith("unavailable", () => world.settle(client.offset("t", 0, "latest")), closed);
  const sent = () => world.settle(client.producer({ deliveryMs: 3_000 }).send("t", { value: "x" }));
  await rejectsWith("unavailable", sent, closed);
  const backup = world.startBackup();
  assertEquals(await world.settle(backup.done), { topics: 0, messages: 0 });
  assertEquals(backup.warnings, ["topic t is omitted because its restore has not finished"]);
  // A worker that starts early must neither begin at offset 0 nor determine the group's settings.
  const worker = client.work("t", { group: "workers" });
  const job = worker.next();
  await world.cluster.run(6_250);
  assertEquals(world.leaderOf("t").served.startOffset, 0);

  await world.settle(world.startRestore(file, ONE_BATCH).done);
  // The open topic rightly loses its old first message at the next round of retention.
  assertEquals((await world.values("t")).slice(-3), VALUES.slice(1));
  assertEquals((await world.settle(job))!.text(), "c");
  assertEquals((await world.settle(saveWork(client, "workers")))!.settings.retries, 7);
  assertEquals((await world.committed("readers", "t")).offset, 3);
});

Deno.test("a cluster is not HEALTHY while a restore keeps topics closed", async () => {
  const world = await World.start(6);
  const file = smallBackup();
  const status = () => world.ask(protocol.clusterStatusMethod, { consistency: "linearizable" });
  await interrupted(world, file);
  await world.cluster.run(3_000);
  const closed = "1 topic is closed until a restore has finished";
  assertStringIncludes(statusLines(await status(), false, 200, null)[0], `BUSY: ${closed}`);
  assertEquals(explainCluster(evidenceOf(await status())).map(({ text }) => text), [closed]);
  await world.settle(world.startRestore(file).done);
  assertEquals((await status()).closedTopics, 0);
});

Deno.test("a restore that died after it opened its topics changes nothing when it is repeated", async () => {
  const world = await World.start(2);
  const file = smallBackup();
  await world.settle(world.startRestore(file).done);
  await world.commit("readers", "t", 4);
  const again = world.startRestore(file);
  await world.settle(again.done);
  assertEquals((await world.committed("readers", "t")).offset, 4);
  const abandoned = () => world.settle(abandonRestore(world.client, restoreIdOfFile(file)));
  await rejectsWith("invalid_argument", abandoned, "the restore has finished");
  await world.settle(again.restore.endRestore());
  await rejectsWith("topic_exists", () => world.settle(world.startRestore(file).done));
});

Deno.test("a finished restore is not reported as complete once one of its topics is deleted", async () => {
  const world = await World.start(5);
  const file = backupFile(topicPart("kept"), topicPart("deleted"));
  await world.settle(world.startRestore(file).done);
  await world.ask(protocol.deleteTopicMethod, { requestId: "r", name: "deleted" });
  await rejectsWith("topic_exists", () => world.settle(world.startRestore(file).done), "has kept");
});

Deno.test("a group with members stops a restore, which can be abandoned and then repeated", async () => {
  const world = await World.start(3);
  await world.createTopic("other");
  await world.commit("bystanders", "other", 0);
  const consumer = world.client.consumer("readers", ["other"]);
  void consumer.next();
  await world.cluster.until("the consumer has joined", () => consumer.assigned.length > 0);
  const file = smallBackup();
  const restore = () => world.settle(world.startRestore(file).done);
  await rejectsWith("group_not_empty", restore, "the same command resumes it");
  await world.settle(consumer.stop());
  assertEquals(await world.settle(abandonRestore(world.client, restoreIdOfFile(file))), ["t"]);
  const { topics } = await world.settle(world.client.refresh());
  assertEquals(topics.map(({ name }) => name), ["other"]);
  assertEquals(await world.settle(workGroups(world.client)), []);
  assertEquals((await world.committed("bystanders", "other")).offset, 0);
  await restore();
  assertEquals(await world.values("t"), VALUES);
  assertEquals(
    (await world.settle(saveWork(world.client, "workers")))!.sharePartitions[0].first,
    2,
  );
});

Deno.test("a restore neither touches the topics of another one nor writes to an open topic", async () => {
  const world = await World.start(4);
  await interrupted(world, smallBackup());
  const other = backupFile(topicPart("t"));
  const restore = () => world.settle(world.startRestore(other).done);
  await rejectsWith("topic_exists", restore, "from an unfinished restore of another file");
  assertEquals(await world.settle(abandonRestore(world.client, restoreIdOfFile(other))), []);
  await world.createTopic("open");
  const request = { after: 0, batches: [batchPart("open", 0, "a").bytes], endOffset: 1 };
  const written = world.client
    .partitionRequest("open", 0, protocol.restoreBatchesMethod, request, { deadlineMs: 5_000 });
  await rejectsWith("invalid_argument", () => world.settle(written), "its topic is open");
});

Deno.test("a restore waits for a restarted broker that has not heard from the managers", async () => {
  const world = await World.start(1, { managers: 1, brokers: 1 });
  const { client, cluster } = world;
  const { links, brokers: [broker] } = cluster.deployment;
  const topic = { name: "t", partitions: 1, settings: { retentionBytes: 0, retentionMs: 0 } };
  const fields = { ...topic, options: [], restoreId: "r", requestId: "t" };
  await world.ask(protocol.createClosedTopicMethod, fields);
  await cluster.run(1_000);
  const reconnect = links.isolate("b1", ["m1"]);
  broker.stop("kill");
  broker.start();
  const request = { after: 0, batches: [batchPart("t", 0, "a").bytes], endOffset: 1 };
  const write = () =>
    world.settle(
      client.partitionRequest("t", 0, protocol.restoreBatchesMethod, request, {
        deadlineMs: 3_000,
      }),
    );
  await rejectsWith("unavailable", write, "has not heard from the managers");
  reconnect();
  await cluster.run(3_000);
  assertEquals(await write(), { endOffset: 1 });
});

Deno.test("110,000 delayed jobs in a file of an earlier release are restored and backed up in pages", async () => {
  const jobs = Array.from({ length: 110_000 }, (_, at) => {
    return {
      count: 1,
      state: "waiting",
      attempts: 0,
      timestampMs: 2 ** 42 + 5_000 * at,
      details: null,
    } as const;
  });
  const file = backupFile(
    topicPart("t"),
    partitionPart("t", 110_000, 110_000),
    workGroupPart("mail"),
    jobsPart("mail", "t", 0, jobs),
  );
  const world = await World.restored(file);
  const pages = [...readBackup(await world.backUp())].filter((part) => "jobs" in part);
  assert(pages.every((page) => page.jobs.length <= protocol.PAGE_SPANS));
  assertEquals(JSON.stringify(pages.flatMap((page) => page.jobs)), JSON.stringify(jobs));
});
