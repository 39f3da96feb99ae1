/**
 * This module fetches the partitions of a topic as a Kafka consumer with `read_committed` does. It
 * keeps a fetch session (KIP-227) with each leader, like the Java client's `FetchSessionHandler`.
 */

import { int32At, int64At } from "../../../../../../base/encoding/bytes.ts";
import { formatAddress } from "../../../../../../consensus/net/addresses/address.ts";
import { BATCH_PREFIX_BYTES, field } from "../../../../../../protocol/batch/batch_header.ts";
import { type BatchRecord, recordsOf } from "../../../../../../protocol/batch/batch_reader.ts";
import { isEmptyBatch, isMarker } from "../../../../../../gateways/kafka/fetch/abort_markers.ts";
import { kafkaError } from "../../../../../../gateways/kafka/wire/error_codes.ts";
import type { Session } from "../../../session.ts";
import type { MixWorld } from "../../../world.ts";
import { KafkaSession, responseOrNull } from "./session.ts";

const READ_COMMITTED = 1;
const EARLIEST = -2;
const MAX_WAIT_MS = 500;
const REQUEST_TIMEOUT_MS = 3_000;
const METADATA_MAX_AGE_MS = 3_000;

interface FetchSession {
  readonly id: number;
  readonly epoch: number;
  /** The offset that the broker knows for each partition. */
  readonly offsets: ReadonlyMap<number, number>;
}

const NO_SESSION: FetchSession = { id: 0, epoch: 0, offsets: new Map() };

export class KafkaFetcher {
  /** The next offset of each partition that is being read. */
  readonly positions = new Map<number, number>();
  /** The address of each partition's leader, if it has one. */
  private leaders: readonly (string | undefined)[] = [];
  private metadataAtMs = -Infinity;
  private readonly sessions = new Map<string, FetchSession>();
  private readonly leaderEpochs = new Map<number, number>();
  private readonly kafka: KafkaSession;
  private readonly maxBytes: number;
  private readonly sinceMs: number;

  constructor(
    private readonly world: MixWorld,
    private readonly session: Session,
    private readonly topic: string,
    private readonly onRecord: (partition: number, record: BatchRecord) => void,
  ) {
    this.kafka = new KafkaSession(session, REQUEST_TIMEOUT_MS);
    this.maxBytes = session.random.pick([2_000, 1024 * 1024]);
    this.sinceMs = world.nowMs;
  }

  /** The number of partitions in the latest metadata. */
  get partitionCount(): number {
    return this.leaders.length;
  }

  seek(partition: number, offset: number): void {
    this.positions.set(partition, offset);
    this.leaderEpochs.delete(partition);
  }

  /** Fetches once from every leader. */
  async poll(): Promise<void> {
    if (this.world.nowMs - this.metadataAtMs > METADATA_MAX_AGE_MS) await this.refresh();
    const byLeader = Map.groupBy(this.positions.keys(), (partition) => this.leaders[partition]);
    if (byLeader.size === 0) return await this.session.sleep(MAX_WAIT_MS);
    const fetches = [...byLeader].map(([address, partitions]) =>
      address === undefined ? Promise.resolve(false) : this.fetch(address, partitions)
    );
    if (!(await Promise.all(fetches)).includes(false)) return;
    this.metadataAtMs = -Infinity;
    await this.kafka.pause(100);
  }

  async refresh(): Promise<void> {
    const request = { topics: [{ name: this.topic }], allowAutoTopicCreation: false };
    const address = this.session.random.pick(this.session.addresses);
    const found = await responseOrNull(this.kafka.cluster.callAt(address, "Metadata", 4, request));
    if (found?.topics[0].errorCode !== kafkaError.none) return;
    this.metadataAtMs = this.world.nowMs;
    this.leaders = found.topics[0].partitions.map(({ leaderId }) => {
      const leader = found.brokers.find(({ nodeId }) => nodeId === leaderId);
      return leader && formatAddress({ hostname: leader.host, port: leader.port });
    });
  }

  /** Resolves with whether all partitions were fetched without an error. */
  private async fetch(address: string, wanted: readonly number[]): Promise<boolean> {
    const { topic, maxBytes } = this;
    const known = this.sessions.get(address) ?? NO_SESSION;
    const offsets = new Map(wanted.map((partition) => [partition, this.positions.get(partition)!]));
    const partitions = [...offsets].filter(([at, offset]) => known.offsets.get(at) !== offset)
      .map(([partition, fetchOffset]) => ({ partition, fetchOffset, partitionMaxBytes: maxBytes }));
    const forgotten = [...known.offsets.keys()].filter((partition) => !offsets.has(partition));
    this.sessions.delete(address);
    const response = await responseOrNull(this.kafka.cluster.callAt(address, "Fetch", 11, {
      maxWaitMs: MAX_WAIT_MS,
      minBytes: 1,
      maxBytes,
      isolationLevel: READ_COMMITTED,
      sessionId: known.id,
      sessionEpoch: known.epoch,
      topics: partitions.length === 0 ? [] : [{ topic, partitions }],
      forgottenTopicsData: forgotten.length === 0 ? [] : [{ topic, partitions: forgotten }],
    }));
    if (response?.errorCode !== kafkaError.none) return false;
    const id = response.sessionId;
    if (id !== 0) this.sessions.set(address, { id, epoch: known.epoch + 1, offsets });
    const results = response.responses.flatMap(({ partitions }) => partitions);
    for (const { partitionIndex: partition, errorCode, records } of results) {
      this.world.judge.require(
        offsets.has(partition),
        "A fetch returns only the partitions of its session",
        () => `${this.session.name} got ${topic}/${partition}`,
      );
      if (errorCode === kafkaError.offsetOutOfRange) await this.seekToStart(address, partition);
      for (const batch of batchesOf(records ?? new Uint8Array())) this.handle(partition, batch);
    }
    return results.every(({ errorCode }) => errorCode === kafkaError.none);
  }

  private async seekToStart(address: string, partitionIndex: number): Promise<void> {
    const topics = [{ name: this.topic, partitions: [{ partitionIndex, timestamp: EARLIEST }] }];
    const listed = this.kafka.cluster.callAt(address, "ListOffsets", 4, { topics });
    const found = (await responseOrNull(listed))?.topics[0].partitions[0];
    if (found?.errorCode === kafkaError.none) this.seek(partitionIndex, found.offset!);
  }

  private handle(partition: number, batch: Uint8Array): void {
    const { world, world: { judge }, topic } = this;
    const baseOffset = int64At(batch, field.baseOffset);
    const leaderEpoch = int32At(batch, field.leaderEpoch);
    const place = `${topic}/${partition} at offset ${baseOffset}`;
    // kafkajs and kafka-go cannot pass an empty batch.
    judge.require(!isEmptyBatch(batch), "A Kafka consumer gets no empty batch", () => place);
    const before = this.leaderEpochs.get(partition) ?? -1;
    if (leaderEpoch < before) {
      const isReplaced = ({ excuse }: { excuse: string }) => excuse === "deleted_topic";
      judge.requireExcuse(
        world.history.lossSince(this.sinceMs, isReplaced)?.excuse ?? null,
        "Leader epochs never decrease for a Kafka consumer",
        () => `it fell from ${before} to ${leaderEpoch} in ${place}`,
      );
    }
    this.leaderEpochs.set(partition, leaderEpoch);
    const from = this.positions.get(partition)!;
    this.positions.set(partition, baseOffset + int32At(batch, field.lastOffsetDelta) + 1);
    if (isMarker(batch)) return;
    for (const record of recordsOf(batch)) {
      if (record.offset >= from) this.onRecord(partition, record);
    }
  }
}

/** Splits the records of a response. Unlike `batchesIn`, it accepts control batches. */
function* batchesOf(records: Uint8Array): Iterable<Uint8Array> {
  for (let at = 0; at < records.length;) {
    const end = at + BATCH_PREFIX_BYTES + int32At(records, at + field.length);
    yield records.subarray(at, end);
    at = end;
  }
}
