/** These tests check compacted partitions on the disks of real brokers. */

import { assertEquals } from "@std/assert";
import { walkSync } from "@std/fs";
import { utf8 } from "../../lib/base/encoding/bytes.ts";
import { recordsOf } from "../../lib/protocol/batch/batch_reader.ts";
import { BatchBuilder } from "../../lib/protocol/batch/batch_writer.ts";
import type { ServedPartition } from "../../lib/broker/served_partition.ts";
import { surveyPartition } from "../../lib/broker/recovery/unclean_recovery.ts";
import { compactionOf } from "../../lib/protocol/mod.ts";
import { Applier, batchOf } from "../partition/support.ts";
import { NAMES, TestBrokers } from "./cluster.ts";

const COMPACT = [{ name: "cleanup.policy", value: "compact" }];
const ONE_SECOND = { tombstoneMs: 1_000, segmentMs: 1_000 };
const compaction = compactionOf([
  ...COMPACT,
  { name: "max.compaction.lag.ms", value: "1000" },
]);

function isOnDisk(directory: string, text: string): boolean {
  const decoder = new TextDecoder("latin1");
  return [...walkSync(directory, { includeDirs: false })]
    .some(({ path }) => decoder.decode(Deno.readFileSync(path)).includes(text));
}

Deno.test("a superseded value is removed from every disk after the maximum lag, without further writes", async () => {
  await using cluster = await TestBrokers.start(3);
  cluster.assign(NAMES, { compaction });
  await cluster.until("all replicas to end their segments by age", () => {
    const spanOf = (name: string) =>
      cluster.partition(name)?.replica.store.segmentLimits.rollAfterMs;
    return NAMES.every((name) => spanOf(name) === 1_000);
  });
  for (const [baseSequence, value] of ["a secret", "no more"].entries()) {
    const builder = new BatchBuilder();
    builder.add(utf8("key"), utf8(value), 1);
    await cluster.deliver(builder.finish({ producerId: 7, producerEpoch: 0, baseSequence }));
  }
  for (const name of NAMES) {
    const has = (text: string) => isOnDisk(cluster.directory(name), text);
    await cluster.until(`${name} to drop it`, () => has("no more") && !has("a secret"));
  }
  const left = await cluster.until("a leader", () => cluster.messages(cluster.leaders()[0]));
  assertEquals(left, ["1:no more"]);
});

Deno.test("a tombstone is removed from a partition without further writes", async () => {
  await using cluster = await TestBrokers.start(3);
  cluster.assign(NAMES, { compaction: { ...compactionOf(COMPACT)!, ...ONE_SECOND } });
  const builder = new BatchBuilder();
  builder.add(utf8("deleted"), utf8("1"), 1);
  builder.add(utf8("deleted"), null, 1);
  builder.add(utf8("kept"), utf8("2"), 1);
  await cluster.deliver(builder.finish({ producerId: 7, producerEpoch: 0, baseSequence: 0 }));
  await cluster.until("only the live message to be left", async () => {
    const { batches } = await cluster.fetch(cluster.leaders()[0], 0);
    return batches.flatMap((batch) => [...recordsOf(batch)].map(({ offset }) => offset)).join() ===
      "2";
  });
});

Deno.test("a survey reports a replica whose log starts after compacted batches that it needs", () => {
  const applier = new Applier();
  applier.data(batchOf(3));
  const isPartial = (firstIndex: number, settings: typeof compaction) => {
    const last = { term: 1, index: 1 };
    const replica = {
      status: () => ({ term: 1, last, membership: { voters: [], outgoing: [] } }),
      applied: { meta: { last } },
      appliedIndex: 1,
      store: { firstIndex: () => firstIndex, lastIndex: () => 1 },
    };
    const partition = { machine: applier.machine, replica, compaction: () => settings };
    return surveyPartition(partition as unknown as ServedPartition).isPartial;
  };
  assertEquals([isPartial(1, compaction), isPartial(2, compaction)], [false, true]);
  assertEquals(isPartial(2, null), false, "retention has dropped them");
});
