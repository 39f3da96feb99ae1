/** These tests check the metrics for which a broker has to read its logs. */

import { assertEquals } from "@std/assert";
import { BrokerMetrics } from "../../../lib/queue/broker/broker_metrics.ts";
import { VirtualClock } from "../../virtual_time.ts";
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
