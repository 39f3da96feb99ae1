/** These tests check when rounds of log compaction run, and which messages they keep. */

import { assert, assertEquals } from "@std/assert";
import { corrupt } from "../../lib/consensus/storage/recovery/corrupt_file.ts";
import { Prng } from "../../lib/base/prng.ts";
import { EMPTY_BYTES, utf8 } from "../../lib/base/encoding/bytes.ts";
import { emptyBatch } from "../../lib/protocol/batch/batch_header.ts";
import { recordsAsStored } from "../../lib/protocol/batch/batch_reader.ts";
import { BatchBuilder, type FinishOptions } from "../../lib/protocol/batch/batch_writer.ts";
import { Compaction } from "../../lib/broker/retention/compaction.ts";
import { silentLogger } from "../../lib/base/logging/logger.ts";
import { systemClock } from "../../lib/base/time/system_clock.ts";
import { compactionOf } from "../../lib/protocol/mod.ts";
import { LiveBatches } from "../../lib/partition/live_batches.ts";
import { Applier, batchOf } from "../partition/support.ts";
import { DAY_MS } from "../../lib/broker/retention/compaction_schedule.ts";
import { CompactionWorld, type Message, settings } from "./compaction_world.ts";

function keyed(key: string, value: string | null): Message {
  return { key, value };
}

Deno.test("a compaction keeps the last message of each key at its offset", async () => {
  const world = new CompactionWorld();
  for (let at = 0; at < 1_000; at += 1) world.produce([keyed(`k${at % 10}`, `v${at}`)]);
  world.roll();
  world.produce([keyed("k3", "newest")]);
  const before = world.logBytes;
  await world.compact();
  assertEquals([...world.read().keys()], [990, 991, 992, 993, 994, 995, 996, 997, 998, 999, 1000]);
  assertEquals([world.machine.startOffset, world.machine.endOffset], [0, 1_001]);
  assert(world.logBytes < before / 20, `${world.logBytes} of ${before} bytes are left`);
});

Deno.test("messages without a key are removed, and the active segment is not compacted", async () => {
  const world = new CompactionWorld();
  world.produce([{ key: null, value: "old" }, keyed("a", "1"), keyed("a", "2")]);
  world.roll();
  world.produce([keyed("b", "1"), keyed("b", "2")]);
  await world.compact();
  assertEquals([...world.read().keys()], [2, 3, 4]);
});

Deno.test("a tombstone is removed only when its retention has passed since the round that compacted it", async () => {
  const world = new CompactionWorld();
  world.produce([keyed("a", "1"), keyed("b", "1")]);
  world.produce([keyed("a", null)]);
  const next = async () => {
    world.produce([keyed("c", String(world.nowMs))]);
    world.roll();
    world.produce([keyed("d", String(world.nowMs))]);
    await world.compact();
    return world.read().get(2);
  };
  assertEquals(await next(), keyed("a", null));
  world.advanceTime(settings.tombstoneMs - 1);
  assertEquals(await next(), keyed("a", null));
  world.changeLeader();
  world.advanceTime(1);
  assertEquals(await next(), undefined);
  assertEquals(world.read().get(1), keyed("b", "1"));
});

Deno.test("messages newer than the minimum lag are kept, and so are earlier messages of their keys", async () => {
  const world = new CompactionWorld();
  world.settings = { ...settings, lagMs: 500 };
  world.produce([keyed("a", "1"), keyed("a", "2")]);
  world.advanceTime(400);
  world.produce([keyed("a", "3")]);
  world.roll();
  await world.compact();
  assertEquals([...world.read().keys()], [0, 1, 2]);
  world.advanceTime(200);
  world.changeLeader();
  await world.compact();
  assertEquals([...world.read().keys()], [1, 2]);
});

Deno.test("a deleted value is removed within the maximum lag, without further writes", async () => {
  const world = new CompactionWorld();
  world.settings = { ...settings, dirtyPermille: 999, longestLagMs: 500 };
  const after = async (waitMs: number) => {
    world.advanceTime(waitMs);
    await world.compact();
    return [...world.read().keys()];
  };
  world.produce([keyed("a", "1"), keyed("a", "2"), keyed("b", "1")]);
  assertEquals([await after(499), await after(1)], [[0, 1, 2], [1, 2]]);
  world.produce([keyed("b", null)]);
  assertEquals([await after(499), await after(1)], [[1, 2, 3], [1, 3]]);
  const { logBytes } = world;
  await after(500);
  assertEquals(world.logBytes, logBytes, "what was judged asks for no other round");
});

/**
 * Creates one broker's compaction for several partitions, and returns a function that makes one
 * pass over them.
 */
function passOver(worlds: readonly CompactionWorld[]): () => Promise<void> {
  const clock = { ...systemClock, nextTurn: queueMicrotask };
  const compaction = new Compaction({ clock, logger: silentLogger, random: new Prng(1) });
  return () => {
    for (const { partition, nowMs } of worlds) compaction.enqueueIfDue(partition, 0, nowMs);
    return compaction.idle();
  };
}

Deno.test("one pass compacts every partition that is due, not only the first", async () => {
  const worlds = Array.from({ length: 8 }, () => new CompactionWorld());
  const pass = passOver(worlds);
  for (const last of [1, 3]) {
    for (const world of worlds) {
      world.produce([keyed("a", "1"), keyed("a", "2")]);
      world.roll();
    }
    await pass();
    assertEquals(worlds.map((world) => [...world.read().keys()]), worlds.map(() => [last]));
  }
});

Deno.test("partitions that cannot be read or written do not block the compaction of others", async () => {
  const worlds = Array.from({ length: 3 }, () => new CompactionWorld());
  for (const world of worlds) {
    world.settings = { ...settings, longestLagMs: 500 };
    world.produce([keyed("a", "1"), keyed("a", "2")]);
    world.roll();
  }
  worlds[0].corruptFrom = 1;
  worlds[1].commandsLeft = 0;
  await passOver(worlds)();
  assertEquals([...worlds[2].read().keys()], [1]);
});

/** Lets time pass without a write, and returns the offsets that remain. */
async function offsetsAfter(world: CompactionWorld, waitMs: number): Promise<number[]> {
  world.advanceTime(waitMs);
  await world.compact();
  return [...world.read().keys()];
}

Deno.test("with default settings, a deleted key is removed from an idle partition within two days", async () => {
  const world = new CompactionWorld();
  world.settings = compactionOf([{ name: "cleanup.policy", value: "compact" }])!;
  world.produce([keyed("a", "1"), keyed("b", "x".repeat(10_000))]);
  world.roll();
  await world.compact();
  world.produce([keyed("a", null)]);
  assertEquals(await offsetsAfter(world, DAY_MS - 1), [0, 1, 2]);
  assertEquals(await offsetsAfter(world, 1), [1, 2]);
  assertEquals(await offsetsAfter(world, DAY_MS - 1), [1, 2]);
  world.changeLeader();
  assertEquals(await offsetsAfter(world, 1), [1]);
});

Deno.test("an idle partition without tombstones is searched once and never rewritten", async () => {
  const world = new CompactionWorld();
  world.settings = { ...settings, dirtyPermille: 500 };
  world.produce([keyed("a", "x".repeat(10_000))]);
  world.roll();
  await world.compact();
  world.produce([keyed("b", "1")]);
  const { index } = world.applier;
  await offsetsAfter(world, 10 * DAY_MS);
  world.readBytes = 0;
  world.advanceTime(100 * DAY_MS);
  await world.compact();
  assertEquals([world.applier.index, world.readBytes], [index, 0]);
});

Deno.test("a tombstone of a later round is kept for its own retention time, and then removed", async () => {
  const world = new CompactionWorld();
  for (const key of ["a", "b"]) {
    world.produce([keyed(key, null)]);
    world.roll();
    await offsetsAfter(world, 400);
  }
  assertEquals(await offsetsAfter(world, 600), [1]);
  assertEquals(await offsetsAfter(world, 999), [1]);
  assertEquals(await offsetsAfter(world, 1), []);
});

Deno.test("rounds that only remove tombstones rewrite a large partition at a limited rate", async () => {
  const world = new CompactionWorld();
  world.produce([keyed("a", "x".repeat(2 ** 18)), keyed("b", null)]);
  world.roll();
  await world.compact();
  assertEquals(await offsetsAfter(world, settings.tombstoneMs), [0, 1]);
  assertEquals(await offsetsAfter(world, 1_100), [0]);
});

Deno.test("the active segment of an idle partition is compacted after segment.ms", async () => {
  const world = new CompactionWorld();
  world.settings = { ...settings, dirtyPermille: 500, segmentMs: 5_000 };
  world.produce([keyed("a", "1"), keyed("a", "x".repeat(10_000))]);
  assertEquals([await offsetsAfter(world, 4_999), await offsetsAfter(world, 1)], [[0, 1], [1]]);
  world.produce([keyed("a", "3")]);
  assertEquals(await offsetsAfter(world, 5_000), [1, 2], "the dirty ratio still applies");
});

Deno.test("frequent rounds do not prevent old messages from expiring by age", async () => {
  const world = new CompactionWorld();
  const retentionMs = 8_000;
  const firstMs = world.nowMs;
  for (let round = 0; round < 20; round += 1) {
    world.produce([keyed(`k${round}`, "1")]);
    world.roll();
    await world.compact(retentionMs);
    world.advanceTime(400);
  }
  const [{ newestMs }] = world.machine.compactedBatches;
  assert(newestMs - firstMs < retentionMs / 8, `the first batch is ${newestMs - firstMs} ms newer`);
});

Deno.test("aborted messages are removed and supersede nothing, and an open transaction is not compacted", async () => {
  const world = new CompactionWorld();
  const transactional = { producerEpoch: 0, baseSequence: 0, isTransactional: true };
  const one = (producerId: number, key: string, value: string) =>
    world.produce([{ key, value }], { producerId, ...transactional });
  const end = (producerId: number, commit: boolean) =>
    world.command({
      kind: "close",
      ended: [{ producerId, producerEpoch: 0, decision: { term: 1, index: 1 }, commit }],
      beganAt: null,
    });
  world.produce([{ key: "a", value: "1" }, { key: "b", value: "1" }]);
  one(7, "a", "aborted");
  one(8, "b", "2");
  end(7, false);
  end(8, true);
  one(9, "a", "open");
  world.produce([{ key: "b", value: "3" }]);
  world.roll();
  await world.compact();
  assertEquals([...world.read().keys()], [0, 3]);
  assertEquals(world.machine.transactions.hasAborted, false);
  end(9, true);
  await world.compact();
  assertEquals([...world.read().keys()], [4, 5]);
});

Deno.test("an open transaction is not compacted after a deletion into the middle of its batch", async () => {
  const world = new CompactionWorld();
  const producer = { producerId: 7, producerEpoch: 0 };
  const messages = [{ key: "a", value: "1" }, { key: "b", value: "1" }];
  world.produce(messages, { ...producer, baseSequence: 0, isTransactional: true });
  world.command({ kind: "delete_before", offset: 1 });
  world.roll();
  await world.compact();
  const outcome = { ...producer, decision: { term: 1, index: 1 }, commit: false };
  world.command({ kind: "close", ended: [outcome], beganAt: null });
  assertEquals([...world.read().keys()], []);
});

Deno.test("superseded messages are removed from a full batch, whatever timestamps the others have", () => {
  const builder = new BatchBuilder();
  builder.add(utf8("a"), utf8("1"), 1_000);
  // If the first message is removed, the timestamps of all others are far from that of the new
  // first message.
  builder.add(utf8("b"), utf8("1"), 2 ** 45);
  while (builder.hasCapacityFor(0)) builder.add(utf8("c"), EMPTY_BYTES, 1_000);
  const batch = builder.finish();
  const live = new LiveBatches(({ offset }) => offset > 0, Infinity);
  live.add({ batch, newestMs: 1 });
  const offsets = [...recordsAsStored(live.finish()!.batch)].map(({ offset }) => offset);
  assertEquals([offsets[0], offsets.length], [1, builder.count - 1]);
});

Deno.test("a consumer can read past a range in which no message has survived", async () => {
  const world = new CompactionWorld();
  world.produce([keyed("a", "1"), keyed("a", "2")]);
  world.roll();
  world.produce([keyed("b", "1")]);
  await world.compact();
  world.produce([keyed("a", "3")]);
  world.roll();
  await world.compact();
  assertEquals([...world.read(0, 1).keys()], [2, 3]);
});

Deno.test("a log that continues without some entries loses only the messages of those entries", () => {
  const applier = new Applier();
  const { machine } = applier;
  applier.level = 2;
  for (const count of [5, 5, 5, 5]) applier.data(batchOf(count));
  const partitionRef = (from: number, offsets: number) => {
    const batch = emptyBatch(from, from + offsets, 0);
    applier.command({ kind: "place", batch, newestMs: 0, ended: null });
  };
  partitionRef(0, 5);
  partitionRef(5, 5);
  applier.data(batchOf(5));
  partitionRef(0, 5);
  applier.command({ kind: "lose", index: 7 });
  assertEquals(machine.missingOffsets, [{ from: 5, to: 10 }, { from: 10, to: 20 }]);
  assertEquals([machine.locate(0)?.index, machine.locate(5)?.index], [8, 7]);
  assertEquals([machine.startOffset, machine.endOffset], [0, 25]);
});

/** Transactional producers, whose messages count only if their transactions commit. */
class Writers {
  /** The offsets of messages in open or aborted transactions. */
  readonly uncommitted = new Set<number>();
  private readonly writers = [1, 2].map((id) => ({ id, sequence: 0, open: [] as number[] }));
  private decision = 0;

  constructor(private readonly world: CompactionWorld, private readonly random: Prng) {}

  /** Returns the options for the next batch. */
  next(count: number): FinishOptions {
    if (this.random.chance(0.6)) return {};
    const writer = this.random.pick(this.writers);
    const baseSequence = writer.sequence;
    for (let at = 0; at < count; at += 1) {
      const offset = this.world.produced.length + at;
      writer.open.push(offset);
      this.uncommitted.add(offset);
    }
    writer.sequence += count;
    return { producerId: writer.id, producerEpoch: 0, baseSequence, isTransactional: true };
  }

  end(): void {
    const { id: producerId, open } = this.random.pick(this.writers);
    const commit = this.random.chance(0.5);
    const decision = { term: 1, index: this.decision += 1 };
    const ended = [{ producerId, producerEpoch: 0, decision, commit }];
    this.world.command({ kind: "close", ended, beganAt: null });
    for (const offset of open.splice(0)) if (commit) this.uncommitted.delete(offset);
  }
}

/**
 * Checks the invariants that must hold after each step, regardless of rounds and leader changes.
 */
function check(world: CompactionWorld, deletedTo: number, uncommitted: ReadonlySet<number>): void {
  const { produced, machine } = world;
  const read = world.read(undefined, 1_000);
  const committed = produced.flatMap(({ key }, offset) =>
    uncommitted.has(offset) ? [] : [[key, offset] as const]
  );
  const last = new Map(committed);
  for (const offset of read.keys()) assert(!uncommitted.has(offset), `${offset} is not committed`);
  for (let offset = machine.startOffset; offset < machine.stableOffset; offset += 1) {
    const { key, value } = produced[offset];
    if (key === null || read.has(offset) || uncommitted.has(offset)) continue;
    const mayGo = last.get(key) !== offset || (value === null && offset < deletedTo);
    assert(mayGo, `the last message of ${key}, at ${offset}, is gone`);
  }
}

Deno.test("the last message of each key survives any sequence of events", async () => {
  for (let seed = 1; seed <= 12; seed += 1) {
    const random = new Prng(seed);
    const world = new CompactionWorld(random);
    world.settings = { ...settings, lagMs: random.chance(0.2) ? 300 : 0 };
    const keys = random.pick([3, 20, 200]);
    const writers = new Writers(world, random);
    /**
     * The end offset of the log at each point in time, which bounds the tombstones that may have
     * expired.
     */
    const ends: { timeMs: number; end: number }[] = [];
    for (let step = 0; step < 60; step += 1) {
      world.advanceTime(random.below(200));
      ends.push({ timeMs: world.nowMs, end: world.machine.endOffset });
      const dice = random.below(10);
      if (dice < 5) {
        const compression = random.pick(["none", "gzip", "lz4"] as const);
        const count = random.between(1, 40);
        const transaction = writers.next(count);
        const messages = Array.from({ length: count }, () => ({
          key: random.chance(0.02) ? null : `k${random.below(keys)}`,
          value: random.chance(0.1) ? null : "x".repeat(random.below(random.pick([10, 3_000]))),
        }));
        world.produce(messages, { compression, ...transaction });
      } else if (dice < 6) world.roll();
      else if (random.chance(0.5)) writers.end();
      else if (dice < 7 && random.chance(0.3)) {
        const { startOffset, endOffset } = world.machine;
        world.command({ kind: "delete_before", offset: random.between(startOffset, endOffset) });
      } else {
        if (random.chance(0.4)) world.commandsLeft = random.below(4);
        await world.compact(random.pick([0, 1_000]));
        if (world.commandsLeft < Infinity || random.chance(0.2)) world.changeLeader();
      }
      if (dice < 6) continue;
      const ripe = ends.findLast(({ timeMs }) => timeMs <= world.nowMs - settings.tombstoneMs);
      try {
        check(world, ripe?.end ?? 0, writers.uncommitted);
      } catch (error) {
        throw new Error(`seed ${seed}, step ${step}`, { cause: error });
      }
    }
  }
});

Deno.test("a round that always fails on a corrupt entry is logged as an error, once", async () => {
  const world = new CompactionWorld();
  world.produce([{ key: "k", value: "1" }, { key: "k", value: "2" }]);
  world.roll();
  world.commandsLeft = 0;
  await world.compact();
  assertEquals(world.errors, [], "a change of the leader is no error");
  const error = corrupt("00000001.segment", 40, "the bytes there fail their checksum");
  world.partition.replica.readCommitted = () => {
    throw error;
  };
  await world.compact();
  await world.compact();
  assertEquals(world.errors, [error.message]);
});
