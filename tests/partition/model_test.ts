/**
 * This test compares the state machine of a partition with a naive model, using random commands.
 */

import { assert, assertEquals } from "@std/assert";
import { concatBytes } from "../../lib/base/encoding/bytes.ts";
import { Prng } from "../../lib/base/prng.ts";
import { FIRST_SINGLE_BATCH_PRODUCER_ID } from "../../lib/protocol/batch/batch_header.ts";
import { PartitionMachine } from "../../lib/partition/machine.ts";
import { boundsResponse, deletedResponse } from "../../lib/partition/commands.ts";
import { resultOrCode } from "../support/refusals.ts";
import { PartitionModel, type SentBatch } from "./model.ts";
import { Applier, batchOf, consumerIn, sentBy } from "./support.ts";

const STEPS = 250;
const SEEDS = 30;

/**
 * Applies the same random commands to the state machine and the model, and compares every response.
 */
class Comparison {
  readonly model = new PartitionModel();
  applier = new Applier();

  /** `seen` counts the responses of each kind. */
  constructor(readonly random: Prng, private readonly seen: Map<string, number>) {}

  step(): void {
    const actions: [number, () => void][] = [
      [40, () => this.produce()],
      [6, () => this.anonymous()],
      [10, () => this.claim()],
      [10, () => this.commit()],
      [20, () => this.dequeue()],
      [3, () => this.trim()],
      [1, () => this.advance()],
      [2, () => this.forget()],
      [6, () => this.garbage()],
      [2, () => this.applier.skipEntries(this.random.between(1, 3))],
    ];
    let draw = this.random.below(100);
    for (const [weight, action] of actions) {
      if (draw < weight) return action();
      draw -= weight;
    }
  }

  /**
   * Checks that a snapshot preserves the state, and may continue with the restored state machine.
   */
  checkSnapshot(): void {
    const snapshot = this.applier.machine.snapshot();
    const restored = new PartitionMachine();
    restored.apply(batchOf(3), { index: 1, term: 1, timeMs: 1 });
    restored.restore(snapshot);
    assertEquals(restored.snapshot(), snapshot);
    assertEquals(restored.checksum(), this.applier.machine.checksum());
    if (this.random.chance(0.2)) {
      const next = new Applier(restored);
      next.index = this.applier.index;
      this.applier = next;
    }
  }

  /** Checks that every entry and every offset has the same location as in the model. */
  checkIndex(): void {
    const { machine } = this.applier;
    const kept = new Map(this.model.kept().map((batch) => [batch.index, batch]));
    for (let index = 0; index <= this.applier.index + 1; index += 1) {
      assertEquals(machine.baseOffsetOf(index), kept.get(index)?.baseOffset ?? null);
      const next = [...kept.values()].find((batch) => batch.index >= index);
      assertEquals(machine.offsetFrom(index), next?.baseOffset ?? this.model.end);
    }
    const batches = [...kept.values()];
    const offsets = this.model.offsets();
    for (let offset = this.model.start - 1; offset <= this.model.end; offset += 1) {
      assertEquals(machine.messagesFrom(offset), offsets.filter((one) => one >= offset).length);
      const batch = batches.find((one) => one.baseOffset + one.count > offset);
      const expected = batch === undefined
        ? null
        : { index: batch.index, baseOffset: batch.baseOffset, count: batch.count };
      assertEquals(machine.locate(offset), expected);
    }
    assertEquals([machine.startOffset, machine.endOffset], [this.model.start, this.model.end]);
    for (const [consumer, { next }] of this.model.consumers) {
      assertEquals(consumerIn(machine, consumer).left, offsets.filter((one) => one >= next).length);
    }
  }

  private countResponse(what: string): void {
    this.seen.set(what, (this.seen.get(what) ?? 0) + 1);
  }

  private assertSame<T>(actual: T | string, expected: T | string, what: string): void {
    assertEquals(actual, expected);
    this.countResponse(typeof expected === "string" ? `${what} ${expected}` : what);
  }

  /**
   * Produces a producer's next batch, a duplicate of an earlier one, or a batch that is out of
   * order.
   */
  private produce(): void {
    const { random, model } = this;
    const oneBatch = random.chance(0.1);
    const producerId = oneBatch
      ? FIRST_SINGLE_BATCH_PRODUCER_ID + random.below(20)
      : random.below(3);
    const own = model.batches.filter((batch) => batch.producerId === producerId);
    let epoch = oneBatch ? 0 : Math.max(0, ...own.map((batch) => batch.epoch));
    if (!oneBatch && random.chance(0.08)) epoch = Math.max(0, epoch + random.pick([-1, 1]));
    const assertSame = own.filter((batch) => batch.epoch === epoch);
    let sequence = assertSame.reduce((sum, batch) => sum + batch.count, 0);
    let count = random.between(1, random.chance(0.5) ? 1 : 4);
    if (oneBatch) [sequence, count] = [0, 2];
    else if (assertSame.length > 0 && random.chance(0.3)) {
      const earlier = random.pick(assertSame.slice(-7));
      [sequence, count] = [earlier.sequence, earlier.count];
    } else if (random.chance(0.1)) sequence += random.between(1, 3);
    const batch = sentBy(producerId, sequence, count, epoch);
    this.append("produce", batch, { count, producerId, epoch, sequence });
  }

  private anonymous(): void {
    const count = this.random.between(1, 3);
    this.append("anonymous", batchOf(count), { count, producerId: -1, epoch: -1, sequence: -1 });
  }

  private append(what: string, batch: Uint8Array, sent: SentBatch): void {
    const response = this.applier.produce(batch);
    const { index } = this.applier;
    const expected = this.model.append({ ...sent, index, timeMs: index * 1_000 });
    this.assertSame(response, expected, what);
    if (typeof expected !== "string" && expected.duplicate) this.countResponse("duplicate");
  }

  private claim(): void {
    const [group, generation, member] = this.claimant();
    const born = this.random.chance(0.2) ? this.random.below(generation + 1) : 0;
    const response = this.applier.claim(group, generation, member, born);
    this.assertSame(response, this.model.claim(group, born, generation, member), "claim");
  }

  private commit(): void {
    let [group, generation, member] = this.claimant();
    const fence = this.model.groups.get(group);
    if (fence !== undefined && this.random.chance(0.7)) ({ generation, member } = fence);
    const offset = this.random.below(this.model.end + 3);
    const response = this.applier.commit(group, generation, member, offset);
    this.assertSame(response, this.model.commit(group, generation, member, offset), "commit");
  }

  private claimant(): [string, number, string] {
    const { random } = this;
    const group = random.pick(["g1", "g2"]);
    const generation = (this.model.groups.get(group)?.generation ?? 0) + random.between(-1, 2);
    return [group, Math.max(0, generation), random.pick(["m1", "m2"])];
  }

  private dequeue(): void {
    const consumer = this.random.below(4);
    const known = this.model.consumers.get(consumer);
    let requestId = this.random.chance(0.3) ? null : `r${this.random.below(1_000_000)}`;
    if (known !== undefined && this.random.chance(0.3)) {
      requestId = known.responses.at(-1)!.requestId;
    }
    const near = Math.max(0, (known?.responses.length ?? 0) - Number(this.random.chance(0.2)));
    const turn = this.random.chance(0.5) ? null : near;
    const expected = this.model.dequeue(consumer, requestId, turn);
    this.assertSame(this.applier.dequeue(consumer, requestId, turn), expected, "dequeue");
    if (expected === "stale_sequence") return this.countResponse(expected);
    if (expected.skipped > 0) this.countResponse("skipped");
    if (expected.offset === null) this.countResponse("empty");
  }

  private trim(): void {
    const from = this.model.kept()[0]?.index ?? 0;
    const index = this.random.between(Math.max(0, from - 2), this.applier.index + 1);
    const response = this.applier.command({ kind: "trim", index });
    this.assertSame(
      resultOrCode(() => boundsResponse.decode(response)),
      this.model.trim(index),
      "trim",
    );
  }

  private advance(): void {
    const offset = Math.max(0, this.model.end + this.random.between(-1, 4));
    const response = this.applier.command({ kind: "advance", offset });
    this.assertSame(
      resultOrCode(() => boundsResponse.decode(response)),
      this.model.advance(offset),
      "advance",
    );
  }

  private forget(): void {
    if (this.random.chance(0.5)) {
      const consumer = this.random.below(4);
      const response = this.applier.command({ kind: "delete_consumer", consumer });
      const existed = this.model.consumers.delete(consumer);
      assertEquals(deletedResponse.decode(response), { existed });
      return;
    }
    const below = this.random.below(20);
    const response = this.applier.command({ kind: "delete_group", group: "g2", below });
    const existed = this.model.deleteGroup("g2", below);
    assertEquals(deletedResponse.decode(response), { existed });
    if (existed) this.countResponse("deleted group");
  }

  /** Checks that damaged batches and commands are refused and change nothing. */
  private garbage(): void {
    const before = this.applier.machine.snapshot();
    const damaged = batchOf(2);
    const data = this.random.pick([
      damaged.subarray(0, this.random.below(damaged.length)),
      new Uint8Array(0),
      Uint8Array.of(0),
      concatBytes([damaged, Uint8Array.of(0)]),
      Uint8Array.of(0x93, 1, 2),
      Uint8Array.of(0x91, 0x7f),
      Uint8Array.of(0x91, 6),
      Uint8Array.of(0x92, 6, 0xff),
      Uint8Array.of(0x92, 6, 0xcd, 0xff, 0xff),
      Uint8Array.of(0xff, 0x00),
      Uint8Array.from({ length: 20 }, () => this.random.below(256)),
    ]);
    const code = this.applier.produce(data);
    assert(code === "malformed" || code === "invalid_batch" || code === "invalid_argument");
    assertEquals(this.applier.machine.snapshot(), before);
  }
}

Deno.test("every response and every snapshot agrees with the naive model", () => {
  const seen = new Map<string, number>();
  for (let seed = 1; seed <= SEEDS; seed += 1) {
    const comparison = new Comparison(new Prng(seed), seen);
    for (let step = 0; step < STEPS; step += 1) {
      comparison.step();
      comparison.checkSnapshot();
      if (step % 25 === 0) comparison.checkIndex();
    }
    comparison.checkIndex();
  }
  const kinds = [
    ["produce", "duplicate", "produce out_of_order_sequence", "produce producer_fenced"],
    ["anonymous", "trim", "advance", "advance invalid_argument"],
    ["claim", "claim fenced", "deleted group"],
    ["commit", "commit fenced", "commit offset_out_of_range"],
    ["dequeue", "stale_sequence", "skipped", "empty"],
  ];
  for (const what of kinds.flat()) {
    assert((seen.get(what) ?? 0) >= 10, `${what} happened ${seen.get(what) ?? 0} times`);
  }
});
