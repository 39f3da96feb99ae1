/**
 * These tests check when a single replica takes checkpoints, how it writes them in slices, and what
 * a crash leaves behind.
 */

import { assert, assertEquals, assertThrows } from "@std/assert";
import { concatBytes, utf8 } from "../../../lib/base/encoding/bytes.ts";
import { TrilogError } from "../../../lib/base/errors.ts";
import { silentLogger } from "../../../lib/base/logging/logger.ts";
import type { StateMachine } from "../../../lib/consensus/multiraft/state_machine.ts";
import { Register, TestCluster, withLeader } from "./cluster.ts";
import { garbleSnapshots, isReceivingSnapshot, SEGMENT_BYTES } from "./late_follower.ts";
import { before } from "../storage/hooks.ts";

/** A state machine that keeps every command. Its snapshot has one part per command. */
class Journal extends Register implements StateMachine {
  private commands: Uint8Array[] = [];

  override apply(command: Uint8Array): Uint8Array {
    this.commands.push(command.slice());
    return super.apply(command);
  }
  override snapshot(): Uint8Array {
    return concatBytes([...this.freeze()]);
  }
  override restore(snapshot: Uint8Array): void {
    this.restoreParts([snapshot]);
  }
  freeze(): Iterable<Uint8Array> {
    return this.commands.map((command) => concatBytes([command, utf8("\n")]));
  }
  restoreParts(parts: Iterable<Uint8Array>): void {
    const text = new TextDecoder().decode(concatBytes([...parts]));
    this.commands = [];
    this.applied = 0;
    for (const line of text.split("\n").slice(0, -1)) this.apply(utf8(line));
  }
  get lines(): string[] {
    return this.commands.map((command) => new TextDecoder().decode(command));
  }
}

/** Starts one node. By default each slice of its checkpoints is one part. */
async function journaling(
  compaction: "previous" | "manual",
  sliceBytes = 101,
  newMachine = () => new Journal(),
): Promise<TestCluster> {
  const cluster = new TestCluster(1, ["g"], 1, { newMachine, compaction, sliceBytes });
  cluster.segmentBytes = SEGMENT_BYTES;
  cluster.reboot(cluster.nodes);
  await cluster.elected();
  return cluster;
}

/** Returns command number `at`, which has about 100 bytes. */
function line(at: number): string {
  return `${at} `.padEnd(100, "x");
}

async function write(cluster: TestCluster, from: number, to: number): Promise<void> {
  const replica = cluster.replica(cluster.nodes[0]);
  for (let at = from; at < to; at += 1) await cluster.settle(replica.propose(utf8(line(at))));
}

function linesOf(cluster: TestCluster): string[] {
  return (cluster.machine(cluster.nodes[0]) as Journal).lines;
}

/** Writes commands from number `from` until `isDone` holds. Returns the next command's number. */
async function writeUntil(cluster: TestCluster, isDone: () => boolean, from = 0): Promise<number> {
  let at = from;
  while (!isDone()) await write(cluster, at, at += 1);
  return at;
}

function isWriting(cluster: TestCluster): boolean {
  return isReceivingSnapshot(cluster.nodes[0]);
}

function stored(cluster: TestCluster): { index: number; bytes: number }[] {
  const { checkpoints, store } = cluster.replica(cluster.nodes[0]);
  return checkpoints.list().map(({ last: { index } }) => {
    using reader = store.openSnapshot(index)!;
    return { index, bytes: reader.size };
  });
}

Deno.test("commands continue while a checkpoint is written and are not included in it", async () => {
  const cluster = await journaling("previous");
  const begunAt = await writeUntil(cluster, () => isWriting(cluster));
  const at = await writeUntil(cluster, () => !isWriting(cluster), begunAt);
  assert(at > begunAt + 5, `${at - begunAt} commands were applied meanwhile`);
  const [{ index, bytes }] = stored(cluster);
  // Entry 1 is the leader's no-op. A state of n commands has 101 n bytes.
  assertEquals(bytes, (index - 1) * 101);
  assert(index <= begunAt + 1, "it is the state at which it was begun");
});

Deno.test("a crash at any moment of a checkpoint preserves the state", async () => {
  const moments = { unfinished: 0, stored: 0 };
  for (let forMs = 0; forMs < 60; forMs += 2.7) {
    const cluster = await journaling("previous");
    const at = await writeUntil(cluster, () => isWriting(cluster));
    await cluster.run(forMs);
    moments[isWriting(cluster) ? "unfinished" : "stored"] += 1;
    await cluster.recover("power");
    assertEquals(linesOf(cluster), [...Array(at).keys()].map(line));
    assert(!isWriting(cluster), "what was not finished is removed");
  }
  assert(moments.unfinished > 5 && moments.stored > 5, JSON.stringify(moments));
});

Deno.test("the distance between checkpoints grows with the size of the state", async () => {
  const cluster = await journaling("previous", 100_000);
  const sizes: number[] = [];
  const { store } = cluster.replica(cluster.nodes[0]);
  before(store, "beginSnapshot", ({ last }) => sizes.push(last.index * 101));
  await write(cluster, 0, 600);
  const [written, log] = [sizes.length, 600 * 140];
  const state = sizes.reduce((sum, bytes) => sum + bytes, 0);
  assert(written >= 4, `${written} checkpoints`);
  // Each checkpoint follows a log of half the previous checkpoint's size.
  assert(state < 2 * log + 600 * 101, `${state} bytes of state for ${log} bytes of log`);
  assert(written < log / SEGMENT_BYTES / 2, `${written} checkpoints for ${log} bytes of log`);
});

Deno.test("checkpoints that are kept as long as their log take a fraction of its space", async () => {
  const cluster = await journaling("manual", 100_000);
  await write(cluster, 0, 1_200);
  await cluster.until("none is under way", () => !isWriting(cluster));
  const all = stored(cluster);
  const log = cluster.replica(cluster.nodes[0]).store.bytes();
  const newest = all.at(-1)!.bytes;
  const bytes = all.reduce((sum, checkpoint) => sum + checkpoint.bytes, 0);
  assert(all.length >= 2, `${all.length} checkpoints`);
  assert(bytes - newest <= log / 8, `${bytes} bytes of checkpoints for ${log} bytes of log`);
});

Deno.test("a checkpoint that does not read back as written is discarded, and older files are kept", async () => {
  const cluster = await journaling("previous");
  const [node] = cluster.nodes;
  const { store } = cluster.replica(node);
  const garbled = garbleSnapshots(node, 151);
  await write(cluster, 0, 300);
  assert(garbled.reads > 1, "checkpoints were read back");
  assertEquals([stored(cluster), store.firstIndex()], [[], 1]);
  garbled.end();
  await write(cluster, 300, 600);
  await cluster.until("a sound one is stored", () => stored(cluster).length > 0);
  await cluster.recover();
  assertEquals(linesOf(cluster), [...Array(600).keys()].map(line));
});

Deno.test("a checkpoint that a trim has recorded as the base is required even before the record is durable", async () => {
  const cluster = await journaling("manual", 100_000);
  await writeUntil(cluster, () => stored(cluster).length >= 2);
  const { checkpoints } = cluster.replica(cluster.nodes[0]);
  const [older, base] = checkpoints.list();
  assertEquals(checkpoints.base(), older);
  checkpoints.trimTo(base);
  assertEquals(checkpoints.base(), base, "a follower is sent what will stay");
  const rotted = () => {
    throw new TrilogError("corrupt", "Cannot read the snapshot: it has rotted");
  };
  assertThrows(() => checkpoints.unlessCorrupt(base, rotted), TrilogError, "rotted");
  assertEquals(checkpoints.list(), [older, base]);
});

Deno.test("a trim requested during another trim runs afterwards, even without further writes", async () => {
  const { cluster, leader } = await withLeader(1, {
    segmentBytes: SEGMENT_BYTES,
    compaction: "manual",
  });
  const replica = cluster.replica(leader);
  await write(cluster, 0, 100);
  const [, second, third] = replica.checkpoints.list();
  replica.trimTo(second);
  replica.trimTo(third);
  await cluster.run(1_000);
  assertEquals(replica.checkpoints.list()[0], third);
  assertEquals(replica.store.firstIndex(), third.last.index + 1);
});

Deno.test("a snapshot that waits to be adopted is kept when an earlier one is adopted", async () => {
  const cluster = await journaling("previous");
  const { store, checkpoints, machine, raft: { membership } } = cluster.replica(cluster.nodes[0]);
  const received = [100, 200].map((index) => {
    const meta = { last: { index, term: 9 }, timeMs: 0, membership };
    const writer = store.beginSnapshot(meta);
    writer.write(utf8(`${line(index)}\n`));
    writer.commit();
    return meta;
  });
  const warnings: string[] = [];
  checkpoints.logger = { ...silentLogger, warn: (message) => warnings.push(message) };
  for (const meta of received) {
    store.adoptSnapshot(meta, { term: 9, vote: null, commit: 200 });
    checkpoints.onSnapshotAdopted(meta, machine);
  }
  assertEquals([store.snapshots().length, linesOf(cluster)], [1, [line(200)]]);
  assertEquals(warnings, [], "removing a superseded snapshot is routine");
});

Deno.test("a state whose checkpoint the state machine refuses is rebuilt from an older checkpoint and the log", async () => {
  let refusals = 0;
  class Careful extends Journal {
    override restoreParts(parts: Iterable<Uint8Array>): void {
      if (refusals === 0) {
        refusals += 1;
        throw new TrilogError("malformed", "Cannot restore the state: it contradicts itself");
      }
      super.restoreParts(parts);
    }
  }
  const cluster = await journaling("previous", 100_000, () => new Careful());
  const at = await writeUntil(cluster, () => stored(cluster).length >= 2);
  await cluster.recover();
  assertEquals([refusals, linesOf(cluster)], [1, [...Array(at).keys()].map(line)]);
});

/** Starts a node with three checkpoints, and returns the newest as the base for a trim. */
async function beforeTrim() {
  const cluster = await journaling("manual", 100_000);
  await writeUntil(cluster, () => stored(cluster).length === 3);
  const replica = cluster.replica(cluster.nodes[0]);
  return { cluster, replica, base: replica.checkpoints.list()[2] };
}

/** Checks that no segment and no checkpoint is left before the base at `index`. */
async function assertTrimmedTo(cluster: TestCluster, index: number): Promise<void> {
  await cluster.run(1_000);
  const { store } = cluster.replica(cluster.nodes[0]);
  assertEquals([store.firstIndex(), store.snapshots()[0].last.index], [index + 1, index]);
}

Deno.test("a start finishes a trim whose process was killed before it deleted the files", async () => {
  const { cluster, replica: { store }, base } = await beforeTrim();
  const lines = linesOf(cluster);
  store.recordBase(base);
  await cluster.settle(store.sync());
  await cluster.recover("kill");
  await assertTrimmedTo(cluster, base.last.index);
  assertEquals(linesOf(cluster), lines);
});

Deno.test("a start deletes the trimmed files that a power failure has brought back", async () => {
  const { cluster, replica, base } = await beforeTrim();
  replica.trimTo(base);
  await assertTrimmedTo(cluster, base.last.index);
  await cluster.recover("power");
  await assertTrimmedTo(cluster, base.last.index);
});
