/** Checkpoints of a single replica: when they are taken, in slices, and what a crash leaves. */

import { assert, assertEquals, assertThrows } from "@std/assert";
import { concatBytes, utf8 } from "../../../lib/base/bytes.ts";
import { TrilogError } from "../../../lib/base/errors.ts";
import type { StateMachine } from "../../../lib/consensus/multiraft/state_machine.ts";
import { Register, TestCluster, withLeader } from "./cluster.ts";
import { arriving, garbleSnapshots, SEGMENT_BYTES } from "./late_follower.ts";
import { before } from "../storage/hooks.ts";

/** Keeps every command; its state comes in parts of one command each. */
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

/** One node; as a rule its checkpoints are written part by part. */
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

/** Command number `at`, of about 100 bytes. */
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

/** Writes on from command `from` until `isDone`; returns the number of the next one. */
async function writeUntil(cluster: TestCluster, isDone: () => boolean, from = 0): Promise<number> {
  let at = from;
  while (!isDone()) await write(cluster, at, at += 1);
  return at;
}

function isWriting(cluster: TestCluster): boolean {
  return arriving(cluster.nodes[0]);
}

function stored(cluster: TestCluster): { index: number; bytes: number }[] {
  const { checkpoints, store } = cluster.replica(cluster.nodes[0]);
  return checkpoints.list().map(({ last: { index } }) => {
    using reader = store.openSnapshot(index)!;
    return { index, bytes: reader.size };
  });
}

Deno.test("commands go on while a checkpoint is written, and do not show in it", async () => {
  const cluster = await journaling("previous");
  const begunAt = await writeUntil(cluster, () => isWriting(cluster));
  const at = await writeUntil(cluster, () => !isWriting(cluster), begunAt);
  assert(at > begunAt + 5, `${at - begunAt} commands were applied meanwhile`);
  const [{ index, bytes }] = stored(cluster);
  // Entry 1 is the leader's own; a state of n commands has 101 n bytes.
  assertEquals(bytes, (index - 1) * 101);
  assert(index <= begunAt + 1, "it is the state at which it was begun");
});

Deno.test("a crash at any moment of a checkpoint leaves the state that was there", async () => {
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

Deno.test("checkpoints are as far apart as the state is large", async () => {
  const cluster = await journaling("previous", 100_000);
  const sizes: number[] = [];
  const { store } = cluster.replica(cluster.nodes[0]);
  before(store, "beginSnapshot", ({ last }) => sizes.push(last.index * 101));
  await write(cluster, 0, 600);
  const [written, log] = [sizes.length, 600 * 140];
  const state = sizes.reduce((sum, bytes) => sum + bytes, 0);
  assert(written >= 4, `${written} checkpoints`);
  // Each is preceded by a log of half the size of the one before it.
  assert(state < 2 * log + 600 * 101, `${state} bytes of state for ${log} bytes of log`);
  assert(written < log / SEGMENT_BYTES / 2, `${written} checkpoints for ${log} bytes of log`);
});

Deno.test("checkpoints that stay as long as their log take a fraction of its space", async () => {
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

Deno.test("a checkpoint that does not read back as written is dropped, and nothing before it goes", async () => {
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

Deno.test("a state that a trim has noted is needed before the note is durable", async () => {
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
  assertThrows(() => checkpoints.unlessRotted(base, rotted), TrilogError, "rotted");
  assertEquals(checkpoints.list(), [older, base]);
});

Deno.test("a trim that is asked for during another one follows it, though nothing else is written", async () => {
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

Deno.test("a snapshot that waits to be adopted stays when an earlier one is adopted", async () => {
  const cluster = await journaling("previous");
  const { store, checkpoints, machine, raft: { membership } } = cluster.replica(cluster.nodes[0]);
  const received = [100, 200].map((index) => {
    const meta = { last: { index, term: 9 }, timeMs: 0, membership };
    const writer = store.beginSnapshot(meta);
    writer.write(utf8(`${line(index)}\n`));
    writer.commit();
    return meta;
  });
  for (const meta of received) {
    store.adoptSnapshot(meta, { term: 9, vote: null, commit: 200 });
    checkpoints.adopted(meta, machine);
  }
  assertEquals([store.snapshots().length, linesOf(cluster)], [1, [line(200)]]);
});

Deno.test("a state that its machine refuses is made from an older one and the log", async () => {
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
