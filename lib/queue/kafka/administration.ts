/** Changes topics for Kafka clients: the managers carry it out, whichever broker is asked. */

import { TrilogError } from "../../base/errors.ts";
import { deleteBefore } from "../broker/retention.ts";
import { alterTopicMethod, deleteTopicMethod, type TopicMetadata } from "../protocol/mod.ts";
import type { ClusterView } from "./cluster_view.ts";
import { type Handler, type Handlers, requireRight } from "./dispatcher.ts";
import { kafkaError } from "./error_codes.ts";
import type { KafkaHost } from "./host.ts";
import { CHANGE_MS, type Outcome, outcomesOf, resultOf } from "./outcomes.ts";
import { forPartitions } from "./parts.ts";
import { partitionFor } from "./producing.ts";
import { createTopicsHandler, refuseAssignments, requirePartitionCount } from "./topic_creation.ts";
import { underNames } from "./topic_ids.ts";

/** Instead of an offset: the end of the partition. */
const END = -1;
/** From this version on topics may be named by their ids. */
const DELETED_BY_ID_FROM = 6;

/** The topic of that name; rejects with `no_such_topic`. */
export async function existingTopic(view: ClusterView, name: string): Promise<TopicMetadata> {
  const { topics: [topic] } = await view.read([name]);
  if (topic !== undefined) return topic;
  throw new TrilogError("no_such_topic", `Cannot find topic ${name}: there is none of that name`);
}

type Deleted = Outcome & { readonly name: string | null };

function deleteTopicsHandler(host: KafkaHost, view: ClusterView): Handler<"DeleteTopics"> {
  return async ({ topics, topicNames }, { version, peer: { managers } }) => {
    const remove = (named: readonly { readonly name: string }[]): Promise<readonly Deleted[]> =>
      outcomesOf(host.clock, named, async ({ name }) => {
        const request = { requestId: host.newRequestId(), name };
        await managers.request(deleteTopicMethod, request, CHANGE_MS);
      });
    if (version < DELETED_BY_ID_FROM) {
      return { responses: await remove(topicNames.map((name) => ({ name }))) };
    }
    const byName = topics.flatMap(({ name }) => name === null ? [] : { name });
    const byId = topics.flatMap(({ name, topicId }) => name === null ? { name: "", topicId } : []);
    const unknown = { name: null, errorCode: kafkaError.unknownTopicId, errorMessage: null };
    const found = await underNames(view, byId, remove, () => unknown);
    const isHidden = ({ errorCode }: Outcome) => errorCode === kafkaError.topicAuthorizationFailed;
    return {
      responses: [
        ...await remove(byName),
        // Ids can be guessed: they must not tell the names of topics.
        ...found.map((one) => isHidden(one) ? { ...one, name: null, errorMessage: null } : one),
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
      const change = async ({ name, count, assignments }: (typeof topics)[number]) => {
        if (validateOnly) requireRight(context, "admin", name);
        const { partitions } = await existingTopic(view, name);
        const act = `add partitions to ${name}`;
        refuseAssignments(act, assignments);
        requirePartitionCount(act, count, partitions.length + 1);
        if (validateOnly) return;
        const unchanged = { retentionBytes: null, retentionMs: null };
        const request = { requestId: newRequestId(), name, partitions: count, ...unchanged };
        await context.peer.managers.request(alterTopicMethod, request, CHANGE_MS);
      };
      return { results: await outcomesOf(clock, topics, change) };
    },
    DeleteRecords: async ({ topics }, context) => ({
      topics: await forPartitions(clock, topics, async ({ partitionIndex, offset }, { name }) => {
        const [{ errorCode }, lowWatermark] = await resultOf(async () => {
          const partition = partitionFor(host, context, "admin", name, partitionIndex);
          // At level 1 only whole batches can be deleted.
          await host.leaveFirstLevel(partition);
          return deleteBefore(partition, offset === END ? partition.machine.endOffset : offset);
        }, -1);
        const act = `delete messages of ${name}/${partitionIndex}`;
        if (errorCode === kafkaError.none) {
          await context.peer.note(`${act} before offset ${lowWatermark}`, "done");
        } else if (errorCode === kafkaError.topicAuthorizationFailed) {
          await context.peer.note(act, "not_authorized");
        }
        return { partitionIndex, lowWatermark, errorCode };
      }),
    }),
  };
}
