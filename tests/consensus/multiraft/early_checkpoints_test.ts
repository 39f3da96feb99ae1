/** These tests check when a log gets a checkpoint before its segment is full, and at a stop. */

import { assert, assertEquals } from "@std/assert";
import { StopCheckpoints } from "../../../lib/consensus/multiraft/snapshots/stop_checkpoints.ts";
import { Register, TestCluster, withLeader } from "./cluster.ts";
import { putBig } from "./late_follower.ts";

const KIB = 1024;
const MIN_LOG_BYTES = 16 * KIB;
const SEGMENT_BYTES = 256 * KIB;

/** Its snapshots have the size that the test chooses. */
function paddedMachines(state: { bytes: number }) {
  return () =>
    new class extends Register {
      override snapshot() {
        return new Uint8Array(state.bytes);
      }
      override restore() {}
    }();
}

async function start(size = 1, policy = {}, settings = {}) {
  const earlyCheckpoints = { minLogBytes: MIN_LOG_BYTES, ...policy };
  const started = await withLeader(size, {
    segmentBytes: SEGMENT_BYTES,
    earlyCheckpoints,
    ...settings,
  });
  const { cluster, leader } = started;
  const replica = () => cluster.replica(leader);
  /** Writes about this many bytes, and lets the checkpoints that they cause finish. */
  const write = async (bytes: number) => {
    await putBig(cluster, leader, 0, bytes / 550);
    await cluster.run(200);
  };
  return { ...started, replica, write, newest: () => replica().checkpoints.newestIndex };
}

Deno.test("a log is rolled at its threshold, and only two segments and checkpoints remain", async () => {
  const { replica, write, newest } = await start();
  await write(MIN_LOG_BYTES * 0.8);
  assertEquals(newest(), 0);
  await write(10 * MIN_LOG_BYTES);
  const { store, checkpoints } = replica();
  assert(checkpoints.replayedBytes <= MIN_LOG_BYTES);
  assert(store.bytes() < 2.5 * MIN_LOG_BYTES, `${store.bytes()} bytes`);
  assertEquals(store.snapshots().length, 2);
});

Deno.test("a large checkpoint raises the threshold to its own size", async () => {
  const state = { bytes: 4 * MIN_LOG_BYTES };
  const { write, newest } = await start(1, {}, { newMachine: paddedMachines(state) });
  await write(1.2 * MIN_LOG_BYTES);
  const first = newest();
  await write(3 * MIN_LOG_BYTES);
  assertEquals([first > 0, newest()], [true, first]);
  await write(1.5 * MIN_LOG_BYTES);
  assert(newest() > first);
});

Deno.test("a checkpoint is replaced once its state has shrunk, although the log is short", async () => {
  const state = { bytes: MIN_LOG_BYTES };
  const { cluster, replica, write } = await start(1, { stateSize: () => state.bytes }, {
    newMachine: paddedMachines(state),
  });
  await write(1.2 * MIN_LOG_BYTES);
  for (const [bytes, expected] of [[MIN_LOG_BYTES / 2, MIN_LOG_BYTES], [100, 100]]) {
    state.bytes = bytes;
    await write(1);
    await cluster.run(2_000);
    assertEquals(replica().checkpoints.newestBytes, expected);
  }
});

Deno.test("the long log of an earlier release is replayed once, and is then deleted", async () => {
  const { cluster, leader, replica, write } = await start(1, {}, { earlyCheckpoints: undefined });
  await write(1.7 * SEGMENT_BYTES);
  cluster.earlyCheckpoints = { minLogBytes: MIN_LOG_BYTES };
  await cluster.recover();
  await cluster.run(200);
  assert(replica().checkpoints.replayedBytes < KIB);
  await cluster.put(leader, "one more");
  await cluster.run(200);
  assert(replica().store.bytes() < MIN_LOG_BYTES, `${replica().store.bytes()} bytes`);
});

Deno.test("an incomplete checkpoint waits, and only a full segment forces one", async () => {
  let isComplete = false;
  const { replica, write, newest } = await start(1, { watchOmitted: () => () => isComplete });
  await write(4 * MIN_LOG_BYTES);
  assertEquals([newest(), replica().store.segmentStarts().length], [0, 2]);
  isComplete = true;
  await write(1);
  assert(replica().checkpoints.replayedBytes < KIB);
  isComplete = false;
  const before = newest();
  await write(0.85 * SEGMENT_BYTES);
  assertEquals(newest(), before);
  await write(0.3 * SEGMENT_BYTES);
  assert(newest() > before);
});

Deno.test("no log is rolled early while a jump of the clock is distrusted", async () => {
  const { cluster, leader, replica, write, newest } = await start();
  await write(KIB);
  leader.clock.jumpWall(86_400_000);
  await write(3 * MIN_LOG_BYTES);
  assertEquals([newest(), replica().earlyCheckpoints!.bytesSavedByStop], [0, 0]);
  leader.clock.jumpWall(-86_400_000);
  await cluster.until("a checkpoint is stored", () => newest() > 0);
});

for (const size of [1, 3]) {
  Deno.test(`long syncs postpone the rolls of ${size} voters only if they could cause elections`, async () => {
    const { cluster, replica, write, newest } = await start(size);
    const { syncTimes } = cluster;
    const record = (count: number, durationMs: number) => {
      for (let at = 0; at < count; at += 1) {
        syncTimes.end(syncTimes.begin(0), durationMs, "background");
      }
    };
    record(3, 2_000);
    assert(!syncTimes.areMostlyLong, "a few stalls do not count");
    record(20, 150);
    await write(3 * MIN_LOG_BYTES);
    assertEquals(newest() > 0, size === 1);
    if (size > 1) assertEquals(replica().earlyCheckpoints!.bytesSavedByStop, 0);
    record(5, 2);
    await cluster.until("a checkpoint is stored", () => newest() > 0);
  });
}

Deno.test("a start does not warn of the checkpoint that an interrupted trim has left", async () => {
  const { cluster, replica, write } = await start();
  await write(2.5 * MIN_LOG_BYTES);
  Object.assign(replica().store, { dropSegment: () => false, retireSnapshot: () => () => false });
  await write(MIN_LOG_BYTES);
  assertEquals(replica().store.snapshots().length, 3);
  const warnings: string[] = [];
  cluster.logger = {
    ...cluster.logger,
    warn: (text) => warnings.push(text),
    with: () => cluster.logger,
  };
  await cluster.recover();
  assertEquals([warnings, replica().store.snapshots().length], [[], 2]);
});

Deno.test("a leader keeps the entries that a slow follower is receiving", async () => {
  const { cluster, others: [slow], replica, write } = await start(3);
  const { store } = cluster.replica(slow);
  const { sync } = store;
  const released = Promise.withResolvers<void>();
  store.sync = () => released.promise.then(() => sync.call(store));
  cluster.replica(slow).syncNow = () => void cluster.replica(slow).sync();
  await write(5 * MIN_LOG_BYTES);
  assertEquals(replica().store.firstIndex(), 1);
  released.resolve();
  await cluster.until("the log is trimmed", () => replica().store.firstIndex() > 1);
});

Deno.test("a start makes up for a trim that the last process could not confirm", async () => {
  const { cluster, leader, replica, write } = await start(3);
  replica().divergence.confirmedUpTo = () => 0;
  await write(3.3 * MIN_LOG_BYTES);
  assertEquals(replica().store.snapshots().length, 3);
  await cluster.recover();
  await cluster.until(
    "it is trimmed",
    () => cluster.replica(leader).store.snapshots().length === 2,
  );
});

/** Starts one node whose groups have logs of these sizes, and states that take 100 ms to write. */
async function withLogs(sizes: Record<string, number>) {
  const cluster = new TestCluster(1, Object.keys(sizes), 1, {
    earlyCheckpoints: { minLogBytes: MIN_LOG_BYTES },
    newMachine: paddedMachines({ bytes: 100 }),
    sliceBytes: 1,
  });
  const [node] = cluster.nodes;
  for (const [group, bytes] of Object.entries(sizes)) {
    await cluster.elected(group);
    await cluster.put(node, "x".repeat(bytes), group);
  }
  const stopWithin = async (timeoutMs: number) => {
    const replicas = cluster.groups.map((group) => cluster.replica(node, group));
    const startMs = cluster.nowMs;
    await cluster.settle(new StopCheckpoints(replicas, node.clock, timeoutMs).finish());
    assert(cluster.nowMs - startMs < timeoutMs + 10);
    node.host.stop();
    cluster.reboot(cluster.nodes);
    return cluster.groups.filter((group) =>
      cluster.replica(node, group).checkpoints.newestIndex > 0
    );
  };
  return { stopWithin };
}

const LOGS = { short: 300, medium: 4 * KIB, long: 12 * KIB, other: 2 * KIB };

Deno.test("a stop takes checkpoints of all logs that have no other replica", async () => {
  const { stopWithin } = await withLogs(LOGS);
  assertEquals(await stopWithin(2_000), ["short", "medium", "long", "other"]);
});

Deno.test("a stop takes no checkpoint of a short log that has other replicas", async () => {
  for (const [bytes, isSkipped] of [[1, true], [4 * KIB, false]]) {
    const { cluster, leader, replica } = await start(3);
    await cluster.put(leader, "x".repeat(bytes));
    assertEquals(new StopCheckpoints([replica()], leader.clock, 2_000).isEmpty, isSkipped);
  }
});

Deno.test("a stop that runs out of time has finished the longest log, and drops the others", async () => {
  const { stopWithin } = await withLogs(LOGS);
  assertEquals(await stopWithin(170), ["long"]);
});

Deno.test("a group that has become quiescent still confirms its checkpoint and trims its log", async () => {
  const state = { bytes: MIN_LOG_BYTES };
  const newMachine = () => Object.assign(paddedMachines(state)(), { checksum: () => 1 });
  const { cluster, others, replica, write } = await start(3, { stateSize: () => state.bytes }, {
    newMachine,
    quiesceAfterMs: 200,
  });
  await write(1.2 * MIN_LOG_BYTES);
  await cluster.run(2_000);
  // The trim of a follower would wake the group too.
  for (const node of others) cluster.replica(node).earlyCheckpoints!.stop();
  state.bytes = 100;
  await write(1);
  await cluster.untilQuiescent();
  assert(cluster.every(({ store }) => store.snapshots().length === 1));
  await cluster.until("the log is trimmed", () => replica().store.firstIndex() > 1);
  await cluster.untilQuiescent();
});
