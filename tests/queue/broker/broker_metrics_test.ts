/** These tests check the metrics for which a broker has to read its logs. */

import { assertEquals } from "@std/assert";
import { BrokerMetrics } from "../../../lib/queue/broker/monitoring/broker_metrics.ts";
import { ServedPartition } from "../../../lib/queue/broker/served_partition.ts";
import { VirtualClock } from "../../support/virtual_time.ts";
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
