/**
 * These tests check the state machine of a message partition: offsets, duplicate detection,
 * trimming, snapshots, and committed offsets at feature level 1.
 */

import { assert, assertEquals } from "@std/assert";
import { limits } from "../../lib/base/limits.ts";
import { Prng } from "../../lib/base/prng.ts";
import { pack, type Packable, unpack } from "../../lib/base/encoding/msgpack.ts";
import { patchBaseOffset } from "../../lib/protocol/batch/batch_header.ts";
import { recordsOf } from "../../lib/protocol/batch/batch_reader.ts";
import { PartitionMachine } from "../../lib/partition/machine.ts";
import {
  boundsResponse,
  decodeCommand,
  encodeCommand,
  isBatch,
  type PartitionCommand,
  produceResponse,
} from "../../lib/partition/commands.ts";
import { TimeIndex } from "../../lib/partition/time_index.ts";
import { resultOrCode, throwsWith } from "../support/refusals.ts";
import { Applier, batchOf, committedBy, consumerIn, sentBy } from "./support.ts";

/** Applies the batches, and returns the base offset or the error code of each. */
function offsetsOf(applier: Applier, ...batches: Uint8Array[]): (number | string)[] {
  return batches.map((batch) => applier.produce(batch))
    .map((response) => typeof response === "string" ? response : response.baseOffset);
}

/** Returns a partition with batches of the given message counts. */
function partitionWith(...counts: number[]): Applier {
  const applier = new Applier();
  for (const count of counts) applier.data(batchOf(count));
  return applier;
}

Deno.test("batches get consecutive offsets, and refused batches and duplicates get none", () => {
  const applier = new Applier();
  const sent = [sentBy(1, 0, 3), sentBy(1, 5, 1), sentBy(1, 0, 3), sentBy(1, 3, 2), batchOf(4)];
  assertEquals(offsetsOf(applier, ...sent), [0, "out_of_order_sequence", 0, 3, 5]);
  assertEquals(applier.machine.endOffset, 9);
  const taken = [1, 2, 3, 4, 5].map((index) => applier.machine.baseOffsetOf(index));
  assertEquals(taken, [0, null, null, 3, 5]);
});

Deno.test("a duplicate gets the original offset and timestamp, and is marked as a duplicate", () => {
  const applier = new Applier();
  applier.skipEntries(4);
  const first = { baseOffset: 0, timeMs: 5_000, duplicate: false };
  assertEquals(applier.produce(sentBy(9, 0, 2)), first);
  assertEquals(applier.produce(sentBy(9, 0, 2)), { ...first, duplicate: true });
});

Deno.test("the last five batches of a producer are recognised, an older one is out of order", () => {
  const applier = new Applier();
  const six = [0, 1, 2, 3, 4, 5].map((sequence) => sentBy(1, sequence));
  offsetsOf(applier, ...six);
  assertEquals(offsetsOf(applier, ...six), ["out_of_order_sequence", 1, 2, 3, 4, 5]);
});

Deno.test("a batch with a known sequence number and a different count is not a duplicate", () => {
  const offsets = offsetsOf(new Applier(), sentBy(1, 0, 2), sentBy(1, 0, 1), sentBy(1, 2));
  assertEquals(offsets, [0, "out_of_order_sequence", 2]);
});

Deno.test("a newer epoch begins with sequence 0 and fences the older one", () => {
  const sent = [[3, 0], [4, 1], [4, 0], [3, 1], [4, 1]]
    .map(([epoch, sequence]) => sentBy(1, sequence, 1, epoch));
  const offsets = offsetsOf(new Applier(), ...sent);
  assertEquals(offsets, [0, "out_of_order_sequence", 1, "producer_fenced", 2]);
});

Deno.test("sequence numbers wrap to 0 after 2^31 - 1", () => {
  const applier = new Applier();
  applier.data(sentBy(1, 0));
  const { machine } = applier;
  // The test builds the state directly instead of producing two billion messages.
  machine.restore(withSequence(machine.snapshot(), 2 ** 31 - 3));
  applier.index = 10;
  const sent = [sentBy(1, 2 ** 31 - 2, 3), sentBy(1, 0), sentBy(1, 1), sentBy(1, 1)];
  assertEquals(offsetsOf(applier, ...sent), [1, "out_of_order_sequence", 4, 4]);
});

/**
 * Returns the snapshot of a state machine with one remembered batch, after replacing that batch's
 * base sequence number.
 */
function withSequence(snapshot: Uint8Array, sequence: number): Uint8Array {
  const [version, index, times, , ...rest] = unpack(snapshot) as Packable[];
  const batch = [sequence, 1, 0, 1_000];
  return pack([version, index, times, [[[1, 0, [batch]]], []], ...rest]);
}

Deno.test("producing one message at a time costs no memory in the index", () => {
  const applier = new Applier();
  const batch = batchOf(1);
  for (let at = 0; at < 20_000; at += 1) applier.data(batch);
  assert(applier.machine.snapshot().length < 200);
  assertEquals(applier.machine.locate(12_345), { index: 12_346, baseOffset: 12_345, count: 1 });
});

Deno.test("alternating batches and commits cost a few bytes per entry", () => {
  const applier = new Applier();
  const batch = batchOf(1);
  for (let at = 0; at < 5_000; at += 1) {
    applier.data(batch);
    applier.commit("g", 1, "m", 0);
  }
  const { machine } = applier;
  assert(machine.snapshot().length < 5_000 * 4, `${machine.snapshot().length} bytes`);
  for (let offset = 0; offset < 5_000; offset += 1) {
    assertEquals(machine.locate(offset)?.index, offset * 2 + 1);
    assertEquals(machine.baseOffsetOf(offset * 2 + 1), offset);
    assertEquals(machine.baseOffsetOf(offset * 2 + 2), null);
  }
});

Deno.test("a batch that is read back with its base offset has the offsets that the response reported", () => {
  const applier = partitionWith(10);
  const batch = batchOf(3);
  const { baseOffset } = produceResponse.decode(applier.data(batch));
  patchBaseOffset(batch, applier.machine.baseOffsetOf(2)!, 1);
  assertEquals([...recordsOf(batch)].map((record) => record.offset), [10, 11, 12]);
  assertEquals(baseOffset, 10);
});

Deno.test("a claim returns the committed offset and locks out the previous owner", () => {
  const applier = partitionWith(10);
  const claim = applier.claim.bind(applier, "g");
  const commit = applier.commit.bind(applier, "g");
  assertEquals(commit(1, "old", 2), "fenced");
  assertEquals(claim(1, "old"), { offset: null });
  assertEquals(commit(1, "old", 4), { offset: 4 });
  assertEquals(claim(2, "new"), { offset: 4 });
  assertEquals(commit(1, "old", 6), "fenced");
  assertEquals(claim(1, "old"), "fenced");
  assertEquals(claim(2, "old"), "fenced");
  assertEquals(commit(2, "new", 11), "offset_out_of_range");
  assertEquals(commit(2, "new", 10), { offset: 10 });
  assertEquals(claim(2, "new"), { offset: 10 }, "a repeated claim is harmless");
  assertEquals(commit(2, "new", 3), { offset: 10 }, "a late repeat of an earlier commit");
  assertEquals(claim(3, "reset"), { offset: 10 });
  assertEquals(commit(3, "reset", 3), { offset: 3 }, "a new generation may begin lower");
  assertEquals(commit(3, "reset", 2), { offset: 3 });
});

Deno.test("a retried request gets the same response, even an empty one", () => {
  const applier = new Applier();
  const dequeue = applier.dequeue.bind(applier, 1);
  assertEquals(dequeue("a"), { offset: null, skipped: 0 });
  applier.data(batchOf(3));
  assertEquals(dequeue("a"), { offset: null, skipped: 0 });
  assertEquals(dequeue("b"), { offset: 0, skipped: 0 });
  assertEquals(dequeue("b"), { offset: 0, skipped: 0 });
  assertEquals(dequeue(null), { offset: 1, skipped: 0 });
  assertEquals(dequeue(null), { offset: 2, skipped: 0 });
  assertEquals(dequeue(null), { offset: null, skipped: 0 });
});

Deno.test("a request that arrives after later ones of its consumer dequeues nothing", () => {
  const applier = partitionWith(3);
  const dequeue = applier.dequeue.bind(applier, 1);
  assertEquals(consumerIn(applier.machine, 1).turn, 0);
  assertEquals(dequeue("early", 1), "stale_sequence");
  assertEquals(dequeue("a", 0), { offset: 0, skipped: 0 });
  assertEquals(dequeue("a", 0), { offset: 0, skipped: 0 }, "a repeat is none");
  assertEquals(dequeue("late", 0), "stale_sequence");
  assertEquals(dequeue("b", 1), { offset: 1, skipped: 0 });
  assertEquals(dequeue("a", 0), "stale_sequence");
  assertEquals(consumerIn(applier.restored().machine, 1).turn, 2);
  assertEquals(dequeue("c", 2), { offset: 2, skipped: 0 });
});

Deno.test("a consumer behind the log start is notified once of how many messages it missed", () => {
  const applier = partitionWith(4, 4);
  assertEquals(applier.dequeue(1), { offset: 0, skipped: 0 });
  assertEquals(consumerIn(applier.machine, 1).left, 7);
  applier.command({ kind: "trim", index: 2 });
  assertEquals(applier.machine.startOffset, 4);
  assertEquals(consumerIn(applier.machine, 1).left, 4);
  assertEquals(applier.dequeue(1), { offset: 4, skipped: 3 });
  assertEquals(applier.dequeue(1), { offset: 5, skipped: 0 });
  assertEquals(applier.dequeue(2), { offset: 4, skipped: 0 }, "a new one begins at what there is");
});

Deno.test("a retry whose message was trimmed gets the next message, but a late attempt does not", () => {
  const applier = partitionWith(2, 2);
  const dequeue = (turn: number) => applier.dequeue(1, "a", turn);
  assertEquals([dequeue(0), dequeue(1)], Array(2).fill({ offset: 0, skipped: 0 }));
  applier.command({ kind: "trim", index: 2 });
  assertEquals(dequeue(0), { offset: 0, skipped: 0 });
  assertEquals([dequeue(1), dequeue(1), dequeue(2)], Array(3).fill({ offset: 2, skipped: 2 }));
});

Deno.test("after an unclean recovery offsets continue above the gap, and consumers skip it", () => {
  const applier = partitionWith(2);
  applier.command({ kind: "advance", offset: 100 });
  applier.data(batchOf(2));
  const { machine } = applier;
  assertEquals(machine.locate(50), { index: 3, baseOffset: 100, count: 2 });
  assertEquals([machine.startOffset, machine.endOffset], [0, 102]);
  assertEquals(consumerIn(machine, 1).left, 4);
});

Deno.test("messages are deleted up to an offset within a batch", () => {
  const applier = partitionWith(3, 4);
  const { machine } = applier;
  const deleteBefore = (offset: number) =>
    resultOrCode(() => boundsResponse.decode(applier.command({ kind: "delete_before", offset })));
  assertEquals(deleteBefore(5), "malformed", "at the first level");
  applier.level = 2;
  assertEquals(deleteBefore(5), { startOffset: 5, endOffset: 7 });
  assertEquals(machine.locate(5)?.baseOffset, 3, "the batch is kept");
  assertEquals(machine.messagesFrom(0), 2);
  const again = applier.restored().machine;
  assertEquals([again.startOffset, again.checksum()], [5, machine.checksum()]);
  assertEquals(deleteBefore(4), { startOffset: 5, endOffset: 7 });
  assertEquals(deleteBefore(8), "offset_out_of_range");
  assertEquals(deleteBefore(7), { startOffset: 7, endOffset: 7 });
});

Deno.test("a snapshot taken before a trim and the log after it give the same state", () => {
  const random = new Prng(5);
  const whole = new Applier();
  const log: Uint8Array[] = [];
  for (let at = 0; at < 60; at += 1) log.push(batchOf(random.between(1, 3)));
  log.push(encodeCommand({ kind: "trim", index: 40 }));
  for (let at = 0; at < 60; at += 1) log.push(batchOf(random.between(1, 2)));
  for (const data of log.slice(0, 39)) whole.data(data);
  const late = whole.restored();
  for (const data of log.slice(39)) for (const applier of [whole, late]) applier.data(data);
  assertEquals(late.machine.snapshot(), whole.machine.snapshot());
});

Deno.test("a search by timestamp starts at or before the first matching message", () => {
  const applier = new Applier();
  const big = (timestampMs: number) => batchOf(9_000, {}, timestampMs);
  for (let at = 0; at < 60; at += 1) applier.data(big(at * 10_000));
  const { machine } = applier;
  assertEquals(machine.searchFrom(0)?.index, 1);
  for (const at of [5, 17, 33, 59]) {
    const found = machine.searchFrom(at * 10_000)!;
    assert(found.index <= at + 1 && found.index > at - 20, `${found.index} for entry ${at + 1}`);
    assertEquals(found.baseOffset, (found.index - 1) * 9_000);
  }
  assertEquals(machine.searchFrom(10 ** 9), null);
  assert(machine.describe().sizeBytes > 60 * 9_000 * 8);
  applier.command({ kind: "trim", index: 31 });
  assertEquals(machine.searchFrom(0)?.index, 31);
  applier.command({ kind: "trim", index: applier.index });
  assertEquals(machine.searchFrom(0), null);
  assertEquals(machine.describe().sizeBytes, 0);
});

Deno.test("the points of the time index are removed with the batches that they describe", () => {
  const times = new TimeIndex();
  for (let index = 1; index <= 10; index += 1) times.append(index, 600_000, index * 10);
  const sizes = [1, 2, 3, 4, 5].map((index) => {
    times.trim(index, false);
    return times.sizeBytes;
  });
  assertEquals(sizes, [6_000_000, 6_000_000, 4_800_000, 4_800_000, 3_600_000]);
  assertEquals([0, 60, 61, 100, 101].map((time) => times.searchFrom(time)), [5, 5, 7, 9, null]);
});

Deno.test("a description lists all committed offsets in sorted order", () => {
  const applier = partitionWith(2);
  applier.claim("b", 1, "m");
  applier.claim("a", 2, "n");
  applier.dequeue(3);
  const described = applier.machine.describe();
  assertEquals(described.groups.map((group) => group.group), ["a", "b"]);
  assertEquals(described.consumers, [{ consumer: 3, nextOffset: 1 }]);
});

Deno.test("commands survive encoding and decoding, and never look like a batch", () => {
  const commands: PartitionCommand[] = [
    { kind: "claim", group: "g", born: 0, generation: 2 ** 40, member: "m" },
    { kind: "commit", group: "g", generation: 1, member: "m", offset: 7 },
    { kind: "delete_group", group: "g", below: 2 ** 40 },
    { kind: "dequeue", consumer: 1, requestId: null, turn: null },
    { kind: "dequeue", consumer: 1, requestId: "r", turn: 3 },
    { kind: "delete_consumer", consumer: 1 },
    { kind: "trim", index: 9 },
    { kind: "delete_before", offset: 9 },
    { kind: "advance", offset: 9 },
  ];
  for (const command of commands) {
    const data = encodeCommand(command);
    assert(!isBatch(data) && (data[0] & 0xf0) === 0x90);
    assertEquals(decodeCommand(data), command);
  }
  assert(isBatch(batchOf(1)));
});

Deno.test("random bytes as a committed command are refused and change nothing", () => {
  const random = new Prng(77);
  const applier = partitionWith(2);
  const before = applier.machine.snapshot();
  for (let run = 0; run < 5_000; run += 1) {
    const data = Uint8Array.from({ length: random.below(80) }, () => random.below(256));
    if (data.length > 0 && random.chance(0.7)) data[0] = random.pick([0, 0x91, 0x92, 0x94, 0x95]);
    if (data.length > 1 && random.chance(0.5)) data[1] = random.between(3, 9);
    const [refused] = applier.data(data) as readonly Packable[];
    if (refused !== 0) continue;
    // A few of the random inputs are valid commands, which are allowed to change the state.
    const command = decodeCommand(data);
    assertEquals(decodeCommand(encodeCommand(command)), command);
    applier.machine.restore(before);
  }
  assertEquals(applier.machine.snapshot(), before);
});

Deno.test("a snapshot of another version is refused", () => {
  throwsWith("unsupported_version", () => new PartitionMachine().restore(pack([2])));
});

Deno.test("a group begins without an offset where a deleted group of its name left one", () => {
  const applier = new Applier();
  applier.claim("g", 3, "m", 2);
  applier.data(batchOf(5));
  applier.commit("g", 3, "m", 4);
  const { machine } = applier;
  const offsetOf = (born: number) => committedBy(machine, "g", born)?.offset ?? null;
  const claims = () => [...machine.unmigratedOffsetTables?.groups.generations() ?? []];
  const forget = (below: number) => applier.command({ kind: "delete_group", group: "g", below });
  assertEquals([offsetOf(3), offsetOf(4)], [4, null]);
  forget(3);
  assertEquals(offsetOf(2), 4, "it was claimed in generation 3");
  assertEquals(applier.claim("g", 5, "n", 5), { offset: null });
  forget(5);
  assertEquals(claims(), [["g", 5]]);
  forget(6);
  assertEquals(claims(), []);
  const late = applier.claim("g", 3, "m", 2);
  assertEquals(late, { offset: null }, "a late claim of the deleted group brings nothing back");
  forget(6);
  assertEquals(claims(), []);
});

Deno.test("a claim in the format of an earlier release is decoded", () => {
  const claim = decodeCommand(pack([1, "g", 7, "m"]));
  assertEquals(claim, { kind: "claim", group: "g", born: 0, generation: 7, member: "m" });
});

Deno.test("groups and consumers beyond the limit are refused, and existing ones keep working", () => {
  const applier = new Applier();
  const claim = (group: string) => applier.claim(group, 1, "m");
  for (let at = 0; at < limits.partitionGroups; at += 1) claim(`g${at}`);
  assertEquals(claim("one-more"), "too_many_groups");
  assertEquals(claim("g5"), { offset: null });
  applier.command({ kind: "delete_group", group: "g6", below: 2 });
  assertEquals(claim("one-more"), { offset: null });
  for (let at = 0; at < limits.partitionConsumers; at += 1) applier.dequeue(at);
  assertEquals(applier.dequeue(limits.partitionConsumers), "overloaded");
  assertEquals(applier.dequeue(5), { offset: null, skipped: 0 });
});
