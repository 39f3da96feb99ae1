/**
 * These tests check how a partition's leader enforces retention limits, using a clock that the test
 * controls.
 */

import { assertEquals } from "@std/assert";
import { ClusterTime } from "../../lib/consensus/multiraft/time/cluster_time.ts";
import { Prng } from "../../lib/base/prng.ts";
import { silentLogger } from "../../lib/base/logging/logger.ts";
import { dropTrimmed, Retention } from "../../lib/broker/retention/retention.ts";
import type { ServedPartition } from "../../lib/broker/served_partition.ts";
import { decodeCommand } from "../../lib/partition/commands.ts";
import { VirtualClock } from "../support/virtual_time.ts";
import { Applier, batchOf, sentBy } from "../partition/support.ts";
import { TestBrokers } from "./cluster.ts";

const HOUR_MS = 3_600_000;
const LAST_STAMP_MS = 1_700_000_000_000;

/**
 * Returns a partition whose messages are all before the active segment. `proposed` collects the
 * commands that its leader proposes.
 */
function partitionOf(present: { nowMs: number; term: number }) {
  const written = new Applier();
  written.data(batchOf(5));
  const { machine } = written.restored();
  const proposed: string[] = [];
  const last = { index: 1, term: 1 };
  const replica = {
    isLeader: true,
    diskFull: false,
    get raft() {
      return { term: present.term, lastTimeMs: present.nowMs };
    },
    logTimeMs: () => present.nowMs,
    time: new ClusterTime({ wallMs: () => present.nowMs, monotonicMs: () => 0 }),
    appliedIndex: 1,
    readCommitted: () => [{ index: 1, timeMs: LAST_STAMP_MS }],
    ageRolls: { check: () => {} },
    checkpoints: { list: () => [{ last, timeMs: LAST_STAMP_MS }] },
    store: {
      limitSegments: () => {},
      firstIndex: () => 1,
      segmentStarts: () => [{ first: 1, bytes: 2 ** 20 }, { first: 2, bytes: 100 }],
    },
    propose: (data: Uint8Array) => {
      proposed.push(decodeCommand(data).kind);
      return Promise.resolve();
    },
  };
  const served = {
    machine,
    replica,
    startOffset: 0,
    label: "t/0",
    deferredEntries: { delaysRetention: () => false },
    compaction: () => null,
    isUntilDone: () => false,
  };
  return { partition: served as unknown as ServedPartition, proposed, machine };
}

const settings = { retentionBytes: 0, retentionMs: HOUR_MS / 4 };

/** Returns a `Retention` whose wall clock is `wallMs`. */
function retentionAt(wallMs: () => number): Retention {
  const clock = Object.assign(new VirtualClock(), { wallMs });
  return new Retention({ clock, logger: silentLogger, random: new Prng(1) });
}

/**
 * Returns the commands that a leader of term 3 proposes at `nowMs`, after it has started at the end
 * of its log.
 */
function proposedAt(nowMs: number): string[] {
  const { partition, proposed } = partitionOf({ nowMs, term: 3 });
  retentionAt(() => nowMs).maintain(partition, settings);
  return proposed;
}

Deno.test("a broker that starts with a clock years ahead deletes no messages by age", () => {
  assertEquals(proposedAt(LAST_STAMP_MS + HOUR_MS / 2), ["trim"]);
  assertEquals(proposedAt(LAST_STAMP_MS + 10_000 * HOUR_MS), []);
});

Deno.test("a broker with a clock years ahead deletes nothing when it leads again after its own writes", () => {
  const present = { nowMs: LAST_STAMP_MS + 10_000 * HOUR_MS, term: 3 };
  const { partition, proposed, machine } = partitionOf(present);
  const retention = retentionAt(() => present.nowMs);
  retention.maintain(partition, settings);
  machine.apply(batchOf(1), { index: 2, term: 3, timeMs: present.nowMs });
  present.term = 5;
  retention.maintain(partition, settings);
  assertEquals(proposed, []);
});

Deno.test("a later leader with a correct clock deletes nothing because its log is years ahead", () => {
  const aheadMs = 10_000 * HOUR_MS;
  const after = (realMs: number) => {
    const present = { nowMs: LAST_STAMP_MS + aheadMs + realMs, term: 4 };
    const { partition, proposed, machine } = partitionOf(present);
    machine.apply(batchOf(1), { index: 2, term: 3, timeMs: LAST_STAMP_MS + aheadMs });
    retentionAt(() => LAST_STAMP_MS + realMs).maintain(partition, settings);
    return proposed;
  };
  assertEquals([after(HOUR_MS / 8), after(HOUR_MS / 2)], [[], ["trim"]]);
});

Deno.test("a later leader whose clock is as far ahead as its predecessor's deletes nothing", () => {
  const startMs = LAST_STAMP_MS + 10_000 * HOUR_MS;
  const { partition, proposed, machine } = partitionOf({ nowMs: startMs + 1_000, term: 4 });
  machine.apply(batchOf(1), { index: 2, term: 3, timeMs: startMs });
  retentionAt(() => startMs + 1_000).maintain(partition, settings);
  assertEquals(proposed, []);
});

Deno.test("a checkpoint from before the first timestamp does not count as a clock jump", () => {
  const nowMs = LAST_STAMP_MS + HOUR_MS / 2;
  const { partition, proposed } = partitionOf({ nowMs, term: 3 });
  const { checkpoints } = partition.replica;
  const [stamped] = checkpoints.list();
  checkpoints.list = () => [{ ...stamped, last: { index: 0, term: 0 }, timeMs: 0 }, stamped];
  retentionAt(() => nowMs).maintain(partition, settings);
  assertEquals(proposed, ["trim"]);
});

Deno.test("a trim deletes the log up to the last checkpoint before it, not up to a newer one", () => {
  const checkpoints = [4, 9, 14].map((index) => ({ last: { index, term: 1 } }));
  const droppedFor = (trimmedTo: number) => {
    let dropped: number | null = null;
    const replica = {
      store: { firstIndex: () => 1 },
      checkpoints: { list: () => checkpoints },
      trimTo: ({ last }: typeof checkpoints[0]) => dropped = last.index,
    };
    dropTrimmed({ machine: { trimmedTo }, replica } as unknown as ServedPartition);
    return dropped;
  };
  assertEquals([4, 5, 9, 10, 15].map(droppedFor), [null, 4, 4, 9, 14]);
});

Deno.test("messages expire although their segment is small compared with the partition's state", async () => {
  await using cluster = await TestBrokers.start(1);
  cluster.assign(["b1"], { settings: { retentionBytes: 0, retentionMs: 2_000 } });
  for (const producers of [100, 1, 1]) {
    for (let id = 1; id <= producers; id += 1) {
      await cluster.deliver(sentBy(1_000 + (cluster.partition("b1")?.machine.endOffset ?? 0), 0));
    }
    const { machine } = cluster.partition("b1")!;
    await cluster.until("all messages to expire", () => machine.startOffset === machine.endOffset);
  }
});

Deno.test("a segment is rolled again if the last roll left no checkpoint", () => {
  const present = { nowMs: LAST_STAMP_MS + HOUR_MS / 2, term: 3 };
  const { partition, proposed } = partitionOf(present);
  Object.assign(partition.replica.checkpoints, { list: () => [] });
  const raft = { term: 3, lastTimeMs: LAST_STAMP_MS };
  Object.defineProperty(partition.replica, "raft", { value: raft });
  retentionAt(() => present.nowMs).maintain(partition, settings);
  assertEquals(proposed, ["stamp"]);
});
