/**
 * This module handles Produce. Batches are appended unchanged, with two exceptions. The message
 * sets of old clients are converted to batches, and `LogAppendTime` replaces timestamps
 * (`topic_rules.ts`).
 */

import { EMPTY_BYTES, viewOf } from "../../../base/encoding/bytes.ts";
import { toTrilogError, TrilogError } from "../../../base/errors.ts";
import {
  BATCH_PREFIX_BYTES,
  type BatchHeader,
  field,
  isTransactional,
  producerOf,
  readBatchHeader,
} from "../../../protocol/batch/batch_header.ts";
import { batchOfMessageSet, isMessageSet } from "../../../protocol/batch/message_set.ts";
import { NotInTransaction } from "../../../protocol/batch/varint.ts";
import {
  type BatchTicket,
  BatchTicketRejected,
  type RejectionCost,
} from "../../../broker/produce/batch_tickets.ts";
import { batchAt } from "../../../broker/fetch/fetching.ts";
import { earlierBatchFirst } from "../../../broker/produce/first_batches.ts";
import { MissingKeysError } from "../../../broker/produce/missing_keys.ts";
import { ServedPartition } from "../../../broker/served_partition.ts";
import { internalTopicError } from "../../../protocol/jobs/work.ts";
import {
  type Handler,
  type KafkaPeer,
  type RequestContext,
  requirePermission,
} from "../dispatcher.ts";
import {
  kafkaError,
  type KafkaErrorCode,
  kafkaErrorOf,
  KafkaRefusal,
} from "../wire/error_codes.ts";
import type { KafkaHost, TopicPermission } from "../host.ts";
import { LargeBatches, MIRROR_CLIENT_ID } from "./large_batches.ts";
import type { KafkaRequest, KafkaResponse } from "../messages/mod.ts";
import { whyNoTransaction } from "../transactions/producer_errors.ts";
import { type GapRefusal, SequenceGaps } from "./sequence_gaps.ts";
import type { TopicConfigs } from "../settings/topic_configs.ts";
import { raftGroupOf, type TopicRef } from "../cluster/topic_ids.ts";
import { applyTopicSettings, NO_TIMESTAMP, TimestampsRefused } from "./topic_rules.ts";
import { type IncomingBatch, UnrecordedBatches } from "./unrecorded_batches.ts";

/** The maximum number of invalid records that a response lists. */
const MAX_RECORD_ERRORS = 1_000;
/** The highest version of Produce that kafkajs sends. */
const LAST_KAFKAJS_VERSION = 7;
const FRANZ_GO = "kgo";
const JAVA_CLIENT = "apache-kafka-java";
/**
 * The software names of the Java client, sarama, franz-go and kafka-python. Some of their releases
 * share librdkafka's versions of Produce, but none is harmed by a rejection.
 */
const RETRYING_CLIENTS = [JAVA_CLIENT, "sarama", FRANZ_GO, "kafka-python"];

export type PartitionResponse = KafkaResponse<
  "Produce"
>["responses"][number]["partitionResponses"][number];

/** The state that the Produce requests of all connections share. */
interface ProduceState {
  readonly host: KafkaHost;
  readonly configs: TopicConfigs;
  readonly unrecorded: UnrecordedBatches;
  readonly gaps: SequenceGaps;
  readonly batches: LargeBatches;
}

/**
 * Returns the handler of Produce. A batch is acknowledged when it is durable on a majority of
 * replicas, whether `acks` is 1 or -1. Each batch is either proposed before the handler returns or
 * queued behind earlier batches of its connection, so the requests of a connection keep their
 * order.
 */
export function produceHandler(host: KafkaHost, configs: TopicConfigs): Handler<"Produce"> {
  const batches = new LargeBatches();
  const unrecorded = new UnrecordedBatches(host.clock);
  const shared = { host, configs, batches, unrecorded, gaps: new SequenceGaps(host.clock) };
  return async (request, context) => {
    const { acks, topicData } = request;
    const pending: Promise<PartitionResponse>[] = [];
    const startAppends: (() => void)[] = [];
    for (const topic of topicData) {
      for (const { index, records } of topic.partitionData) {
        startAppends.push(() => {
          pending.push(append(shared, context, request, topic, index, records));
        });
      }
    }
    const loading = configs.ensureLoaded(servedTopics(host, topicData));
    const starting = context.peer.order.run(startAppends, loading);
    if (starting !== null) await starting;
    const results = pending.length === 1 ? [await pending[0]] : await Promise.all(pending);
    let end = 0;
    const responses = topicData.map(({ name, topicId, partitionData: { length } }) => {
      end += length;
      return { name, topicId, partitionResponses: results.slice(end - length, end) };
    });
    return acks === 0 ? noResponse({ responses }) : { responses };
  };
}

/**
 * Ends a request with `acks=0`. If a batch was refused, it throws, which closes the connection. The
 * producer has no other way to learn that it must refresh its metadata, and would keep sending its
 * messages to a former leader.
 */
export function noResponse({ responses }: KafkaResponse<"Produce">): null {
  const refused = responses.flatMap(({ partitionResponses }) => partitionResponses)
    .find(({ errorCode }) => errorCode !== kafkaError.none);
  if (refused === undefined) return null;
  const reason = `a batch with acks=0 was refused (${refused.errorMessage})`;
  throw new TrilogError("connection_closed", `Cannot keep the connection open: ${reason}`);
}

/**
 * Returns the names of the topics in the request. Topics without a replica on this broker are
 * omitted.
 */
function servedTopics(host: KafkaHost, topics: KafkaRequest<"Produce">["topicData"]): string[] {
  const names: string[] = [];
  for (const topic of topics) {
    const first = topic.partitionData.at(0);
    const name = first && findName(host, topic, first.index);
    if (first && name !== undefined && host.served(name, first.index)) names.push(name);
  }
  return names;
}

async function append(
  { host, configs, unrecorded, gaps, batches }: ProduceState,
  context: RequestContext,
  { acks, transactionalId }: Pick<KafkaRequest<"Produce">, "acks" | "transactionalId">,
  topicRef: TopicRef,
  index: number,
  records: Uint8Array | null,
): Promise<PartitionResponse> {
  const incoming = { peer: context.peer, topicRef, index, batch: records ?? EMPTY_BYTES };
  const previousRefusal = gaps.recordArrival(incoming);
  let partition: ServedPartition | undefined;
  try {
    const topic = topicNameOf(host, topicRef, index);
    const served = partition = partitionFor(host, context, "produce", topic, index);
    if (acks !== -1 && acks !== 0 && acks !== 1) {
      const message = `Cannot produce: acks must be -1, 0 or 1, not ${acks}`;
      throw new KafkaRefusal(kafkaError.invalidRequiredAcks, message);
    }
    if (records === null) {
      throw new TrilogError("invalid_batch", "Cannot produce: the request contains no records");
    }
    const nowMs = host.clock.wallMs();
    const sent = isMessageSet(records) ? batchOfMessageSet(records, nowMs) : records;
    let logAppendTimeMs = NO_TIMESTAMP;
    const mayAskForRetry = isRejectionHarmless(context, sent) ||
      unrecorded.hasEarlierBatch(incoming);
    const sender = { connection: context.peer, mayAskForRetry };
    const { baseOffset, duplicate } = await served.firstBatches.admit(sent, sender, () => {
      const toAppend = applyTopicSettings(configs.settingsOf(topic, index), topic, sent, nowMs);
      const { batch, rule } = toAppend;
      logAppendTimeMs = toAppend.logAppendTimeMs;
      const ticket = isTransactional(batch) ? batchTicketOf(context, served) : null;
      // A client that expects no response may disconnect immediately. Its batches are still stored.
      const signal = acks === 0 ? null : context.peer.signal;
      const source = context.clientId === MIRROR_CLIENT_ID ? "copy" : "kafka";
      const stored = batches.produce(context.peer, served, batch, signal, ticket, rule, source);
      host.metrics?.recordProduce(batch, stored);
      served.trace.recordSender(producerOf(batch), context.clientId ?? "", context.peer.host);
      return stored;
    });
    const isStampedRetry = duplicate && baseOffset !== null && logAppendTimeMs !== NO_TIMESTAMP;
    return {
      index,
      errorCode: kafkaError.none,
      baseOffset: baseOffset ?? -1,
      logAppendTimeMs: (isStampedRetry ? appendTimeAt(partition, baseOffset) : null) ??
        logAppendTimeMs,
      logStartOffset: partition.startOffset,
    };
  } catch (caught) {
    const thrown = sequenceErrorOf(gaps, context, incoming, partition, previousRefusal, caught);
    const { message: errorMessage } = toTrilogError(thrown);
    if (partition === undefined) unrecorded.recordRefusal(incoming);
    const { batch } = incoming;
    const recordErrors = recordErrorsOf(thrown);
    const code = refusalCodeOf(context.peer, batch, thrown);
    const logStartOffset = reportsStartOffset(code, batch) ? partition?.startOffset : -1;
    const errorCode = thrown instanceof NotInTransaction
      ? await whyNoTransaction(host, context.peer, transactionalId, readBatchHeader(batch)) ??
        kafkaError.notEnoughReplicas
      : code;
    return { index, errorCode, errorMessage, recordErrors, baseOffset: -1, logStartOffset };
  }
}

/**
 * Replaces `out_of_order_sequence` where it could make an idempotent producer raise its epoch and
 * store a batch twice. A transactional producer aborts first, and kafkajs never raises its epoch.
 */
function sequenceErrorOf(
  gaps: SequenceGaps,
  context: RequestContext,
  incoming: IncomingBatch,
  partition: ServedPartition | undefined,
  previous: GapRefusal | undefined,
  thrown: unknown,
): unknown {
  const isOutOfOrder = thrown instanceof TrilogError && thrown.code === "out_of_order_sequence";
  if (!isOutOfOrder || isTransactional(incoming.batch) || !isRetrySafe(context)) return thrown;
  const header = readBatchHeader(incoming.batch);
  // Only the Java client sends so many batches behind an unacknowledged one that it is forgotten.
  const isJava = context.peer.softwareName === JAVA_CLIENT;
  if (isJava && partition?.machine.producers.precedesRemembered(header)) {
    const message = `Cannot produce to ${partition.label}: the batch is already stored`;
    return new KafkaRefusal(kafkaError.duplicateSequenceNumber, message);
  }
  return gaps.recordRefusal(incoming, previous) ? earlierBatchFirst(header) : thrown;
}

function refusalCodeOf(peer: KafkaPeer, batch: Uint8Array, thrown: unknown): KafkaErrorCode {
  // After the usual code, franz-go would wait up to five seconds for its next metadata refresh.
  if (thrown instanceof BatchTicketRejected && peer.softwareName === FRANZ_GO) {
    return kafkaError.requestTimedOut;
  }
  const code = kafkaErrorOf(thrown);
  return peer.librdkafka?.refusalOf(batch, code) ?? code;
}

/** Returns the time of the batch at an offset, or null if it has been deleted or cannot be read. */
function appendTimeAt(partition: ServedPartition, offset: number): number | null {
  try {
    const batch = batchAt(partition, offset, "all");
    const header = batch && readBatchHeader(batch);
    return header?.baseOffset === offset ? header.maxTimestampMs : null;
  } catch (thrown) {
    // The batch is committed, so its retry must not fail.
    if (thrown instanceof TrilogError) return null;
    throw thrown;
  }
}

function recordErrorsOf(thrown: unknown) {
  if (!(thrown instanceof MissingKeysError || thrown instanceof TimestampsRefused)) return [];
  const batchIndexErrorMessage = thrown instanceof MissingKeysError
    ? "The record has no key."
    : "The record's timestamp is out of range.";
  return thrown.indexes.slice(0, MAX_RECORD_ERRORS)
    .map((batchIndex) => ({ batchIndex, batchIndexErrorMessage }));
}

/**
 * Returns whether Kafka sends the partition's start offset with this error. From that offset, a
 * producer can tell whether retention has deleted its last batch.
 */
function reportsStartOffset(errorCode: number, records: Uint8Array): boolean {
  const { outOfOrderSequenceNumber, invalidProducerEpoch, invalidRecord } = kafkaError;
  if (errorCode === outOfOrderSequenceNumber || errorCode === invalidProducerEpoch) return true;
  if (errorCode === kafkaError.invalidTimestamp) return true;
  // Without the offset, Java's client would retry this error until the batch times out.
  if (errorCode === kafkaError.unknownProducerId) return true;
  // Kafka refuses anything but a single batch before it looks up the partition.
  return errorCode === invalidRecord && records.length >= BATCH_PREFIX_BYTES &&
    viewOf(records).getInt32(field.length) === records.length - BATCH_PREFIX_BYTES;
}

/**
 * Returns whether the broker may reject a batch only to see it retried. That is safe for every client
 * except kafkajs. When kafkajs retries, it assigns all messages of the `send` call to partitions
 * again, so messages without a key could be lost or duplicated. kafkajs is recognised by its old API
 * versions and by the absence of a client software name.
 */
function isRetrySafe({ tickets, version }: RequestContext): boolean {
  return tickets?.hasClientName === true || version > LAST_KAFKAJS_VERSION;
}

/** Returns whether a client sends a rejected batch again, even if it has begun to abort. */
function isRejectionHarmless(context: RequestContext, batch: Uint8Array): boolean {
  return isRetrySafe(context) &&
    (!isTransactional(batch) || rejectionCostOf(context) === "none");
}

/**
 * Returns the functions that read and store the ticket for a batch. A ticket proves that a batch
 * was not delayed from an earlier transaction (see `tickets.ts`).
 */
function batchTicketOf(
  context: RequestContext,
  { raftGroupId }: ServedPartition,
): BatchTicket | null {
  const { tickets, peer } = context;
  if (tickets === undefined) return null;
  const subjectOf = ({ producerId }: BatchHeader) => `batch ${raftGroupId} ${producerId}`;
  return {
    rejectionCost: isRetrySafe(context) ? rejectionCostOf(context) : "lost_messages",
    connection: peer.signal,
    wasSentAfter: tickets.wasSentAfter,
    ticketFor: (header) => tickets.present(subjectOf(header), `${header.baseSequence}`),
    grant: (header, ticket) => tickets.grant(subjectOf(header), ticket, `${header.baseSequence}`),
  };
}

/** librdkafka sends Produce in version 7 or older up to its release 2.3, and then in version 10. */
function rejectionCostOf({ version, peer }: RequestContext): RejectionCost {
  if (RETRYING_CLIENTS.includes(peer.softwareName ?? "")) return "none";
  return version <= 7 || version === 10 ? "stalled_abort" : "none";
}

/** Returns the name of a topic, or undefined if this broker has no replica of the id's partition. */
export function findName(
  host: KafkaHost,
  { name, topicId }: TopicRef,
  partition: number,
): string | undefined {
  if (name !== "") return name;
  const raftGroupId = raftGroupOf(host.clusterId() ?? "", topicId, partition);
  return raftGroupId === null ? undefined : host.topicOf(raftGroupId);
}

/**
 * Returns the name of a topic that a request identifies by name or by id. Throws `not_leader` if
 * the topic is identified by id and this broker has no replica of the partition.
 */
export function topicNameOf(host: KafkaHost, topicRef: TopicRef, partition: number): string {
  const found = findName(host, topicRef, partition);
  if (found !== undefined) return found;
  const reason = `this broker has no replica of partition ${partition}`;
  throw new TrilogError("not_leader", `Cannot serve topic ${topicRef.topicId}: ${reason}`);
}

/**
 * Checks the client's permission and returns the local replica of a partition. Throws `not_leader`
 * if this broker has no replica. That error makes the client look up the leader again.
 */
export function partitionFor(
  host: KafkaHost,
  context: RequestContext,
  right: TopicPermission,
  topic: string,
  index: number,
): ServedPartition {
  requirePermission(context, right, topic);
  const partition = host.served(topic, index);
  if (partition instanceof ServedPartition && !partition.holdsValues) return partition;
  if (partition !== undefined) throw internalTopicError();
  const reason = "this broker has no replica of the partition";
  throw new TrilogError("not_leader", `Cannot serve ${topic}/${index}: ${reason}`);
}
