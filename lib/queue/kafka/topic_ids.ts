/**
 * PURE. Topics by their ids, as later versions of the apis name them. An id is made of the cluster's and
 * of the topic's number, which is never reused: so nobody has to store it, and every broker knows that of
 * each partition that it has.
 */

import { NO_UUID } from "./schema.ts";

/** A Raft group of a partition: `p/TOPIC NUMBER/PARTITION`. */
const GROUP = /^p\/(\d+)\/\d+$/;
const CLUSTER = /^[0-9a-f]{16}$/;
const NUMBER_DIGITS = 16;

/** The id of the topic that has this group; none where the names have another form. */
export function topicIdOf(clusterId: string, groupId: string): string {
  const number = GROUP.exec(groupId)?.[1];
  if (number === undefined || !CLUSTER.test(clusterId)) return NO_UUID;
  return halfOf(clusterId) + Number(number).toString(16).padStart(NUMBER_DIGITS, "0");
}

/** The group of a partition whose topic has this id; null where it is not one of this cluster's. */
export function groupOf(clusterId: string, topicId: string, partition: number): string | null {
  if (!CLUSTER.test(clusterId) || !topicId.startsWith(halfOf(clusterId))) return null;
  return `p/${parseInt(topicId.slice(-NUMBER_DIGITS), 16)}/${partition}`;
}

/** Tools take an id as text in base64, which would begin with a dash if the first bit were set. */
function halfOf(clusterId: string): string {
  return (parseInt(clusterId[0], 16) & 7).toString(16) + clusterId.slice(1);
}

/** Finds topics by id, and the other way round; what does not exist is missing from the answers. */
export interface TopicIds {
  namesOf(ids: readonly string[]): Promise<ReadonlyMap<string, string>>;
  idsOf(names: readonly string[]): Promise<ReadonlyMap<string, string>>;
  /** The Raft groups of the partitions of each topic. */
  raftGroupsOf(names: readonly string[]): Promise<ReadonlyMap<string, readonly string[]>>;
  allNames(): Promise<readonly string[]>;
}

/** A topic in a request: by its name, or by its id where that is empty. */
export interface NamedTopic {
  readonly name: string;
  readonly topicId: string;
}

/**
 * Has `answer` see topics by name that a request names by id; the answers get the ids back. `refuse`
 * answers for ids that no topic has.
 */
export async function underNames<Topic extends NamedTopic, Answer extends object>(
  ids: Pick<TopicIds, "namesOf">,
  topics: readonly Topic[],
  answer: (topics: readonly Topic[]) => Promise<readonly Answer[]>,
  refuse: (topic: Topic) => Answer,
): Promise<(Answer & { readonly topicId: string })[]> {
  const names = await ids.namesOf(topics.map(({ topicId }) => topicId));
  const known = topics.filter(({ topicId }) => names.has(topicId));
  const unknown = topics.filter(({ topicId }) => !names.has(topicId));
  const named = known.map((topic) => ({ ...topic, name: names.get(topic.topicId)! }));
  const answers = await answer(named);
  return [
    ...answers.map((one, at) => ({ ...one, topicId: known[at].topicId })),
    ...unknown.map((topic) => ({ ...refuse(topic), topicId: topic.topicId })),
  ];
}
