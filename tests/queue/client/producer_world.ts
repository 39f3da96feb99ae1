/** One partition for the tests of producers, on virtual time. */

import { assertEquals } from "@std/assert";
import { sleep } from "../../../lib/base/clock.ts";
import { textOf, utf8 } from "../../../lib/base/bytes.ts";
import { TrilogError } from "../../../lib/base/errors.ts";
import { Prng } from "../../../lib/base/prng.ts";
import { recordsOf, validateBatch } from "../../../lib/queue/batch/batch_reader.ts";
import { produceAnswer } from "../../../lib/queue/partition/commands.ts";
import type { PartitionAccess } from "../../../lib/queue/client/access.ts";
import { Producer } from "../../../lib/queue/client/producer.ts";
import type { ProducerOptions } from "../../../lib/queue/client/producer_options.ts";
import type { ProduceAnswer, produceMethod, RequestOf } from "../../../lib/queue/protocol/mod.ts";
import { VirtualClock } from "../../virtual_time.ts";
import { Applier } from "../partition/support.ts";
import { topicOf } from "./topic_metadata.ts";

/** One partition behind a network that loses requests and answers, on virtual time. */
export class FakePartition implements PartitionAccess {
  readonly clock = new VirtualClock(10_000_000);
  readonly random = new Prng(5);
  readonly faults: Prng;
  applier = new Applier();
  readonly log: string[] = [];
  groupId = "p/1/0";
  readonly batchSizes: number[] = [];
  inFlight = 0;
  mostInFlight = 0;
  loss = 0;
  /** Added to the log's stamps. */
  aheadMs = 0;
  /** Refuses every request with this. */
  refusal: TrilogError | null = null;

  constructor(seed = 1) {
    this.faults = new Prng(seed);
  }

  topic(name: string) {
    const place = { groupId: this.groupId, epoch: 0 };
    return Promise.resolve(topicOf(name, 1, 1, place));
  }

  partitionCount() {
    return 1;
  }

  route() {
    return Promise.resolve({ groupId: this.groupId, epoch: 0, address: "b1:1" });
  }

  async askLeader<_Request, Answer>(
    _route: unknown,
    _method: unknown,
    request: unknown,
    deadlineMs: number,
  ): Promise<Answer> {
    this.inFlight += 1;
    this.mostInFlight = Math.max(this.mostInFlight, this.inFlight);
    try {
      await sleep(this.clock, 1 + this.faults.below(3));
      if (this.refusal !== null) throw this.refusal;
      if (this.faults.chance(this.loss)) return await this.lost(deadlineMs);
      const answer = this.append((request as RequestOf<typeof produceMethod>).batch);
      await sleep(this.clock, 1 + this.faults.below(3));
      if (this.faults.chance(this.loss)) return await this.lost(deadlineMs);
      return answer as Answer;
    } finally {
      this.inFlight -= 1;
    }
  }

  noteFailure(_route: unknown, error: TrilogError): number | null {
    return error.retryable ? 10 : null;
  }

  /** The topic is deleted and made again, under another number. */
  replace(): void {
    this.applier = new Applier();
    this.groupId = "p/2/0";
    this.log.length = 0;
  }

  settle<T>(promise: Promise<T>): Promise<T> {
    return this.clock.settle(promise);
  }

  private async lost(deadlineMs: number): Promise<never> {
    await sleep(this.clock, deadlineMs);
    throw new TrilogError("deadline_exceeded", "Cannot call b1: no answer");
  }

  private append(batch: Uint8Array): ProduceAnswer {
    validateBatch(batch);
    this.batchSizes.push(batch.length);
    this.applier.timeMs = 1_000 + Math.floor(this.clock.nowMs) + this.aheadMs;
    const result = produceAnswer.decode(this.applier.data(batch));
    if (!result.duplicate) {
      for (const record of recordsOf(batch)) this.log.push(textOf(record.value!));
    }
    return { baseOffset: result.baseOffset, timeMs: 1_000, duplicate: result.duplicate };
  }
}

/** A partition, and a producer that has not looked its topic up yet. */
export function unprepared(options: ProducerOptions = {}, partition = new FakePartition()) {
  return { partition, producer: new Producer(partition, options) };
}

/** The same when it has. */
export async function prepared(options: ProducerOptions = {}, partition = new FakePartition()) {
  const both = unprepared(options, partition);
  await both.producer.prepare("t");
  return both;
}

export interface Result {
  readonly error: TrilogError | null;
  readonly offset: number | null;
}

export async function produceAll(
  partition: FakePartition,
  texts: readonly string[],
  options: ProducerOptions = {},
): Promise<Result[]> {
  const { producer } = await prepared(options, partition);
  const results: Result[] = [];
  let heard = 0;
  for (const [at, text] of texts.entries()) {
    producer.enqueue("t", { value: utf8(text) }, (error, delivered) => {
      assertEquals(heard, at, "callers hear in order");
      heard += 1;
      results[at] = { error, offset: delivered?.offset ?? null };
    });
    if (at % 7 === 0) await partition.clock.run(1);
  }
  await partition.settle(producer.stop());
  return results;
}

export function numbered(count: number): string[] {
  return Array.from({ length: count }, (_, at) => `message ${at}`);
}
