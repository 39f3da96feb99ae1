/**
 * These tests check the tables with which a partition detects duplicate batches of producers and of
 * single requests.
 */

import { assert, assertEquals, assertThrows } from "@std/assert";
import { FIRST_SEQUENCE_LEVEL } from "../../lib/base/stored_levels.ts";
import { limits } from "../../lib/base/limits.ts";
import { pack, type Packable, unpack } from "../../lib/base/encoding/msgpack.ts";
import {
  FIRST_KAFKA_PRODUCER_ID,
  FIRST_SINGLE_BATCH_PRODUCER_ID,
  readBatchHeader,
} from "../../lib/protocol/batch/batch_header.ts";
import { produceResponse } from "../../lib/partition/commands.ts";
import { MAX_PRODUCERS, ProducerTable } from "../../lib/partition/producers.ts";
import { MAX_REQUESTS, RequestTable } from "../../lib/partition/requests.ts";
import { resultOrCode } from "../support/refusals.ts";
import { Applier, sentBy } from "./support.ts";

const header = readBatchHeader(sentBy(0, 0));

/**
 * Calls a producer table or a request table directly, because building real batches would take too
 * long.
 */
class Sender {
  constructor(readonly table: ProducerTable | RequestTable) {}

  /** Returns the original offset for a duplicate, null for an accepted batch, or the error code. */
  send(producerId: number, baseSequence: number, timeMs: number): number | null | string {
    const batch = { ...header, producerId, baseSequence };
    return resultOrCode(() => {
      const repeated = this.table.check(batch, timeMs);
      if (repeated === null) this.table.accept(batch, baseSequence, timeMs);
      return repeated?.baseOffset ?? null;
    });
  }
}

const { producerMemoryMs, minProducerMemoryMs, requestMemoryMs, minRequestMemoryMs } = limits;

Deno.test("6,000 producers that take turns writing to a partition are never refused", () => {
  const applier = new Applier();
  applier.timeMs = 1;
  for (let sequence = 0; sequence < 3; sequence += 1) {
    for (let id = 0; id < 6_000; id += 1) {
      const { duplicate } = produceResponse.decode(applier.data(sentBy(id, sequence)));
      assert(!duplicate);
    }
    applier.timeMs += 60_000;
  }
  assertEquals(applier.machine.endOffset, 18_000);
});

Deno.test("a producer expires after it has been inactive for the expiry time", () => {
  const sender = new Sender(new ProducerTable());
  sender.send(1, 0, 0);
  sender.send(2, 0, producerMemoryMs);
  assertEquals(sender.send(1, 1, producerMemoryMs), null);
  sender.send(3, 0, 2 * producerMemoryMs + 1);
  assertEquals(sender.send(1, 2, 2 * producerMemoryMs + 1), "out_of_order_sequence");
  assertEquals(sender.table.size, 1);
});

Deno.test("a Kafka client whose producer has expired continues with its current sequence number", () => {
  const sender = new Sender(new ProducerTable());
  assertEquals(sender.send(FIRST_KAFKA_PRODUCER_ID, 7, 0), null);
  assertEquals(sender.send(FIRST_KAFKA_PRODUCER_ID, 7, 0), 7);
  assertEquals(sender.send(FIRST_KAFKA_PRODUCER_ID, 9, 0), "out_of_order_sequence");
  assertEquals(sender.send(FIRST_KAFKA_PRODUCER_ID - 1, 7, 0), "out_of_order_sequence");
});

Deno.test("from level 4, an unknown Kafka producer resumes only if its entry says so", () => {
  const batch = sentBy(FIRST_KAFKA_PRODUCER_ID, 7);
  const resume = (applier: Applier) =>
    resultOrCode(() => produceResponse.decode(applier.command({ kind: "append_resumed", batch })));
  const stored = { baseOffset: 0, timeMs: 2_000, duplicate: false };
  const [before, after] = [new Applier(), new Applier()];
  [before.level, after.level] = [FIRST_SEQUENCE_LEVEL - 1, FIRST_SEQUENCE_LEVEL];
  assertEquals([resume(before), before.produce(batch)], ["malformed", stored]);
  assertEquals([after.produce(batch), resume(after)], ["unavailable", stored]);
  assertEquals(resume(after), { ...stored, duplicate: true });
});

Deno.test("producers with a single batch do not evict producers with several", () => {
  const sender = new Sender(new ProducerTable());
  sender.send(1, 0, 0);
  sender.send(1, 1, 1);
  for (let id = 2; id <= MAX_PRODUCERS; id += 1) sender.send(id, 0, 1_000);
  const later = 1_000 + minProducerMemoryMs;
  for (let id = 0; id < MAX_PRODUCERS / 2; id += 1) {
    assertEquals(sender.send(1_000_000 + id, 0, later), null);
  }
  assertEquals(sender.table.size, MAX_PRODUCERS);
  assertEquals(sender.send(1, 2, later), null);
  assertEquals(sender.send(2, 1, later), "out_of_order_sequence");
});

Deno.test("if all producers are recent, a new one is refused and none is evicted", () => {
  const sender = new Sender(new ProducerTable());
  for (let id = 0; id < MAX_PRODUCERS; id += 1) sender.send(id, 0, 1_000);
  const last = 1_000 + minProducerMemoryMs - 1;
  assertEquals(sender.send(1_000_000, 0, last), "overloaded");
  assertEquals(sender.send(0, 0, last), 0, "a repeat of a first batch is recognised");
  assertEquals(sender.send(0, 1, last), null, "a producer that is known goes on");
  assertEquals(sender.send(1_000_000, 0, last + 1), null);
});

Deno.test("the stored producers and requests stay within their size limits", () => {
  const applier = new Applier();
  const { machine } = applier;
  const empty = machine.snapshot().length;
  applier.timeMs = 1_700_000_000_000;
  for (let id = 0; id < 100; id += 1) {
    for (let sequence = 0; sequence < 5; sequence += 1) {
      applier.data(sentBy(2 ** 51 + id, sequence));
    }
    applier.data(sentBy(FIRST_SINGLE_BATCH_PRODUCER_ID + 2 ** 51 + id, 0));
  }
  const bytes = machine.snapshot().length - empty;
  const producerBytes = limits.partitionProducersBytes / MAX_PRODUCERS;
  const requestBytes = limits.partitionRequestsBytes / MAX_REQUESTS;
  assert(bytes < 100 * (producerBytes + requestBytes), `${bytes} bytes`);
});

Deno.test("a retried request gets its original response for at least a minute, under any load", () => {
  const sender = new Sender(new RequestTable());
  const id = (number: number) => FIRST_SINGLE_BATCH_PRODUCER_ID + number;
  for (let at = 0; at < MAX_REQUESTS; at += 1) sender.send(id(at), 0, 1_000);
  const last = 1_000 + minRequestMemoryMs;
  assertEquals(sender.send(id(MAX_REQUESTS), 0, last), "overloaded");
  assertEquals(sender.send(id(0), 0, last), 0);
  assertEquals(sender.send(id(MAX_REQUESTS), 0, last + 1), null);
  assertEquals(sender.table.size, MAX_REQUESTS);
});

Deno.test("a request expires after the expiry time even if the table has capacity", () => {
  const sender = new Sender(new RequestTable());
  sender.send(FIRST_SINGLE_BATCH_PRODUCER_ID, 0, 0);
  sender.send(FIRST_SINGLE_BATCH_PRODUCER_ID + 1, 0, requestMemoryMs);
  assertEquals(sender.table.size, 2);
  sender.send(FIRST_SINGLE_BATCH_PRODUCER_ID + 2, 0, requestMemoryMs + 1);
  assertEquals(sender.table.size, 2);
});

Deno.test("restored tables expire entries and detect duplicates as the original tables do", () => {
  const producers = new Sender(new ProducerTable());
  producers.send(1, 0, 5);
  producers.send(1, 1, 6);
  producers.send(2, 0, 7);
  const restored = new Sender(ProducerTable.restore(producers.table.store()));
  assertEquals(restored.table.store(), producers.table.store());
  assertEquals([restored.send(1, 0, 8), restored.send(2, 1, 8)], [0, null]);
  const requests = new Sender(new RequestTable());
  for (let at = 0; at < 5; at += 1) requests.send(FIRST_SINGLE_BATCH_PRODUCER_ID + at * 7, 0, at);
  const restoredRequests = RequestTable.restore(requests.table.store());
  assertEquals(restoredRequests.store(), requests.table.store());
});

Deno.test("a snapshot of version 1 is restored with its producers and its requests", () => {
  const applier = new Applier();
  const request = FIRST_SINGLE_BATCH_PRODUCER_ID + 5;
  for (const batch of [sentBy(1, 0), sentBy(1, 1), sentBy(2, 0), sentBy(request, 0)]) {
    applier.data(batch);
  }
  const [, index, times, tables, , groups, consumers] = unpack(
    applier.machine.snapshot(),
  ) as Packable[];
  const requests = [[request, 0, [[0, 1, 3, 4_000]]]];
  const first = [1, index, times, (tables as Packable[][]).flat(), requests, groups, consumers];
  const restored = new Applier();
  restored.machine.restore(pack(first));
  restored.index = applier.index;
  const sent = [sentBy(1, 1), sentBy(2, 0), sentBy(request, 0), sentBy(1, 2)].map((batch) => {
    applier.data(batch);
    return produceResponse.decode(restored.data(batch));
  });
  assertEquals(sent.map(({ baseOffset }) => baseOffset), [1, 2, 3, 4]);
  assertEquals(restored.machine.snapshot(), applier.machine.snapshot());
});

Deno.test("batches in a log of the first release keep the offsets that they had there", () => {
  const request = FIRST_SINGLE_BATCH_PRODUCER_ID + 5;
  const replayed = new Applier();
  replayed.isOfFirstRelease = true;
  const offsetOf = (applier: Applier, batch: Uint8Array) =>
    produceResponse.decode(applier.data(batch)).baseOffset;
  replayed.timeMs = 0;
  assertEquals([offsetOf(replayed, sentBy(1, 0)), offsetOf(replayed, sentBy(request, 0))], [0, 1]);
  // The first release did not expire producers by age.
  replayed.timeMs = 2 * producerMemoryMs;
  assertEquals(offsetOf(replayed, sentBy(2, 0)), 2);
  assertEquals(offsetOf(replayed, sentBy(1, 1)), 3);
  assertEquals(offsetOf(replayed, sentBy(request, 0)), 1);
  const restored = replayed.restored();
  for (const applier of [replayed, restored]) {
    applier.timeMs = 4 * producerMemoryMs;
    assertEquals(offsetOf(applier, sentBy(2, 1)), 4);
    // It evicted the producer that had been inactive longest if there were more than 4,096.
    for (let id = 10; id < 10 + 4_095; id += 1) applier.data(sentBy(id, 0));
    assertEquals(offsetOf(applier, sentBy(2, 2)), 4_100);
    assertThrows(() => offsetOf(applier, sentBy(1, 2)));
    applier.isOfFirstRelease = false;
    assertEquals(offsetOf(applier, sentBy(2, 3)), 4_101);
  }
  assertEquals(restored.machine.snapshot(), replayed.machine.snapshot());
});
