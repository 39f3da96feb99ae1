/**
 * Appends what Kafka clients produce. Batches pass through as they are; only the message sets of
 * old clients are converted, and large compressed batches divided (`large_batches.ts`).
 */

import { EMPTY_BYTES } from "../../base/bytes.ts";
import { toTrilogError, TrilogError } from "../../base/errors.ts";
import { type BatchHeader, producerOf } from "../batch/batch_header.ts";
import { batchOfMessageSet, isMessageSet } from "../batch/message_set.ts";
import type { BatchTicket } from "../broker/batch_tickets.ts";
import { WithoutKeys } from "../broker/producing.ts";
import type { ServedPartition } from "../broker/served_partition.ts";
import { type Handler, type RequestContext, requireRight } from "./dispatcher.ts";
import { kafkaError, kafkaErrorOf } from "./error_codes.ts";
import { FirstBatches } from "./first_batches.ts";
import type { KafkaHost, TopicRight } from "./host.ts";
import { LargeBatches } from "./large_batches.ts";
import type { KafkaRequest, KafkaResponse } from "./messages/mod.ts";
import type { TopicConfigs } from "./topic_configs.ts";
import { groupOf, type NamedTopic } from "./topic_ids.ts";
import { obeyTopic } from "./topic_rules.ts";

/** Of the messages for which a batch is refused, so many are named. */
const MOST_NAMED = 1_000;
/** The highest version of Produce that kafkajs sends. */
const LAST_KAFKAJS_VERSION = 7;

export type PartitionResponse = KafkaResponse<
  "Produce"
>["responses"][number]["partitionResponses"][number];
type Answer = PartitionResponse | Promise<PartitionResponse>;

/** What the batches of all connections share. */
interface Producing {
  readonly host: KafkaHost;
  readonly configs: TopicConfigs;
  readonly firsts: FirstBatches;
  readonly batches: LargeBatches;
}

/**
 * Acknowledged means durable on a majority, whether a client asks for one replica (1) or all (-1).
 * Every batch is proposed before this returns, or waits for others of its connection: the requests of
 * a connection keep their order.
 */
export function produceHandler(host: KafkaHost, configs: TopicConfigs): Handler<"Produce"> {
  const batches = new LargeBatches(host.clock);
  const shared = { host, configs, batches, firsts: new FirstBatches(host.clock) };
  return async ({ acks, topicData }, context) => {
    const isKnown = acks === -1 || acks === 0 || acks === 1;
    // A client that wants no answer may leave at once: its batches are stored all the same.
    const signal = acks === 0 ? null : context.peer.signal;
    const topics = topicData.map((topic) => ({ ...topic, answers: [] as Answer[] }));
    const begin = topics.flatMap(({ partitionData, answers, ...topic }) =>
      partitionData.map(({ index, records }) => () => {
        answers.push(
          isKnown
            ? append(shared, context, signal, topic, index, records)
            : { index, errorCode: kafkaError.invalidRequiredAcks, baseOffset: -1 },
        );
      })
    );
    await context.peer.order.run(begin, configs.learn(servedTopics(host, topicData)));
    if (acks === 0) return null;
    const responses = topics.map(async ({ name, topicId, answers }) => ({
      name,
      topicId,
      partitionResponses: await Promise.all(answers),
    }));
    return { responses: await Promise.all(responses) };
  };
}

/** Names of those topics of a request that have a replica here. */
function servedTopics(host: KafkaHost, topics: KafkaRequest<"Produce">["topicData"]): string[] {
  return topics.flatMap(({ partitionData: [first], ...named }) => {
    const name = first && findName(host, named, first.index);
    return name !== undefined && host.served(name, first.index) ? [name] : [];
  });
}

async function append(
  { host, configs, firsts, batches }: Producing,
  context: RequestContext,
  signal: AbortSignal | null,
  named: NamedTopic,
  index: number,
  records: Uint8Array | null,
): Promise<PartitionResponse> {
  const sent = { peer: context.peer, named, index, batch: records ?? EMPTY_BYTES };
  try {
    const topic = nameOf(host, named, index);
    const partition = partitionFor(host, context, "produce", topic, index);
    if (records === null) throw new TrilogError("invalid_batch", "Cannot produce: no records");
    firsts.requireTurn(sent, partition);
    const nowMs = host.clock.wallMs();
    const batch = isMessageSet(records) ? batchOfMessageSet(records, nowMs) : records;
    const logAppendTimeMs = obeyTopic(configs, topic, batch, nowMs);
    const ticket = batchTicketOf(context, partition);
    const stored = batches.produce(context.peer, partition, batch, signal, ticket);
    partition.trace.sent(producerOf(batch), context.clientId ?? "", context.peer.host);
    const { baseOffset } = await stored;
    return {
      index,
      errorCode: kafkaError.none,
      baseOffset: baseOffset ?? -1,
      logAppendTimeMs,
      logStartOffset: partition.startOffset,
    };
  } catch (thrown) {
    const { message: errorMessage, retryable } = toTrilogError(thrown);
    if (retryable) firsts.noteRefusal(sent);
    const recordErrors = (thrown instanceof WithoutKeys ? thrown.places.slice(0, MOST_NAMED) : [])
      .map((batchIndex) => ({ batchIndex, batchIndexErrorMessage: "It has no key." }));
    return { index, errorCode: kafkaErrorOf(thrown), errorMessage, recordErrors, baseOffset: -1 };
  }
}

/**
 * kafkajs partitions the messages of a call anew when it retries, so a rejection in one partition would
 * lose or duplicate messages without a key. It never names its software, and its versions are old.
 */
function batchTicketOf(
  { tickets, version }: RequestContext,
  { groupId }: ServedPartition,
): BatchTicket | null {
  if (tickets === undefined) return null;
  const subjectOf = ({ producerId }: BatchHeader) => `batch ${groupId} ${producerId}`;
  return {
    isRetrySafe: tickets.hasClientName || version > LAST_KAFKAJS_VERSION,
    present: (header) => tickets.present(subjectOf(header), `${header.baseSequence}`),
    grant: (header, ticket) => tickets.grant(subjectOf(header), ticket, `${header.baseSequence}`),
  };
}

function findName(
  host: KafkaHost,
  { name, topicId }: NamedTopic,
  partition: number,
): string | undefined {
  if (name !== "") return name;
  const group = groupOf(host.clusterId() ?? "", topicId, partition);
  return group === null ? undefined : host.topicOf(group);
}

/** The name of a topic of which this broker has the partition; throws `not_leader`. */
export function nameOf(host: KafkaHost, named: NamedTopic, partition: number): string {
  const found = findName(host, named, partition);
  if (found !== undefined) return found;
  const state = `this broker has no replica of partition ${partition}`;
  throw new TrilogError("not_leader", `Cannot serve topic ${named.topicId}: ${state}`);
}

/** The replica here, for a client with the right; throws `not_leader`: it then asks for the leader. */
export function partitionFor(
  host: KafkaHost,
  context: RequestContext,
  right: TopicRight,
  topic: string,
  index: number,
): ServedPartition {
  requireRight(context, right, topic);
  const partition = host.served(topic, index);
  // The homes of groups are no one's topic.
  if (partition?.home === null) return partition;
  const state = "this broker has no replica of it";
  throw new TrilogError("not_leader", `Cannot serve ${topic}/${index}: ${state}`);
}
