/** This module handles DeleteTopics, which identifies each topic by its name or by its id. */

import { deleteTopicMethod } from "../../../protocol/mod.ts";
import { isVisible } from "../security/authorized_operations.ts";
import type { ClusterView } from "../cluster/cluster_view.ts";
import type { Handler } from "../dispatcher.ts";
import { kafkaError, KafkaRefusal } from "../wire/error_codes.ts";
import type { KafkaHost } from "../host.ts";
import { CHANGE_TIMEOUT_MS, duplicatesIn, outcomeOf } from "../outcomes.ts";
import { NO_UUID } from "../wire/schema.ts";
import { mapInSlices } from "../time_slicing.ts";

/** The first version of DeleteTopics that can identify topics by id. */
const BY_ID_MIN_VERSION = 6;

interface ListedTopic {
  readonly name: string | null;
  readonly topicId: string;
}

export function deleteTopicsHandler(host: KafkaHost, view: ClusterView): Handler<"DeleteTopics"> {
  return async ({ topics, topicNames }, { version, peer }) => {
    const hasIds = version >= BY_ID_MIN_VERSION;
    const listed = hasIds ? topics : topicNames.map((name) => ({ name, topicId: NO_UUID }));
    const keyOf = ({ name, topicId }: ListedTopic) => `${topicId} ${JSON.stringify(name)}`;
    const duplicates = duplicatesIn(listed.map(keyOf));
    const distinct = [...new Map(listed.map((topic) => [keyOf(topic), topic])).values()];
    // The cache is not used, because the topic that has a name now may not be the one with the id.
    const idsByName = hasIds ? await currentIds(view, distinct) : new Map<string, string>();
    const namesById = new Map([...idsByName].map(([name, id]) => [id, name]));
    const remove = async (topic: ListedTopic) => {
      if ((topic.name === null) === (topic.topicId === NO_UUID)) {
        throw refusal(kafkaError.invalidRequest, "either its name or its id is needed");
      }
      if (duplicates.has(keyOf(topic))) {
        throw refusal(kafkaError.invalidRequest, "it is listed twice");
      }
      const name = topic.name ?? namesById.get(topic.topicId);
      if (name === undefined) throw refusal(kafkaError.unknownTopicId, "no topic has that id");
      const request = { requestId: host.newRequestId(), name, protectsJobs: false };
      await peer.managers.request(deleteTopicMethod, request, CHANGE_TIMEOUT_MS);
    };
    const responses = await mapInSlices(host.clock, distinct, async (topic) => {
      const outcome = await outcomeOf(() => remove(topic));
      const name = topic.name ?? namesById.get(topic.topicId) ?? "";
      if (outcome.errorCode === kafkaError.none) {
        return { name, topicId: idsByName.get(name) ?? topic.topicId, ...outcome };
      }
      if (outcome.errorCode !== kafkaError.topicAuthorizationFailed) {
        return { ...topic, ...outcome };
      }
      // Topic ids can be guessed, so the response must not reveal the name of a hidden topic.
      const isHidden = topic.name === null && !isVisible(peer, name);
      return { ...topic, ...outcome, ...isHidden ? { errorMessage: null } : { name } };
    });
    return { responses };
  };
}

/** Returns the ids of at least the listed topics, by name. */
async function currentIds(
  view: ClusterView,
  listed: readonly ListedTopic[],
): Promise<ReadonlyMap<string, string>> {
  const names = listed.flatMap(({ name }) => name ?? []);
  const { topics } = await view.read(names.length < listed.length ? null : names);
  return new Map(topics.map((topic) => [topic.name, view.idOf(topic)]));
}

function refusal(code: KafkaRefusal["kafkaCode"], reason: string): KafkaRefusal {
  return new KafkaRefusal(code, `Cannot delete topic: ${reason}`);
}
