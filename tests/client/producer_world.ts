/** This module provides one fake partition for the producer tests, on virtual time. */

import { assertEquals } from "@std/assert";
import { sleep } from "../../lib/base/time/clock.ts";
import { textOf, utf8 } from "../../lib/base/encoding/bytes.ts";
import { TrilogError } from "../../lib/base/errors.ts";
import { Prng } from "../../lib/base/prng.ts";
import { recordsOf, validateBatch } from "../../lib/protocol/batch/batch_reader.ts";
import { produceResponse } from "../../lib/partition/commands.ts";
import type { PartitionAccess } from "../../lib/client/connection/access.ts";
import { Producer } from "../../lib/client/producer/producer.ts";
import type { ProducerOptions } from "../../lib/client/producer/producer_options.ts";
import type { produceMethod, ProduceResponse, RequestOf } from "../../lib/protocol/mod.ts";
import { VirtualClock } from "../support/virtual_time.ts";
import { Applier } from "../partition/support.ts";
import { topicOf } from "./topic_metadata.ts";

/** One partition behind a network that loses requests and responses. */
export class FakePartition implements PartitionAccess {
  readonly clock = new VirtualClock(10_000_000);
  readonly random = new Prng(5);
  readonly faults: Prng;
  applier = new Applier();
  readonly log: string[] = [];
  raftGroupId = "p/1/0";
  readonly batchSizes: number[] = [];
  inFlight = 0;
  mostInFlight = 0;
  loss = 0;
  /** An offset that is added to the log append times. */
  aheadMs = 0;
  /** If it is set, every request is refused with this error. */
  refusal: TrilogError | null = null;

  constructor(seed = 1) {
    this.faults = new Prng(seed);
  }

  topic(name: string) {
    const partitionRef = { raftGroupId: this.raftGroupId, epoch: 0 };
    return Promise.resolve(topicOf(name, 1, 1, partitionRef));
  }

  partitionCount() {
    return 1;
  }

  route() {
    return Promise.resolve({ raftGroupId: this.raftGroupId, epoch: 0, address: "b1:1" });
  }

  async askLeader<_Request, Reply>(
    _route: unknown,
    _method: unknown,
    request: unknown,
    deadlineMs: number,
  ): Promise<Reply> {
    this.inFlight += 1;
    this.mostInFlight = Math.max(this.mostInFlight, this.inFlight);
    try {
      await sleep(this.clock, 1 + this.faults.below(3));
      if (this.refusal !== null) throw this.refusal;
      if (this.faults.chance(this.loss)) return await this.lost(deadlineMs);
      const response = this.append((request as RequestOf<typeof produceMethod>).batch);
      await sleep(this.clock, 1 + this.faults.below(3));
      if (this.faults.chance(this.loss)) return await this.lost(deadlineMs);
      return response as Reply;
    } finally {
      this.inFlight -= 1;
    }
  }

  noteFailure(_route: unknown, error: TrilogError): number | null {
    return error.retryable ? 10 : null;
  }

  /** Deletes the topic and creates it again under another number. */
  replace(): void {
    this.applier = new Applier();
    this.raftGroupId = "p/2/0";
    this.log.length = 0;
  }

  settle<T>(promise: Promise<T>): Promise<T> {
    return this.clock.settle(promise);
  }

  private async lost(deadlineMs: number): Promise<never> {
    await sleep(this.clock, deadlineMs);
    throw new TrilogError("deadline_exceeded", "Cannot call b1: no answer");
  }

  private append(batch: Uint8Array): ProduceResponse {
    validateBatch(batch);
    this.batchSizes.push(batch.length);
    this.applier.timeMs = 1_000 + Math.floor(this.clock.nowMs) + this.aheadMs;
    const result = produceResponse.decode(this.applier.data(batch));
    if (!result.duplicate) {
      for (const record of recordsOf(batch)) this.log.push(textOf(record.value!));
    }
    return { baseOffset: result.baseOffset, timeMs: 1_000, duplicate: result.duplicate };
  }
}

/** Returns a partition and a producer that has not looked up its topic yet. */
export function unprepared(options: ProducerOptions = {}, partition = new FakePartition()) {
  return { partition, producer: new Producer(partition, options) };
}

/** Returns a partition and a producer that has looked up its topic. */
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
