/** These tests check the reruns that a user who may only produce copies into a queue. */

import { assertEquals, assertThrows } from "@std/assert";
import { utf8 } from "../../../lib/base/encoding/bytes.ts";
import { MIN_ITERATIONS } from "../../../lib/consensus/net/handshake/credentials.ts";
import { verifiersOf } from "../../../lib/consensus/net/handshake/scram.ts";
import { recordsOf, validateBatch } from "../../../lib/protocol/batch/batch_reader.ts";
import { BatchBuilder } from "../../../lib/protocol/batch/batch_writer.ts";
import { CorruptBatchError } from "../../../lib/protocol/batch/varint.ts";
import { JobIds } from "../../../lib/broker/produce/job_ids.ts";
import { RerunCopier } from "../../../lib/broker/produce/rerun_copies.ts";
import { idHashOf } from "../../../lib/client/jobs/job_ids.ts";
import { findJob } from "../../../lib/client/search/find_job.ts";
import { onlyGroupHeader } from "../../../lib/protocol/jobs/only_group.ts";
import { addUserMethod, MAX_UNIQUE_MESSAGES } from "../../../lib/protocol/mod.ts";
import { PASSWORD, World } from "../../support/backup_world.ts";

const DEAD = { state: "dead" };
const QUIET = { onError() {} };
const RESERVED = [onlyGroupHeader({ topic: "pay", group: "pay" })];
const LARGE = JSON.stringify("x".repeat(1_200_000));

const labelled = (id) => [...RESERVED, { key: "trilog-id", value: utf8(id) }];

/** Starts a queue whose job `a` is dead. `shop` may only produce to it, and `ran` lists the other jobs. */
async function withDeadJob() {
  const world = await World.start(1, { managers: 1, brokers: 1 });
  const verifiers = verifiersOf(PASSWORD, () => new Uint8Array(16), MIN_ITERATIONS);
  for (const [user, right] of [["root", "admin"], ["shop", "produce"]]) {
    const grants = [{ right, topics: "*" }, { right: "consume", topics: "source" }];
    await world.ask(addUserMethod, { requestId: user, user, verifiers, grants });
    await world.cluster.run(500);
    world.logIn("root");
  }
  const root = world.client;
  const queue = root.queue("pay", { history: true, retries: 0 });
  const ran = [];
  const worker = queue.process(
    (job) => job.data === "charge" ? Promise.reject("no") : void ran.push(job.id),
    QUIET,
  );
  await world.settle(queue.add("charge", { id: "a" }));
  await world.cluster.run(1_000);
  world.logIn("shop");
  const stop = () => world.settle(worker.stop());
  return { world, root, shop: world.client, queue, ran, [Symbol.asyncDispose]: stop };
}

Deno.test("a user who may only produce copies reruns, which run and hide no dead job", async () => {
  await using app = await withDeadJob();
  const { world, root, shop, queue, ran } = app;
  await world.settle(root.alterTopic("pay", { maxMessageBytes: 2_000_000 }));
  const producer = shop.producer({ compression: "lz4" });
  const ids = [];
  const nextId = () => ids[ids.push(`a~rerun-${ids.length}`) - 1];
  const add = (value) => shop.enqueue("pay", value, { id: nextId(), headers: RESERVED });
  await world.settle(shop.enqueue("pay", "1", { id: nextId() }));
  // Jobs that are added at the same time share a request.
  await world.settle(Promise.all([add("1"), add("1"), add("1")]));
  for (const value of [JSON.stringify("x".repeat(1_000)), LARGE]) {
    await world.settle(add(value));
    await world.settle(shop.enqueue("pay", value, { headers: labelled(nextId()) }));
    await world.settle(producer.send("pay", { value, headers: labelled(nextId()) }));
  }
  await world.cluster.run(3_000);
  assertEquals(ran.toSorted(), ids.toSorted());
  assertEquals(await world.settle(queue.retry(DEAD)), 1);
  await world.cluster.run(3_000);
  const { added, retired } = await world.settle(queue.rerun(DEAD));
  assertEquals([added, retired], [1, 1]);
});

Deno.test("a copied rerun runs only in its group, and an authorised one replaces its job", async () => {
  await using app = await withDeadJob();
  const { world, root, shop, queue, ran } = app;
  const headers = [onlyGroupHeader({ topic: "pay", group: "audit" })];
  await world.settle(shop.enqueue("pay", "1", { id: "a~audit~rerun-x", headers }));
  await world.settle(root.enqueue("pay", "1", { id: "a~rerun-y", headers: RESERVED }));
  await world.cluster.run(3_000);
  assertEquals(ran, ["a~rerun-y"]);
  assertEquals(await world.settle(queue.retry(DEAD)), 0);
});

Deno.test("dead copies get reruns of their own, to which their ids lead", async () => {
  await using app = await withDeadJob();
  const { world, shop, queue } = app;
  const copies = ["a~rerun-x-mail", "a~rerun-x-sms"];
  for (const id of copies) {
    await world.settle(shop.enqueue("pay", '"charge"', { id, headers: RESERVED }));
  }
  await world.cluster.run(1_000);
  const { added, retired } = await world.settle(queue.rerun(DEAD, { tag: "fix" }));
  assertEquals([added, retired], [3, 3]);
  await world.cluster.run(1_000);
  for (const id of ["a", ...copies]) {
    const found = await world.settle(findJob(app.root, "pay", { address: null, id }));
    const status = await world.settle(queue.job({ id }).status());
    assertEquals([found.id, status.id], [`${id}~rerun-fix`, `${id}~rerun-fix`]);
  }
});

Deno.test("a copy that holds the id of a rerun does not get the dead job cancelled", async () => {
  await using app = await withDeadJob();
  const { world, shop, queue } = app;
  await world.cluster.run(5_000);
  await world.settle(shop.enqueue("pay", "1", { id: "a~rerun-fix", headers: RESERVED }));
  await world.cluster.run(1_000);
  const { retired, stillDead } = await world.settle(queue.rerun(DEAD, { tag: "fix" }));
  assertEquals([retired, stillDead.length], [0, 1]);
});

Deno.test("a batch that inflates beyond the limit is not searched for reruns", () => {
  const builder = new BatchBuilder();
  builder.add(null, new Uint8Array(2_000_000), 7, []);
  const producer = { producerId: 3, producerEpoch: 1, baseSequence: 5 };
  const batch = builder.finish({ compression: "lz4", ...producer });
  assertThrows(() => new RerunCopier("pay").convert(batch), Error, "larger than the limit");
});

Deno.test("only the messages that one request can append are searched for reruns", async () => {
  await using app = await withDeadJob();
  const { world } = app;
  const partition = world.cluster.deployment.brokers[0].broker.servedReplica("pay", 0);
  const opened = new Set();
  const [first, ...following] = Array.from({ length: MAX_UNIQUE_MESSAGES + 20 }, (_, at) => {
    const id = `a~rerun-${at}`;
    const builder = new BatchBuilder();
    builder.add(null, utf8("1"), 7, labelled(id));
    const batch = builder.finish();
    return {
      ...{ idHash: idHashOf(id), dueAtMs: 0, uniqueForMs: 60_000 },
      get batch() {
        opened.add(at);
        return batch;
      },
    };
  });
  const jobIds = new JobIds(null, partition.clusterLevel, { recordProduce() {} }, null);
  const call = { caller: { name: "shop" }, from: "", principal: { kind: "user", name: "shop" } };
  call.received = { isRetry: false, requireRecent() {} };
  const request = { ...first, following, merged: null };
  const response = await world.settle(jobIds.append(partition, request, call));
  assertEquals(1 + response.following.length, MAX_UNIQUE_MESSAGES);
  assertEquals(opened.size, MAX_UNIQUE_MESSAGES);
});

Deno.test("a schedule and a job's message become copies too", async () => {
  await using app = await withDeadJob();
  const { world, root, shop, queue, ran } = app;
  const yearly = { cron: "@yearly", headers: labelled("a~rerun-x") };
  const { headers } = await world.settle(shop.schedules("pay").set("yearly", yearly));
  assertEquals(headers.map(({ key }) => key), ["trilog-copy-group", "trilog-id"]);
  await world.settle(root.queue("source", { steps: true }).add(1));
  const source = shop.queue("source", { steps: true });
  const worker = source.process((job) =>
    job.send("pay", 1, { id: "a~rerun-y", headers: RESERVED })
  );
  await world.cluster.run(3_000);
  await world.settle(worker.stop());
  assertEquals(ran, ["a~rerun-y"]);
  assertEquals(await world.settle(queue.retry(DEAD)), 1);
});

Deno.test("a copy differs from its batch only in the names of the reserving headers", () => {
  const copier = new RerunCopier("pay");
  const messages = [[{ key: "k", value: null }, ...RESERVED, ...labelled("a~rerun-x")], RESERVED];
  for (const compression of ["none", "gzip", "snappy", "lz4", "zstd"]) {
    const builder = new BatchBuilder();
    for (const headers of messages) builder.add(utf8("key"), new Uint8Array(500), 7, headers);
    const batch = builder.finish({ compression, producerId: 3, producerEpoch: 1, baseSequence: 5 });
    const copy = copier.convert(batch);
    const { crc, sizeBytes } = validateBatch(batch);
    assertEquals({ ...validateBatch(copy), crc, sizeBytes }, validateBatch(batch));
    const [rerun, other] = recordsOf(batch);
    const headers = rerun.headers
      .map(({ key, value }) => ({ key: key.replace("only", "copy"), value }));
    assertEquals([...recordsOf(copy)], [{ ...rerun, headers }, other]);
    batch[17] ^= 1;
    assertThrows(() => copier.convert(batch), CorruptBatchError);
  }
});
