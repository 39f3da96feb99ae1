/**
 * These tests check how a partition's leader verifies transactions with their coordinator, and
 * applies their outcomes.
 */

import { assertEquals, assertRejects } from "@std/assert";
import { textOf, utf8 } from "../../lib/base/encoding/bytes.ts";
import { TrilogError } from "../../lib/base/errors.ts";
import { readBatchHeader } from "../../lib/protocol/batch/batch_header.ts";
import { recordsOf } from "../../lib/protocol/batch/batch_reader.ts";
import { BatchBuilder } from "../../lib/protocol/batch/batch_writer.ts";
import { NotInTransaction } from "../../lib/protocol/batch/varint.ts";
import { BatchReader } from "../../lib/broker/fetch/fetching.ts";
import { listOffsets } from "../../lib/broker/fetch/offsets.ts";
import type { Coordinators } from "../../lib/broker/produce/transaction_participant.ts";
import { produce } from "../../lib/broker/produce/producing.ts";
import type { EndedTransaction } from "../../lib/partition/commands.ts";
import { rejectsWith } from "../support/refusals.ts";
import { SERVED_LEVEL } from "../../lib/base/levels.ts";
import { PartitionWorld } from "./partition_world.ts";

const P = 2 ** 51;
const where = { raftGroupId: "g", epoch: 1 };

/** A partition with its transaction coordinator and its producers. */
class Cluster extends PartitionWorld {
  /** The producers whose open transactions include the partition. */
  readonly open: Set<number>;
  /** The producers that the leader has asked the coordinator about. */
  readonly asked: number[] = [];
  /** The coordinator delays its responses until this promise resolves. */
  held: Promise<void> = Promise.resolve();
  outcome: EndedTransaction | null = null;
  private readonly sequences = new Map<number, number>();
  private decision = 0;

  /** `open` lists the producers whose transactions are open initially. */
  constructor(...open: number[]) {
    super();
    this.open = new Set(open);
    this.applier.level = SERVED_LEVEL;
    this.partition.participant.coordinators = {
      prepare: () => Promise.resolve(),
      verifyPartition: this.takesPart,
    };
  }

  private readonly takesPart: Coordinators["verifyPartition"] = async ({ producerId }) => {
    this.asked.push(producerId);
    const open = this.open.has(producerId);
    await this.held;
    return { open, ended: open ? null : this.outcome };
  };

  /**
   * Produces a message, in a transaction if `producerId` is given, and resolves with its offset.
   */
  async send(value: string, producerId?: number): Promise<number | null> {
    const builder = new BatchBuilder();
    builder.add(null, utf8(value), 1_000);
    const baseSequence = this.sequences.get(producerId ?? -1) ?? 0;
    this.sequences.set(producerId ?? -1, baseSequence + 1);
    const transaction = { producerId, producerEpoch: 0, baseSequence, isTransactional: true };
    const batch = builder.finish(producerId === undefined ? {} : { ...transaction, producerId });
    return (await produce(this.partition, { ...where, batch, acks: "quorum" })).baseOffset;
  }

  ended(producerId: number, commit: boolean): EndedTransaction {
    this.open.delete(producerId);
    const decision = { term: 1, index: this.decision += 1 };
    return { producerId, producerEpoch: 0, decision, commit };
  }

  close(producerId: number, commit: boolean): Promise<void> {
    return this.partition.participant.close([this.ended(producerId, commit)]);
  }

  async committed(offset: number) {
    const response = await this.fetch(offset, 2 ** 20);
    const values = response.batches.flatMap((batch) => valuesOf(batch));
    return { ...response, values };
  }
}

function valuesOf(batch: Uint8Array): string[] {
  return [...recordsOf(batch)].map(({ value }) => textOf(value!));
}

Deno.test("a transaction's first batch waits for the coordinator, and later batches keep their order", async () => {
  const cluster = new Cluster(P);
  const { promise, resolve } = Promise.withResolvers<void>();
  cluster.held = promise;
  const sent = [cluster.send("a", P), cluster.send("b", P), cluster.send("plain")];
  assertEquals(await sent[2], 0);
  resolve();
  assertEquals(await Promise.all(sent), [1, 2, 0]);
  await cluster.send("c", P);
  assertEquals(cluster.asked, [P]);
  // The leader verifies the next transaction again, and a new leader verifies the same transaction
  // again.
  await cluster.close(P, true);
  cluster.open.add(P);
  await cluster.send("d", P);
  cluster.replica.raft.term = 2;
  await cluster.send("e", P);
  assertEquals(cluster.asked, [P, P, P]);
});

Deno.test("a batch that arrives together with the coordinator's response overtakes no earlier batch", async () => {
  for (let steps = 0; steps < 20; steps += 1) {
    const cluster = new Cluster(P);
    const first = cluster.send("a", P);
    for (let step = 0; step < steps; step += 1) await Promise.resolve();
    assertEquals(await Promise.all([first, cluster.send("b", P)]), [0, 1], `after ${steps} steps`);
  }
});

Deno.test("a batch of a replaced producer is refused with the current epoch", async () => {
  const cluster = new Cluster();
  const { participant } = cluster.partition;
  await participant.close([{ ...cluster.ended(P, false), producerEpoch: 1 }]);
  await rejectsWith("producer_fenced", () => cluster.send("late", P), "fenced by epoch 1");
  assertEquals(cluster.asked, []);
  // The same holds if only the coordinator knows the new epoch so far.
  cluster.outcome = { ...cluster.ended(P + 1, false), producerEpoch: 1 };
  await rejectsWith("producer_fenced", () => cluster.send("late", P + 1), "fenced by epoch 1");
});

Deno.test("a batch that arrives after its transaction has ended does not open a transaction", async () => {
  const cluster = new Cluster(P);
  await cluster.send("a", P);
  await cluster.close(P, false);
  await assertRejects(() => cluster.send("late", P), NotInTransaction);
  // Neither does a batch that the coordinator verified just before the transaction ended.
  const { promise, resolve } = Promise.withResolvers<void>();
  cluster.held = promise;
  cluster.open.add(P + 1);
  const late = cluster.send("late", P + 1);
  const closed = cluster.close(P + 1, false);
  resolve();
  await assertRejects(() => late, NotInTransaction);
  await closed;
  assertEquals((await cluster.committed(0)).endOffset, 1);
});

Deno.test("outcomes that arrive in one event-loop turn share an entry, and known outcomes need none", async () => {
  const cluster = new Cluster();
  const ends = [P, P + 1, P + 2].map((producer) => cluster.ended(producer, true));
  const { participant } = cluster.partition;
  await Promise.all(ends.map((one) => participant.close([one])));
  assertEquals(cluster.applier.index, 1);
  await participant.close(ends);
  assertEquals(cluster.applier.index, 1);
});

Deno.test("consumers of committed messages stop at the first open transaction, and see no aborted one", async () => {
  const cluster = new Cluster(P, P + 1);
  await cluster.send("a");
  await cluster.send("aborted", P);
  await cluster.send("b", P + 1);
  await cluster.send("c");
  const latest = { ...where, at: "latest", timeMs: 0 } as const;
  const before = await cluster.committed(0);
  assertEquals([before.values, before.endOffset], [["a"], 1]);
  assertEquals((await listOffsets(cluster.partition, latest)).offset, 1);
  assertEquals((await listOffsets(cluster.partition, latest, "all")).offset, 4);
  const all = new BatchReader(cluster.partition, 0, 2 ** 20, "all");
  all.readAvailable();
  assertEquals(all.batches.flatMap(valuesOf), ["a", "aborted", "b", "c"]);
  // A consumer that looked up the end offset earlier stays at that offset.
  assertEquals((await cluster.committed(4)).endOffset, 4);

  await cluster.close(P, false);
  assertEquals((await cluster.committed(1)).values, []);
  await cluster.close(P + 1, true);
  const after = await cluster.committed(1);
  assertEquals([after.values, after.endOffset], [["b", "c"], 4]);
  // Clients of the first releases do not support transactions.
  const headers = after.batches.map((batch) => readBatchHeader(batch));
  assertEquals(headers.map(({ isTransactional }) => isTransactional), [false, false, false]);
  const partitionRefs = headers.map(({ baseOffset, count }) => [baseOffset, count]);
  assertEquals(partitionRefs, [[1, 0], [2, 1], [3, 1]]);
});

Deno.test("a transaction whose outcome was lost is eventually closed as its coordinator reports", async () => {
  const cluster = new Cluster(P);
  cluster.applier.timeMs = 1_000;
  await cluster.send("a", P);
  const { participant } = cluster.partition;
  cluster.outcome = cluster.ended(P, false);
  cluster.asked.length = 0;
  await participant.resolveStale();
  assertEquals(cluster.asked, []);
  cluster.applier.timeMs += 16 * 60_000;
  await participant.resolveStale();
  assertEquals([cluster.asked, (await cluster.committed(0)).endOffset], [[P], 1]);
});

Deno.test("a long transaction is queried each time that its age has doubled", async () => {
  const cluster = new Cluster(P);
  cluster.applier.timeMs = 1_000;
  await cluster.send("a", P);
  const queriedAtSeconds = [];
  for (let seconds = 5; seconds <= 200; seconds += 5) {
    cluster.applier.timeMs += 5_000;
    cluster.asked.length = 0;
    await cluster.partition.participant.resolveStale();
    if (cluster.asked.length > 0) queriedAtSeconds.push(seconds);
  }
  assertEquals(queriedAtSeconds, [25, 55, 115]);
});

Deno.test("a response about an old transaction does not end the next one", async () => {
  const cluster = new Cluster(P);
  cluster.applier.timeMs = 1_000;
  await cluster.send("a", P);
  cluster.applier.timeMs += 16 * 60_000;
  const { promise, resolve } = Promise.withResolvers<void>();
  const end = cluster.ended(P, true);
  // The coordinator has appended more entries since then.
  cluster.outcome = { ...end, decision: { term: 1, index: 50 }, commit: false };
  cluster.held = promise;
  const looked = cluster.partition.participant.resolveStale();
  cluster.held = Promise.resolve();
  await cluster.partition.participant.close([end]);
  cluster.open.add(P);
  await cluster.send("b", P);
  resolve();
  await looked;
  assertEquals((await cluster.committed(0)).values, ["a"]);
  const decision = { term: 1, index: 60 };
  await cluster.partition.participant.close([{ ...end, decision }]);
  assertEquals((await cluster.committed(0)).values, ["a", "b"]);
});

Deno.test("a client gets a retriable error if no coordinator is available", async () => {
  const cluster = new Cluster();
  cluster.held = Promise.reject(new TrilogError("unavailable", "Cannot ask: gone"));
  const { retryable } = await assertRejects(() => cluster.send("a", P), TrilogError);
  assertEquals([retryable, cluster.applier.index], [true, 0]);
});
