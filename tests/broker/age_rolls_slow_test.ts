/**
 * These tests check that many partitions whose segments grow old together never block a broker for
 * long, and that their messages still expire in time. They run on virtual time with a slow disk.
 */

import { assert, assertEquals } from "@std/assert";
import { utf8 } from "../../lib/base/encoding/bytes.ts";
import { createTopicMethod } from "../../lib/protocol/mod.ts";
import { VirtualCluster } from "../support/virtual_cluster.ts";

const PARTITIONS = 60;
const SYNC_MS = 3;
const SPAN_MS = 4_000;
const RETENTION_MS = 8 * SPAN_MS;
const CHECK_MS = 500;
const WINDOW_MS = 100;

async function start() {
  const cluster = await VirtualCluster.start(1, {
    ...{ managers: 1, brokers: 1, heartbeatMs: 500, electionTimeoutMs: 3_000 },
    ...{ syncMs: [SYNC_MS, SYNC_MS], retentionEveryMs: CHECK_MS },
  });
  const { program: { client }, deployment: { brokers: [broker] } } = cluster;
  const settings = { retentionBytes: 0, retentionMs: RETENTION_MS };
  const request = { requestId: "t", name: "t", partitions: PARTITIONS, settings };
  await cluster.settle(client.managers.request(createTopicMethod, request, 30_000));
  const { partitions } = await cluster.settle(client.topic("t"));
  const configured = () =>
    broker.replicas().filter(({ store }) => store.segmentLimits.rollAfterMs > 0);
  await cluster.until("the retention to apply", () => configured().length === PARTITIONS);
  const replicas = configured();
  /** The times at which a new segment or checkpoint blocked the broker. */
  const renames = { segment: [] as number[], snapshot: [] as number[] };
  broker.onOperation = (operation, path) => {
    // The first segments are those of the coordinator partitions, which are created later.
    if (operation !== "rename" || path.includes("/00000001-")) return;
    renames[path.includes(".segment") ? "segment" : "snapshot"].push(cluster.nowMs);
  };
  const producer = client.producer({ lingerMs: 0 });
  const burst = () =>
    cluster.settle(Promise.all(
      partitions.map(({ partition }) => producer.send("t", { value: utf8("m"), partition })),
    ));
  return { cluster, client, replicas, renames, burst };
}

/** Checks that no window has more than a third of the rolls or checkpoints of all partitions. */
function assertPaced({ segment, snapshot }: { segment: number[]; snapshot: number[] }): void {
  const countFrom = (times: number[], fromMs: number) =>
    times.filter((atMs) => atMs >= fromMs && atMs < fromMs + WINDOW_MS).length;
  const most = (times: number[]) => Math.max(0, ...times.map((atMs) => countFrom(times, atMs)));
  assert(most(segment) <= PARTITIONS / 3, `${most(segment)} rolls at once`);
  assert(most(snapshot) <= PARTITIONS / 3, `${most(snapshot)} checkpoints at once`);
}

Deno.test("a burst over idle partitions waits for no roll, and its checkpoints are paced", async () => {
  const { cluster, replicas, renames, burst } = await start();
  await burst();
  assertEquals(renames.segment.length, 0, "a new partition is not old");
  await cluster.run(3 * SPAN_MS);
  assertEquals(renames.segment.length, PARTITIONS, "each idle partition is rolled once");
  await burst();
  assertEquals(renames.segment.length, PARTITIONS);
  await cluster.run(SPAN_MS / 2);
  for (const { store, checkpoints } of replicas) {
    const [, { first }] = store.segmentStarts();
    assertEquals(checkpoints.list().map(({ last }) => last.index + 1), [first]);
  }
  assertPaced(renames);
});

Deno.test("busy partitions take turns to roll, and their messages expire in time", async () => {
  const { cluster, client, renames, burst } = await start();
  const startMs = cluster.nowMs;
  await burst();
  await cluster.runTo(startMs + SPAN_MS - 100);
  while (cluster.nowMs < startMs + SPAN_MS + 300) await burst();
  await cluster.runTo(startMs + SPAN_MS + 300 + RETENTION_MS + 10 * CHECK_MS);
  for (let partition = 0; partition < PARTITIONS; partition += 1) {
    const offset = (at: "earliest" | "latest") => cluster.settle(client.offset("t", partition, at));
    assertEquals(await offset("earliest"), await offset("latest"));
  }
  assertPaced(renames);
});
