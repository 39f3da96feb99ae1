/** This module implements the HTTP routes that administer topics. */

import { inWords, TrilogError } from "../../../base/errors.ts";
import {
  type AlterTopicOptions,
  TopicAdmin,
  type TopicDetails,
} from "../../../client/topic_admin.ts";
import { deleteTopicMethod, metadataMethod, originMethod } from "../../../protocol/mod.ts";
import { callerClient } from "./caller_client.ts";
import type { InputOf } from "../schema/declaration.ts";
import type { TOPIC_ROUTES, topicDetails } from "../declarations/topics.ts";
import { type ApiClient, consistencyOf, type Exchange, type Handlers } from "../exchange.ts";
import { success } from "../message.ts";
import type { ValuesOf } from "../schema/object_schema.ts";
import { millisecondsOf } from "../schema/schema.ts";
import { wantsPins } from "./pinned_jobs.ts";
import { sentence } from "../../../base/text/sentence.ts";
import { topicNoun } from "../../../protocol/nouns.ts";

type Settings = Omit<
  InputOf<typeof TOPIC_ROUTES["PATCH /topics/{topic}"]>,
  "topic" | "accept_loss"
>;

export function topicHandlers(client: ApiClient): Handlers<typeof TOPIC_ROUTES> {
  const adminOf = (exchange: Exchange) => new TopicAdmin(callerClient(client, exchange));
  return {
    async "POST /topics"(exchange, input) {
      const { name, number_of_partitions: partitions } = input;
      await adminOf(exchange).create(name, optionsOf(input));
      return success({ message: `Topic ${name} created with ${partitions} partition(s)` });
    },
    async "GET /topics"(exchange) {
      const request = { topics: null, consistency: consistencyOf(exchange) };
      const { topics } = await client.managers.request(
        metadataMethod,
        request,
        exchange.remainingMs(),
      );
      return success({ topics: topics.map(({ name }) => name) });
    },
    async "DELETE /topics"({ managers, remainingMs, headers }, { name, accept_loss }) {
      // The Python library of 0.10.0 calls this route only in `delete` of a queue or a subscription.
      const protectsJobs = !(accept_loss ?? headers["user-agent"] === "trilog-python");
      const request = { requestId: client.newRequestId(), name, protectsJobs };
      await managers.request(deleteTopicMethod, request, remainingMs()).catch(rejectInHttpWords);
      return success({ message: `Topic ${name} deleted with all its messages` });
    },
    async "GET /topics/{topic}"(exchange, { topic }) {
      const admin = adminOf(exchange);
      const details = exchange.headers["trilog-allow-stale"] === "true"
        ? await admin.lastKnown(topic)
        : (await admin.list([topic])).at(0);
      if (details !== undefined) return success(fieldsOf(details));
      throw new TrilogError(
        "no_such_topic",
        sentence`Cannot show ${topicNoun(topic)}: there is no such topic`,
      );
    },
    async "GET /topics/{topic}/origin"(exchange, request) {
      const { managers, remainingMs } = exchange;
      const { topic } = await managers.request(originMethod, request, remainingMs());
      return success({
        restored_from: topic?.clusterId ?? null,
        end_offsets: topic?.partitions.map(({ endOffset }) => endOffset) ?? [],
        ...topic !== null && wantsPins(exchange) && {
          lost_partition_ids: topic.partitions.map(({ raftGroupId }) => raftGroupId),
          partition_ids: (await client.topic(request.topic)).partitions.map(({ raftGroupId }) =>
            raftGroupId
          ),
        },
      });
    },
    async "PATCH /topics/{topic}"(exchange, input) {
      const options = { ...optionsOf(input), acceptLoss: input.accept_loss ?? false };
      const details = await adminOf(exchange).alter(input.topic, options).catch(rejectInHttpWords);
      return success(fieldsOf(details));
    },
  };
}

function rejectInHttpWords(thrown: unknown): never {
  throw inWords(thrown, { accept_loss: () => "set accept_loss to true" });
}

function optionsOf(settings: Settings): AlterTopicOptions {
  const {
    number_of_partitions,
    until_done,
    retention_seconds,
    retention_bytes,
    max_message_bytes,
    hold_ids,
  } = settings;
  return {
    ...number_of_partitions !== undefined && { partitions: number_of_partitions },
    ...until_done !== undefined && { untilDone: until_done },
    ...retention_seconds !== undefined && { retentionMs: millisecondsOf(retention_seconds) },
    ...retention_bytes !== undefined && { retentionBytes: retention_bytes },
    ...max_message_bytes !== undefined && { maxMessageBytes: max_message_bytes },
    ...hold_ids !== undefined && { holdIds: hold_ids },
  };
}

function fieldsOf(topic: TopicDetails): ValuesOf<typeof topicDetails> {
  return {
    name: topic.name,
    number_of_partitions: topic.partitions,
    until_done: topic.untilDone,
    retention_seconds: topic.retentionMs / 1_000,
    retention_bytes: topic.retentionBytes,
    max_message_bytes: topic.maxMessageBytes,
    compact: topic.compact,
    ...topic.holdIds && { hold_ids: true },
  };
}
