/**
 * These tests check how a partition's state machine tracks open, committed and aborted
 * transactions.
 */

import { assert, assertEquals } from "@std/assert";
import { limits } from "../../../lib/base/limits.ts";
import { pack, type Packable, unpack } from "../../../lib/base/encoding/msgpack.ts";
import { Prng } from "../../../lib/base/prng.ts";
import { readBatchHeader } from "../../../lib/protocol/batch/batch_header.ts";
import { PartitionMachine } from "../../../lib/partition/machine.ts";
import {
  boundsResponse,
  type EndedTransaction,
  produceResponse,
} from "../../../lib/partition/commands.ts";
import { resultOrCode } from "../../support/refusals.ts";
import { Applier, batchOf } from "../../partition/support.ts";

const P = 2 ** 51;
/** The header fields of the first batch of a transaction. */
const FIRST = { producerId: P, producerEpoch: 0, baseSequence: 0, isTransactional: true };

/** A partition with transactions, which records each batch by its offset. */
class Ledger {
  readonly applier = new Applier();
  readonly machine = this.applier.machine;
  private readonly sequences = new Map<string, number>();
  private decision = 0;

  constructor() {
    this.applier.level = 2;
  }

  /**
   * Writes a transactional batch of `count` messages. Returns its offset, or the error code if it
   * is refused.
   */
  write(producerId: number, producerEpoch = 0, count = 1): number | string {
    const name = `${producerId}/${producerEpoch}`;
    const baseSequence = this.sequences.get(name) ?? 0;
    const batch = batchOf(count, { ...FIRST, producerId, producerEpoch, baseSequence });
    const response = resultOrCode(() =>
      produceResponse.decode(this.applier.data(batch)).baseOffset
    );
    if (typeof response === "number") this.sequences.set(name, baseSequence + count);
    return response;
  }

  close(producerId: number, commit: boolean, producerEpoch = 0): EndedTransaction {
    const decision = { term: 1, index: this.decision += 1 };
    const ended = { producerId, producerEpoch, decision, commit };
    this.repeat(ended);
    return ended;
  }

  repeat(...ended: readonly EndedTransaction[]): void {
    boundsResponse.decode(this.applier.command({ kind: "close", ended, beganAt: null }));
  }

  isAborted(producerId: number, baseOffset: number): boolean {
    const header = readBatchHeader(batchOf(1, { ...FIRST, producerId }));
    return this.machine.transactions.isAborted({ ...header, baseOffset });
  }
}

Deno.test("committed messages end where the oldest open transaction begins", () => {
  const ledger = new Ledger();
  const { machine, applier } = ledger;
  applier.data(batchOf(3));
  assertEquals([ledger.write(P), ledger.write(P + 1), ledger.write(P)], [3, 4, 5]);
  assertEquals([machine.stableOffset, machine.endOffset], [3, 6]);
  ledger.close(P, true);
  assertEquals(machine.stableOffset, 4);
  ledger.close(P + 1, false);
  assertEquals(machine.stableOffset, 6);
  assertEquals([ledger.isAborted(P, 3), ledger.isAborted(P + 1, 4)], [false, true]);
  // The next transaction of the same producer is independent.
  assertEquals([ledger.write(P + 1), ledger.isAborted(P + 1, 6)], [6, false]);
});

Deno.test("a duplicate or delayed decision ends no other transaction", () => {
  const ledger = new Ledger();
  ledger.write(P);
  const first = ledger.close(P, false);
  ledger.write(P);
  ledger.repeat(first, { ...first, decision: { term: 0, index: 99 } });
  assertEquals(ledger.machine.stableOffset, 1);
  ledger.close(P, true);
  assertEquals([ledger.machine.stableOffset, ledger.isAborted(P, 1)], [2, false]);
});

Deno.test("a decision is recorded even if the producer had written nothing", () => {
  const ledger = new Ledger();
  const first = ledger.close(P, true);
  ledger.write(P);
  ledger.repeat(first);
  assertEquals(ledger.machine.stableOffset, 0);
});

Deno.test("a marker with a higher epoch makes the partition refuse the former owner's batches", () => {
  const ledger = new Ledger();
  assertEquals(ledger.write(P, 4), 0);
  ledger.close(P, false, 5);
  assertEquals([ledger.write(P, 4), ledger.write(P, 5)], ["producer_fenced", 1]);
  assertEquals([ledger.isAborted(P, 0), ledger.isAborted(P, 1)], [true, false]);
});

Deno.test("a producer with an open transaction is never forgotten", () => {
  const ledger = new Ledger();
  const { applier } = ledger;
  applier.timeMs = 1_000;
  applier.data(batchOf(1, FIRST));
  applier.timeMs += 2 * limits.producerMemoryMs;
  applier.data(batchOf(1, { producerId: 7, producerEpoch: 0, baseSequence: 0 }));
  const repeat = produceResponse.decode(applier.data(batchOf(1, FIRST)));
  assertEquals([repeat.duplicate, repeat.baseOffset], [true, 0]);
  ledger.close(P, true);
  applier.data(batchOf(1, { producerId: 7, producerEpoch: 0, baseSequence: 1 }));
  assertEquals(ledger.machine.activeProducers().map(({ id }) => id), [7]);
});

Deno.test("a producer that only aborts needs one range, and none when its messages are gone", () => {
  const ledger = new Ledger();
  const { machine, applier } = ledger;
  const size = () => pack((unpack(machine.snapshot()) as Packable[])[8]).length;
  const abort = (times: number) => {
    for (let round = 0; round < times; round += 1) {
      ledger.write(P);
      ledger.close(P, false);
    }
  };
  abort(3);
  const before = size();
  abort(100);
  assert(size() < before + 10, `${size()} bytes after ${before}`);
  assertEquals([0, 50, 102].map((offset) => ledger.isAborted(P, offset)), [true, true, true]);
  applier.command({ kind: "delete_before", offset: machine.endOffset });
  assertEquals(machine.transactions.hasAborted, false);
});

Deno.test("retention may delete messages of an open transaction, and readers start after them", () => {
  const ledger = new Ledger();
  ledger.write(P, 0, 4);
  ledger.write(P, 0, 4);
  ledger.applier.command({ kind: "delete_before", offset: 6 });
  assertEquals([ledger.machine.startOffset, ledger.machine.stableOffset], [6, 6]);
  ledger.close(P, true);
  assertEquals(ledger.machine.stableOffset, 8);
});

Deno.test("a log that continues after an unclean recovery keeps open transactions until they are closed", () => {
  const ledger = new Ledger();
  ledger.write(P);
  ledger.applier.command({ kind: "advance", offset: 10 });
  assertEquals(ledger.machine.stableOffset, 0);
  ledger.close(P, false);
  assertEquals(ledger.machine.stableOffset, 10);
});

Deno.test("below feature level 2, transactions are refused as in the first releases", () => {
  const applier = new Applier(new PartitionMachine());
  const before = applier.machine.snapshot();
  assertEquals(applier.data(batchOf(1, FIRST)), [
    1,
    "invalid_batch",
    "Cannot read record batch: attributes 0x10 are not supported",
  ]);
  const close = { kind: "close", ended: [], beganAt: null } as const;
  assertEquals((applier.command(close) as Packable[])[1], "malformed");
  assertEquals(applier.machine.snapshot(), before);
});

Deno.test("snapshots without transactions keep their earlier format", () => {
  const ledger = new Ledger();
  ledger.applier.data(batchOf(1));
  assertEquals((unpack(ledger.machine.snapshot()) as Packable[]).length, 8);
  ledger.write(P);
  const fields = unpack(ledger.machine.snapshot()) as Packable[];
  assertEquals(fields.length, 9);
  const earlier = new PartitionMachine();
  earlier.restore(pack(fields.slice(0, 8)));
  assertEquals(earlier.stableOffset, 2);
});

/** This test compares the machine with a simple model that lists every batch and its outcome. */
Deno.test("whatever happens, each message is committed, aborted or open as its transaction is", () => {
  for (let seed = 0; seed < 30; seed += 1) {
    const random = new Prng(seed);
    const ledger = new Ledger();
    const batches: { offset: number; producer: number; state: "open" | "commit" | "abort" }[] = [];
    for (let step = 0; step < 120; step += 1) {
      const producer = P + random.below(3);
      if (random.chance(0.6)) {
        const offset = ledger.write(producer) as number;
        batches.push({ offset, producer, state: "open" });
      } else {
        const commit = random.chance(0.4);
        ledger.close(producer, commit);
        for (const batch of batches) {
          const isMeant = batch.producer === producer && batch.state === "open";
          if (isMeant) batch.state = commit ? "commit" : "abort";
        }
      }
      if (random.chance(0.1)) {
        const restored = ledger.applier.restored().machine;
        assertEquals(restored.snapshot(), ledger.machine.snapshot());
        assertEquals(restored.checksum(), ledger.machine.checksum());
      }
      const firstOpen = batches.find(({ state }) => state === "open")?.offset;
      assertEquals(ledger.machine.stableOffset, firstOpen ?? ledger.machine.endOffset);
    }
    for (const { offset, producer, state } of batches) {
      assertEquals(ledger.isAborted(producer, offset), state === "abort", `${seed}: ${offset}`);
    }
  }
});
