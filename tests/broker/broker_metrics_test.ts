/** These tests check the metrics for which a broker has to read its logs. */

import { assertEquals } from "@std/assert";
import { emptyBatch } from "../../lib/protocol/batch/batch_header.ts";
import { BatchBuilder } from "../../lib/protocol/batch/batch_writer.ts";
import { BrokerMetrics } from "../../lib/broker/monitoring/broker_metrics.ts";
import { ServedPartition } from "../../lib/broker/served_partition.ts";
import { encodeCommand } from "../../lib/partition/commands.ts";
import { VirtualClock } from "../support/virtual_time.ts";
import { batchOf } from "../partition/support.ts";
import { PartitionWorld } from "./partition_world.ts";

Deno.test("every group gets its lag in seconds, although each scrape reads only a few batches", () => {
  const world = new PartitionWorld();
  Object.assign(world.replica.store, { bytes: () => 0 });
  const groups = Array.from({ length: 50 }, (_, offset) => {
    world.appendBatch(batchOf(1));
    return { group: `group-${offset}`, offset };
  });
  const positions = new Map([["g", { groups, consumers: [], work: [] }]]);
  const metrics = new BrokerMetrics(new VirtualClock());
  const counts = { waiting: 0, leaderships: 0, rounds: 0, messages: 0 };
  const scrape = () =>
    metrics.families([world.partition], positions, counts)
      .find(({ name }) => name === "trilog_group_lag_seconds")!.samples.length;
  assertEquals([scrape(), scrape(), scrape()], [32, 50, 50]);
});

Deno.test("messages that were stored before a restart do not count as committed at the restart", () => {
  const world = new PartitionWorld();
  let onApplied = (_index: number) => {};
  const replica = {
    ...world.replica,
    store: { ...world.replica.store, lastIndex: () => 2 },
    onApplied: (listener: typeof onApplied) => onApplied = listener,
  };
  const identity = { raftGroupId: "g", epoch: 1, topic: "t", partition: 0 };
  const clock = new VirtualClock();
  const { trace } = new ServedPartition(identity, world.applier.machine, replica as never, clock);
  for (let entry = 1; entry <= 3; entry += 1) world.appendBatch(batchOf(1));
  onApplied(3);
  assertEquals([0, 1, 2].map((offset) => trace.committedMs(offset)), [null, null, clock.wallMs()]);
});

Deno.test("the lag in seconds is that of the next message, not of the newest one in its batch", () => {
  const world = new PartitionWorld();
  Object.assign(world.replica.store, { bytes: () => 0 });
  const clock = new VirtualClock();
  // A restore merges messages that were produced at different times.
  const builder = new BatchBuilder();
  for (const ageMs of [900, 500, 100]) builder.add(null, null, clock.wallMs() - ageMs);
  world.appendBatch(builder.finish());
  const groups = [0, 1, 2].map((offset) => ({ group: `group-${offset}`, offset }));
  const positions = new Map([["g", { groups, consumers: [], work: [] }]]);
  const counts = { waiting: 0, leaderships: 0, rounds: 0, messages: 0 };
  const { samples } = new BrokerMetrics(clock).families([world.partition], positions, counts)
    .find(({ name }) => name === "trilog_group_lag_seconds")!;
  assertEquals(samples.map(({ value }) => value), [0.9, 0.5, 0.1]);
});

Deno.test("after a restart, a batch without a timestamp does not count as a message of 1970", () => {
  const world = new PartitionWorld();
  Object.assign(world.replica.store, { bytes: () => 0 });
  world.applier.level = 3;
  const clock = new VirtualClock();
  const nowMs = clock.wallMs();
  // A restore stores aborted batches as empty ones.
  for (let offset = 0; offset < 100; offset += 1) {
    const batch = emptyBatch(offset, offset + 1, 0);
    world.appendBatch(encodeCommand({ kind: "restore_at", after: offset, offset, batch }));
  }
  world.append(nowMs - 900);
  const producer = { producerId: 7, producerEpoch: 0 };
  const transactional = { ...producer, baseSequence: 0, isTransactional: true };
  world.appendBatch(batchOf(1, transactional, nowMs - 500));
  const ended = [{ ...producer, decision: { term: 1, index: 1 }, commit: false }];
  world.appendBatch(encodeCommand({ kind: "close", ended, beganAt: null }));
  world.appendBatch(batchOf(1, {}, -1));
  assertEquals(world.partition.machine.endOffset, 103);
  const groups = Object.entries({ restored: 0, aborted: 101, withoutTimestamp: 102 })
    .map(([group, offset]) => ({ group, offset }));
  const positions = new Map([["g", { groups, consumers: [], work: [] }]]);
  const counts = { waiting: 0, leaderships: 0, rounds: 0, messages: 0 };
  const { samples } = new BrokerMetrics(clock).families([world.partition], positions, counts)
    .find(({ name }) => name === "trilog_group_lag_seconds")!;
  // The aborted batch is no lag, and the message after it has no timestamp.
  assertEquals(samples.map(({ value }) => value), [0.9]);
});
