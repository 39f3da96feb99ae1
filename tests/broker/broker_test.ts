/** These tests check producing, fetching and offset requests on real brokers. */

import { assert, assertEquals } from "@std/assert";
import { limits } from "../../lib/base/limits.ts";
import { readBatchHeader } from "../../lib/protocol/batch/batch_header.ts";
import {
  claimMethod,
  commitMethod,
  listOffsetsMethod,
  metricsMethod,
  produceMethod,
  storedOffsetMethod,
  storeOffsetMethod,
} from "../../lib/protocol/mod.ts";
import { dequeueMethod } from "../../lib/protocol/registrations/broker_methods.ts";
import { BatchBuilder } from "../../lib/protocol/batch/batch_writer.ts";
import { heldMemory } from "../support/memory.ts";
import { rejectsWith } from "../support/refusals.ts";
import { codeOf, TARGET, TestBrokers } from "./cluster.ts";
import { batchOf, batchOfBytes, sentBy } from "../partition/support.ts";

/** A fetch that waits this long has missed the event that should have ended its wait. */
const LONG_MS = 30_000;

function claim(cluster: TestBrokers, group: string, generation: number) {
  return cluster.call("b1", claimMethod, { ...TARGET, group, born: 1, generation, member: "x" });
}

Deno.test("messages produced to the leader are fetched with their offsets, and reach all replicas", async () => {
  await using cluster = await TestBrokers.start(3);
  await cluster.host("b2", "b1", "b3");
  const first = await cluster.produce("b2", batchOf(2));
  const second = await cluster.produce("b2", batchOf(3));
  assertEquals([first.baseOffset, second.baseOffset, first.duplicate], [0, 2, false]);
  assert(second.timeMs >= first.timeMs);
  const { batches, startOffset, endOffset } = await cluster.fetch("b2", 0);
  const { term } = cluster.partition("b2")!.replica.raft;
  assertEquals(batches.map((batch) => readBatchHeader(batch).baseOffset), [0, 2]);
  assertEquals(batches.map((batch) => readBatchHeader(batch).leaderEpoch), [term, term]);
  assertEquals([startOffset, endOffset], [0, 5]);
  assertEquals(await cluster.messages("b2", 1), ["1:m1", "2:m0", "3:m1", "4:m2"]);
  await cluster.level(5, "b1", "b3");
});

Deno.test("requests to the wrong broker, epoch or group are refused, with the leader's address", async () => {
  await using cluster = await TestBrokers.hosting(3);
  await cluster.until(
    "b3 knows the leader",
    () => cluster.partition("b3")!.replica.leaderAddress(),
  );
  const { leader } = await rejectsWith("not_leader", () => cluster.produce("b3", batchOf(1)));
  assertEquals(leader, cluster.get("b1").broker.address);
  assertEquals(await codeOf(cluster.fetch("b3", 0)), "not_leader");
  assertEquals(await codeOf(cluster.fetch("b1", 0, { epoch: 2 })), "unknown_group");
  assertEquals(await codeOf(cluster.fetch("b1", 0, { raftGroupId: "other" })), "unknown_group");
});

Deno.test("requests without an epoch do not reach a replica of an obsolete epoch", async () => {
  await using cluster = await TestBrokers.hosting(1);
  const { broker } = cluster.get("b1");
  const { topic, partition } = cluster.partition("b1")!;
  assertEquals(broker.servedReplica(topic, partition)?.epoch, 1);
  const { current } = broker["assignments"];
  const replicas = broker["assignments"].replicas().map((replica) => ({ ...replica, epoch: 2 }));
  broker["assignments"].update({ ...current, version: current.version + 1, replicas });
  assertEquals(broker.servedReplica(topic, partition), undefined);
});

Deno.test("duplicates get the original response, and sequence gaps and corrupt batches are refused", async () => {
  await using cluster = await TestBrokers.hosting(1);
  await cluster.produce("b1", batchOf(4));
  assertEquals((await cluster.produce("b1", sentBy(7, 0, 2))).baseOffset, 4);
  const repeated = await cluster.produce("b1", sentBy(7, 0, 2));
  assertEquals([repeated.baseOffset, repeated.duplicate], [4, true]);
  assertEquals(await codeOf(cluster.produce("b1", sentBy(7, 5))), "out_of_order_sequence");
  const broken = batchOf(1);
  broken[broken.length - 1] ^= 1;
  assertEquals(await codeOf(cluster.produce("b1", broken)), "invalid_batch");
  const large = batchOfBytes(limits.batchBytes + 1);
  assertEquals(await codeOf(cluster.produce("b1", large)), "message_too_large");
  assertEquals((await cluster.messages("b1")).length, 6);
});

Deno.test("with acks=leader the leader responds before the batch is durable or has an offset", async () => {
  await using cluster = await TestBrokers.hosting(1);
  const ask = (batch: Uint8Array) =>
    cluster.call("b1", produceMethod, { ...TARGET, batch, acks: "leader" as const });
  const { disk } = cluster.get("b1");
  disk.full = true;
  assertEquals(await ask(batchOf(50)), { baseOffset: null, timeMs: 0, duplicate: false });
  assertEquals(await cluster.messages("b1"), []);
  disk.full = false;
  await cluster.level(50, "b1");
  assertEquals(await codeOf(ask(sentBy(7, 0))), "invalid_argument");
});

Deno.test("attack: a claim with a generation too high to delete fences a group permanently", async () => {
  await using cluster = await TestBrokers.hosting(1);
  const claimant = { ...TARGET, group: "readers", born: 1, generation: Number.MAX_SAFE_INTEGER };
  const offset = { offset: 0, metadata: null, leaderEpoch: null, member: "" };
  const codes = [
    await codeOf(cluster.call("b1", claimMethod, { ...claimant, member: "x" })),
    await codeOf(cluster.call("b1", storeOffsetMethod, { ...claimant, ...offset })),
    await codeOf(cluster.call("b1", storedOffsetMethod, claimant)),
  ];
  assertEquals(codes, Array(3).fill("invalid_argument"));
});

Deno.test("commits and refused batches between the messages leave no gap for consumers", async () => {
  await using cluster = await TestBrokers.hosting(1);
  const member = { ...TARGET, group: "readers", generation: 1, member: "x" };
  assertEquals((await cluster.call("b1", claimMethod, { ...member, born: 0 })).offset, null);
  await cluster.produce("b1", batchOf(2));
  assertEquals((await cluster.call("b1", commitMethod, { ...member, offset: 1 })).offset, 1);
  await codeOf(cluster.produce("b1", sentBy(7, 5)));
  await cluster.produce("b1", batchOf(1));
  assertEquals(await cluster.messages("b1"), ["0:m0", "1:m1", "2:m0"]);
  assertEquals(await cluster.messages("b1", 2), ["2:m0"]);
  const claimed = await cluster.call("b1", claimMethod, { ...member, born: 0, generation: 2 });
  assertEquals(claimed.offset, 1);
  await rejectsWith("fenced", () => cluster.call("b1", commitMethod, { ...member, offset: 2 }));
});

Deno.test("a fetch respects its size limit, but always returns at least one batch", async () => {
  await using cluster = await TestBrokers.hosting(1);
  for (let batch = 0; batch < 5; batch += 1) await cluster.produce("b1", batchOf(10));
  const { length } = batchOf(10);
  const counts = async (maxBytes: number) =>
    (await cluster.fetch("b1", 0, { maxBytes })).batches.length;
  assertEquals(await counts(1), 1);
  assertEquals(await counts(length * 3), 3);
  assertEquals(await counts(length * 3 - 1), 2);
  assertEquals(await counts(2 ** 30), 5);
});

Deno.test("offsets outside the partition are refused, and a fetch at the end returns no batches", async () => {
  await using cluster = await TestBrokers.hosting(1);
  await cluster.produce("b1", batchOf(3));
  assertEquals((await cluster.fetch("b1", 3)).batches, []);
  const { message } = await rejectsWith("offset_out_of_range", () => cluster.fetch("b1", 4));
  assert(message.endsWith("the valid offsets are 0 to 3"), message);
});

Deno.test("a fetch at the end waits for a message, for its minimum size, or until its timeout", async () => {
  await using cluster = await TestBrokers.hosting(1);
  const startMs = cluster.clock.monotonicMs();
  assertEquals((await cluster.fetch("b1", 0, { maxWaitMs: 60 })).batches, []);
  assert(cluster.clock.monotonicMs() - startMs >= 55);
  const size = batchOf(1).length;
  const one = cluster.fetch("b1", 0, { maxWaitMs: LONG_MS });
  const three = cluster.fetch("b1", 0, { maxWaitMs: LONG_MS, minBytes: 3 * size });
  let threeAnswered = false;
  void three.then(() => threeAnswered = true);
  await cluster.produce("b1", batchOf(1));
  assertEquals((await one).endOffset, 1);
  await cluster.produce("b1", batchOf(1));
  await cluster.run(20);
  assertEquals(threeAnswered, false);
  await cluster.produce("b1", batchOf(1));
  assertEquals((await three).batches.length, 3);
  assert(cluster.clock.monotonicMs() - startMs < LONG_MS);
});

Deno.test("attack: fetches that wait for more bytes than exist fill the memory of a broker", async () => {
  await using cluster = await TestBrokers.hosting(1);
  const builder = new BatchBuilder();
  builder.add(null, new Uint8Array(limits.messageBytes - 1), 1_000);
  const batch = builder.finish();
  for (let at = 0; at < 3; at += 1) await cluster.produce("b1", batch);
  const more = { maxBytes: 2 ** 30, minBytes: 2 ** 30, maxWaitMs: 60_000 };
  const waiting = Array.from({ length: 250 }, () => codeOf(cluster.fetch("b1", 0, more)));
  const fetching = cluster.get("b1").broker["fetching"];
  await cluster.until("all wait", () => fetching.waiting === waiting.length);
  await cluster.until("they hold little", () => heldMemory().buffersBytes < 500 * 1024 * 1024);
  const { batches } = await cluster.fetch("b1", 0, { ...more, maxWaitMs: 50 });
  assertEquals(batches.length, 3, "all that there is, when the time is over");
});

Deno.test("a waiting fetch fails at once when the leader changes", async () => {
  await using cluster = await TestBrokers.hosting(3);
  const waiting = codeOf(cluster.fetch("b1", 0, { maxWaitMs: LONG_MS }));
  const { broker } = cluster.get("b1");
  await cluster.until("it waits", () => broker["fetching"].waiting === 1);
  const startMs = cluster.clock.monotonicMs();
  const { replica } = cluster.partition("b1")!;
  const { term } = replica.raft;
  // Raft abandons a transfer that takes too long, so the test retries it.
  await cluster.until("another term", () => {
    if (replica.raft.term > term) return true;
    replica.transferLeadership(cluster.id("b2"));
    return null;
  });
  assertEquals(await waiting, "not_leader");
  assert(cluster.clock.monotonicMs() - startMs < LONG_MS / 2);
});

Deno.test("a waiting fetch fails at once when its partition is deleted", async () => {
  await using cluster = await TestBrokers.hosting(1);
  const waiting = codeOf(cluster.fetch("b1", 0, { maxWaitMs: LONG_MS }));
  const { broker } = cluster.get("b1");
  await cluster.until("it waits", () => broker["fetching"].waiting === 1);
  const startMs = cluster.clock.monotonicMs();
  cluster.managers.assigned.clear();
  cluster.managers.addTombstone("g", cluster.id("b1"));
  assertEquals(await waiting, "unknown_group");
  assert(cluster.clock.monotonicMs() - startMs < LONG_MS / 2);
});

Deno.test("a stopping broker redirects its consumers to another broker", async () => {
  await using cluster = await TestBrokers.hosting(1);
  await cluster.produce("b1", batchOf(1));
  cluster.get("b1").broker.process.host.stop();
  assertEquals(await codeOf(cluster.fetch("b1", 0, { isolation: "committed" })), "shutting_down");
});

Deno.test("the earliest offset, the latest offset and the offset for a timestamp are found", async () => {
  await using cluster = await TestBrokers.hosting(1);
  const at = async (where: "earliest" | "latest" | "time", timeMs = 0) =>
    (await cluster.call("b1", listOffsetsMethod, { ...TARGET, at: where, timeMs })).offset;
  assertEquals([await at("earliest"), await at("latest"), await at("time", 5)], [0, 0, 0]);
  await cluster.produce("b1", batchOf(3, {}, 1_000));
  await cluster.produce("b1", batchOf(3, {}, 2_000));
  assertEquals([await at("earliest"), await at("latest")], [0, 6]);
  const times = [0, 1_000, 1_002, 1_003, 2_001, 2_003];
  assertEquals(await Array.fromAsync(times, (timeMs) => at("time", timeMs)), [0, 0, 2, 3, 4, 6]);
});

Deno.test("attack 9: nonexistent groups, generations and HTTP consumers do not fill a partition", async () => {
  await using cluster = await TestBrokers.start(1);
  cluster.managers.groups = ["real"];
  await cluster.host("b1");
  cluster.managers.registeredConsumers = 10;
  await claim(cluster, "real", 5);
  await claim(cluster, "fenced-off", 2 ** 40);
  assertEquals(await codeOf(claim(cluster, "real", Number.MAX_SAFE_INTEGER)), "invalid_argument");
  for (const consumer of [3, 11, Number.MAX_SAFE_INTEGER]) {
    await cluster.call("b1", dequeueMethod, { ...TARGET, consumer, requestId: "r", sequence: 0 });
  }
  const stored = () => [...cluster.get("b1").broker["coordinators"].offsets.storedOffsets()];
  const groups = () => stored().flatMap(({ groups }) => [...groups]);
  const consumers = () => stored().flatMap(({ consumers }) => [...consumers]);
  await cluster.until("the inventions are gone", () => groups().length + consumers().length === 2);
  assertEquals([groups(), consumers()], [[["real", 5]], [3]]);
  assertEquals((await claim(cluster, "fenced-off", 98)).offset, null);
});

Deno.test("attack: a client sends dozens of concurrent requests for the metrics of all partitions", async () => {
  await using cluster = await TestBrokers.start(1);
  const metrics = cluster.get("b1").broker["metrics"];
  const families = metrics.families.bind(metrics);
  let turn = 0;
  const turns: number[] = [];
  metrics.families = (...present) => {
    turns.push(turn);
    return families(...present);
  };
  const next = () => cluster.clock.nextTurn(() => (turn += 1, turns.length < 50 && next()));
  next();
  const ask = () => cluster.call("b1", metricsMethod, { asker: "test" });
  await Promise.all(Array.from({ length: 50 }, ask));
  assert(new Set(turns).size > 40, `${new Set(turns).size} turns for 50 answers`);
});
