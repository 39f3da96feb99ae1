/**
 * This module tells clients that a topic or a partition does not exist. A handler only knows that
 * this broker has no replica, and answers NOT_LEADER_OR_FOLLOWER. The managers then decide whether
 * the partition exists elsewhere. If they do not respond quickly, the handler's answer stands,
 * which also makes the client refresh its metadata.
 */

import { ignoreBecause } from "../../../base/async/ignored_failures.ts";
import { TrilogError } from "../../../base/errors.ts";
import { withTimeout } from "../../../base/async/retry.ts";
import { isVisible } from "../security/authorized_operations.ts";
import type { ClusterView } from "./cluster_view.ts";
import type { Handler, Handlers, KafkaPeer } from "../dispatcher.ts";
import { kafkaError } from "../wire/error_codes.ts";
import type { KafkaHost } from "../host.ts";
import type { ApiName, KafkaResponse } from "../messages/mod.ts";
import { findName } from "../produce/producing.ts";
import { NO_UUID } from "../wire/schema.ts";
import type { TopicRef } from "./topic_ids.ts";

/** The wait is short because it delays the other partitions of the response. */
const MAX_WAIT_MS = 500;

interface Outcome {
  readonly errorCode: number;
}

/** A partition of a response. */
interface Answer extends TopicRef {
  readonly index: number;
  readonly outcome: Outcome;
}

/** Adds the partitions of a topic that were refused with NOT_LEADER_OR_FOLLOWER to `refused`. */
function addRefused<Partition extends Outcome>(
  refused: Answer[],
  { name = "", topicId = NO_UUID }: { name?: string | undefined; topicId?: string | undefined },
  partitions: readonly Partition[],
  indexOf: (partition: Partition) => number,
): void {
  for (const outcome of partitions) {
    if (outcome.errorCode !== kafkaError.notLeaderOrFollower) continue;
    refused.push({ name, topicId, index: indexOf(outcome), outcome });
  }
}

const byIndex = (one: Outcome & { readonly index: number }) => one.index;
const byPartition = (one: Outcome & { readonly partition: number }) => one.partition;
const byPartitionIndex = (one: Outcome & { readonly partitionIndex: number }) => one.partitionIndex;

/** Wraps the handlers that serve partitions from their local replicas. */
export function withUnknownPartitions(
  host: KafkaHost,
  view: ClusterView,
  handlers: Handlers,
): Handlers {
  const wrap = <Name extends Exclude<ApiName, "ApiVersions">>(
    name: Name,
    collect: (response: KafkaResponse<Name>, refused: Answer[]) => void,
  ): Handler<Name> => {
    const handler = handlers[name] as Handler<Name>;
    return async (request, context) => {
      const response = await handler(request, context);
      const refused: Answer[] = [];
      if (response !== null) collect(response, refused);
      if (refused.length > 0) await correct(host, view, context.peer, refused);
      return response;
    };
  };
  type Topics = KafkaResponse<"ListOffsets" | "DeleteRecords" | "DescribeProducers">;
  const inTopics = ({ topics }: Topics, refused: Answer[]) => {
    for (const topic of topics) addRefused(refused, topic, topic.partitions, byPartitionIndex);
  };
  return {
    ...handlers,
    Produce: wrap("Produce", ({ responses }, refused) => {
      for (const topic of responses) addRefused(refused, topic, topic.partitionResponses, byIndex);
    }),
    Fetch: wrap("Fetch", ({ responses }, refused) => {
      for (const { topic: name, topicId, partitions } of responses) {
        addRefused(refused, { name, topicId }, partitions, byPartitionIndex);
      }
    }),
    OffsetForLeaderEpoch: wrap("OffsetForLeaderEpoch", ({ topics }, refused) => {
      for (const { topic: name, partitions } of topics) {
        addRefused(refused, { name }, partitions, byPartition);
      }
    }),
    ListOffsets: wrap("ListOffsets", inTopics),
    DeleteRecords: wrap("DeleteRecords", inTopics),
    DescribeProducers: wrap("DescribeProducers", inTopics),
  };
}

/** Replaces the error codes of the partitions that do not exist. */
async function correct(
  host: KafkaHost,
  view: ClusterView,
  peer: KafkaPeer,
  refused: readonly Answer[],
): Promise<void> {
  const withoutReplica = refused.filter((answer) => {
    const name = findName(host, answer, answer.index);
    return name === undefined || host.served(name, answer.index) === undefined;
  });
  if (withoutReplica.length === 0 || view.servesFromCache) return;
  const timeoutError = () =>
    new TrilogError("unavailable", "Cannot look up the topics: no manager responds");
  const lookup = topicsOf(view, withoutReplica);
  const topics = await withTimeout(host.clock, MAX_WAIT_MS, lookup, timeoutError).catch(
    ignoreBecause("the retriable code stands", null),
  );
  if (topics === null || view.servesFromCache) return;
  const byName = new Map(topics.map((topic) => [topic.name, topic]));
  const byId = new Map(topics.map((topic) => [view.idOf(topic), topic]));
  for (const { name, topicId, index, outcome } of withoutReplica) {
    const isById = topicId !== NO_UUID;
    const topic = isById ? byId.get(topicId) : byName.get(name);
    if (topic !== undefined && (topic.partitions[index] || !isVisible(peer, topic.name))) continue;
    const { unknownTopicId, unknownTopicOrPartition } = kafkaError;
    const errorCode = isById && topic === undefined ? unknownTopicId : unknownTopicOrPartition;
    const missing = topic === undefined ? "the topic" : "the partition";
    const errorMessage = `Cannot serve ${name || topicId}/${index}: ${missing} does not exist`;
    Object.assign(outcome, { errorCode, errorMessage });
  }
}

async function topicsOf(view: ClusterView, refs: readonly TopicRef[]) {
  const ids = refs.map(({ topicId }) => topicId).filter((id) => id !== NO_UUID);
  const namesOfIds = (await view.namesOf([...new Set(ids)])).values();
  return (await view.read([...new Set([...refs.map(({ name }) => name), ...namesOfIds])])).topics;
}
