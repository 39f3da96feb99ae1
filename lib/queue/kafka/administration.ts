/**
 * This module handles CreateTopics, DeleteTopics, CreatePartitions and DeleteRecords. Any broker
 * accepts changes to topics and forwards them to the managers.
 */

import { TrilogError } from "../../base/errors.ts";
import { deleteBefore } from "../broker/retention.ts";
import { alterTopicMethod, deleteTopicMethod, type TopicMetadata } from "../protocol/mod.ts";
import type { ClusterView } from "./cluster_view.ts";
import { type Handler, type Handlers, requirePermission } from "./dispatcher.ts";
import { kafkaError } from "./error_codes.ts";
import type { KafkaHost } from "./host.ts";
import { CHANGE_TIMEOUT_MS, type Outcome, outcomeAndResultOf, outcomesOf } from "./outcomes.ts";
import { mapPartitions } from "./time_slicing.ts";
import { partitionFor } from "./producing.ts";
import { createTopicsHandler, refuseAssignments, requirePartitionCount } from "./topic_creation.ts";
import { withTopicNames } from "./topic_ids.ts";

/** The special offset that means the end of the partition. */
const END_OFFSET = -1;
/** The first version of DeleteTopics that can identify topics by id. */
const DELETE_BY_ID_MIN_VERSION = 6;

/** Returns the metadata of a topic. Rejects with `no_such_topic` if it does not exist. */
export async function existingTopic(view: ClusterView, name: string): Promise<TopicMetadata> {
  const { topics: [topic] } = await view.read([name]);
  if (topic !== undefined) return topic;
  throw new TrilogError("no_such_topic", `Cannot find topic ${name}: it does not exist`);
}

type DeletionResult = Outcome & { readonly name: string | null };

function deleteTopicsHandler(host: KafkaHost, view: ClusterView): Handler<"DeleteTopics"> {
  return async ({ topics, topicNames }, { version, peer: { managers } }) => {
    const remove = (
      namedTopics: readonly { readonly name: string }[],
    ): Promise<readonly DeletionResult[]> =>
      outcomesOf(host.clock, namedTopics, async ({ name }) => {
        const request = { requestId: host.newRequestId(), name };
        await managers.request(deleteTopicMethod, request, CHANGE_TIMEOUT_MS);
      });
    if (version < DELETE_BY_ID_MIN_VERSION) {
      return { responses: await remove(topicNames.map((name) => ({ name }))) };
    }
    const byName = topics.flatMap(({ name }) => name === null ? [] : { name });
    const byId = topics.flatMap(({ name, topicId }) => name === null ? { name: "", topicId } : []);
    const unknownIdResult = {
      name: null,
      errorCode: kafkaError.unknownTopicId,
      errorMessage: null,
    };
    const resultsById = await withTopicNames(view, byId, remove, () => unknownIdResult);
    const isUnauthorized = ({ errorCode }: Outcome) =>
      errorCode === kafkaError.topicAuthorizationFailed;
    return {
      responses: [
        ...await remove(byName),
        // Topic ids can be guessed, so the response must not reveal the name of a topic to an
        // unauthorized client.
        ...resultsById.map((result) =>
          isUnauthorized(result) ? { ...result, name: null, errorMessage: null } : result
        ),
      ],
    };
  };
}

export function administrationHandlers(host: KafkaHost, view: ClusterView): Handlers {
  const { newRequestId, clock } = host;
  return {
    CreateTopics: createTopicsHandler(host, view),
    DeleteTopics: deleteTopicsHandler(host, view),
    async CreatePartitions({ topics, validateOnly }, context) {
      const addPartitions = async ({ name, count, assignments }: (typeof topics)[number]) => {
        if (validateOnly) requirePermission(context, "admin", name);
        const { partitions } = await existingTopic(view, name);
        const action = `add partitions to ${name}`;
        refuseAssignments(action, assignments);
        requirePartitionCount(action, count, partitions.length + 1);
        if (validateOnly) return;
        const unchanged = { retentionBytes: null, retentionMs: null };
        const request = { requestId: newRequestId(), name, partitions: count, ...unchanged };
        await context.peer.managers.request(alterTopicMethod, request, CHANGE_TIMEOUT_MS);
      };
      return { results: await outcomesOf(clock, topics, addPartitions) };
    },
    DeleteRecords: async ({ topics }, context) => ({
      topics: await mapPartitions(clock, topics, async ({ partitionIndex, offset }, { name }) => {
        const [{ errorCode }, lowWatermark] = await outcomeAndResultOf(async () => {
          const partition = partitionFor(host, context, "admin", name, partitionIndex);
          // A partition at feature level 1 can delete only whole batches, so it is upgraded first
          // if the cluster's level allows that.
          await host.upgradeFromLevel1(partition);
          return deleteBefore(
            partition,
            offset === END_OFFSET ? partition.machine.endOffset : offset,
          );
        }, -1);
        const action = `delete messages of ${name}/${partitionIndex}`;
        if (errorCode === kafkaError.none) {
          await context.peer.audit(`${action} before offset ${lowWatermark}`, "done");
        } else if (errorCode === kafkaError.topicAuthorizationFailed) {
          await context.peer.audit(action, "not_authorized");
        }
        return { partitionIndex, lowWatermark, errorCode };
      }),
    }),
  };
}
