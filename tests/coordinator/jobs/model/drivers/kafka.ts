/** This module drives a work group through Kafka's protocol, as a producer and a share group. */

import { textOf, utf8 } from "../../../../../lib/base/encoding/bytes.ts";
import { sleep } from "../../../../../lib/base/time/clock.ts";
import { KeyedMutex } from "../../../../../lib/base/async/keyed_mutex.ts";
import { batchesIn, recordsOf } from "../../../../../lib/protocol/batch/batch_reader.ts";
import { BatchBuilder } from "../../../../../lib/protocol/batch/batch_writer.ts";
import { kafkaError } from "../../../../../lib/gateways/kafka/wire/error_codes.ts";
import { RawKafkaClient } from "../../../../gateways/kafka/client.ts";
import type { Counts, JobRequest, Outcome } from "../model/history.ts";
import { MAX_JOB_BYTES } from "../model/safety.ts";
import {
  addressOf,
  bodyOf,
  type Driver,
  type DriverContext,
  type Handler,
  headersOf,
  type Sent,
  stored,
  type WorkerOptions,
} from "./driver.ts";
import { inTime, type LeasedJob, poll, POLL_MS, RETRY_MS } from "./polling.ts";

/** Kafka's acknowledge types. Its "release" counts as an attempt. */
const TYPES = { done: 1, retry: 2, release: 2, reject: 3, renew: 4 } as const;
const CLOSE_EPOCH = -1;

export class KafkaDriver implements Driver {
  readonly mayPrefetch = false;
  readonly operator = null;

  constructor(private readonly context: DriverContext) {}

  adaptJob(job: JobRequest): JobRequest {
    // Nothing validates the header of a delay, and the broker limits only whole records.
    const delayMs = Math.min(job.delayMs, 2 ** 40);
    return { ...job, id: null, delayMs, bytes: Math.min(job.bytes, MAX_JOB_BYTES) };
  }

  adaptOutcome({ kind }: Outcome): Outcome {
    return kind === "done" || kind === "reject" ? { kind } : { kind: "retry", delayMs: 0 };
  }

  private connect(): Promise<RawKafkaClient> {
    const { program: { random, sockets }, addresses } = this.context;
    return RawKafkaClient.connect(random.pick(addresses), sockets);
  }

  send(job: JobRequest): Promise<Sent> {
    return inTime(this.context.program.clock, this.produce(job));
  }

  private async produce(job: JobRequest): Promise<Sent> {
    const { clock, random, sockets } = this.context.program;
    using first = await this.connect();
    const { brokers, topics: [{ partitions }] } = await metadataOf(first, this.context.names.topic);
    const { partitionIndex: index, leaderId } = random.pick(partitions);
    const { host, port } = brokers.find(({ nodeId }) => nodeId === leaderId)!;
    using leader = await RawKafkaClient.connect(`${host}:${port}`, sockets);
    const batch = new BatchBuilder();
    const headers = headersOf(job, clock.wallMs()).map(({ key, value }) => (
      { key, value: utf8(value) }
    ));
    batch.add(job.key === null ? null : utf8(job.key), utf8(bodyOf(job)), clock.wallMs(), headers);
    const topicData = [{
      name: this.context.names.topic,
      partitionData: [{ index, records: [batch.finish()] }],
    }];
    const { responses } = await leader.ask("Produce", 7, { acks: -1, timeoutMs: 1_000, topicData });
    const [{ errorCode, baseOffset }] = responses[0].partitionResponses;
    if (errorCode !== kafkaError.none) throw new Error(`Produce failed with code ${errorCode}`);
    return stored(this.context.names, index, baseOffset);
  }

  async work(options: WorkerOptions, handle: Handler): Promise<void> {
    const { program } = this.context;
    let session = null as ShareSession | null;
    await poll(program.clock, options, handle, async (max) => {
      try {
        session ??= new ShareSession(this.context, await inTime(program.clock, this.connect()));
        return await inTime(program.clock, session.fetch(max), POLL_MS);
      } catch {
        session?.client[Symbol.dispose]();
        session = null;
        await sleep(program.clock, RETRY_MS);
        return [];
      }
    });
    await session?.close().catch(() => {});
  }

  async counts(): Promise<Record<string, Counts>> {
    using client = await this.connect();
    const request = { groups: [{ groupId: this.context.names.group, topics: null }] };
    const { groups: [{ topics }] } = await client.ask("DescribeShareGroupOffsets", 1, request);
    const lags = topics.flatMap(({ partitions }) => partitions.map(({ lag }) => lag));
    return { "the share group's lag": { open: lags.reduce((sum, lag) => sum + lag, 0) } };
  }
}

function metadataOf(client: RawKafkaClient, name: string) {
  return client.ask("Metadata", 12, { topics: [{ name }], allowAutoTopicCreation: false });
}

class ShareSession {
  private epoch = 0;
  private topicId = "";
  /** A session numbers its requests, so they are sent one at a time. */
  private readonly lock = new KeyedMutex<string>(Infinity);

  constructor(private readonly context: DriverContext, readonly client: RawKafkaClient) {}

  private identity(shareSessionEpoch = this.epoch++) {
    return {
      groupId: this.context.names.group,
      memberId: this.context.program.name,
      shareSessionEpoch,
    };
  }

  async fetch(maxRecords: number): Promise<LeasedJob[]> {
    const { topics: [{ topicId, partitions }] } = await metadataOf(
      this.client,
      this.context.names.topic,
    );
    this.topicId = topicId;
    const wanted = partitions.map(({ partitionIndex }) => (
      { partitionIndex, acknowledgementBatches: [] }
    ));
    const response = await this.client.ask("ShareFetch", 2, {
      ...this.identity(),
      ...{ maxWaitMs: POLL_MS, minBytes: 1, maxBytes: 2 ** 20, maxRecords, batchSize: maxRecords },
      topics: [{ topicId, partitions: wanted }],
      forgottenTopicsData: [],
    });
    if (response.errorCode !== kafkaError.none) throw new Error(`code ${response.errorCode}`);
    const fetched = response.responses.flatMap(({ partitions }) => partitions);
    if (fetched.length === 0) await sleep(this.context.program.clock, RETRY_MS);
    return fetched.flatMap(({ partitionIndex: partition, records, acquiredRecords }) =>
      [...batchesIn(records)].flatMap((batch) => [...recordsOf(batch)]).map((
        { offset, value },
      ) => ({
        body: textOf(value!),
        address: addressOf(this.context.names, partition, offset),
        attempt: acquiredRecords.find(({ lastOffset }) => offset <= lastOffset)!.deliveryCount,
        leaseMs: response.acquisitionLockTimeoutMs,
        renew: () => this.acknowledge(partition, offset, TYPES.renew),
        report: async ({ kind }: Outcome) => {
          await this.acknowledge(partition, offset, TYPES[kind]);
          return "accepted" as const;
        },
      }))
    );
  }

  /** Returns the duration of locks, or null if the message is no longer acquired. */
  private acknowledge(partitionIndex: number, offset: number, type: number) {
    const batch = { firstOffset: offset, lastOffset: offset, acknowledgeTypes: [type] };
    const partitions = [{ partitionIndex, acknowledgementBatches: [batch] }];
    return this.lock.run("", async () => {
      const response = await this.inTime(this.client.ask("ShareAcknowledge", 2, {
        ...this.identity(),
        isRenewAck: type === TYPES.renew,
        topics: [{ topicId: this.topicId, partitions }],
      }));
      const code = response.errorCode || response.responses[0].partitions[0].errorCode;
      if (code === kafkaError.invalidRecordState) return null;
      if (code !== kafkaError.none) throw new Error(`ShareAcknowledge failed with code ${code}`);
      return response.acquisitionLockTimeoutMs;
    });
  }

  async close(): Promise<void> {
    using client = this.client;
    const request = { ...this.identity(CLOSE_EPOCH), topics: [] };
    await this.inTime(client.ask("ShareAcknowledge", 2, request));
  }

  /** Closes the connection after a timeout, because the late response would confuse the next. */
  private inTime<T>(response: Promise<T>): Promise<T> {
    return inTime(this.context.program.clock, response).catch((thrown) => {
      this.client[Symbol.dispose]();
      throw thrown;
    });
  }
}
