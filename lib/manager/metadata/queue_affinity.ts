/**
 * MACHINE. A queue's only partition has the replicas and the preferred leader of its coordinator, so
 * that no job crosses the network between the two. Such partitions are therefore not balanced
 * themselves, and do not count when streams are.
 */

import { coordinatorPartitionOf } from "../../protocol/jobs/coordinator_hash.ts";
import { sqsGroupOf } from "../../protocol/sqs/sqs.ts";
import {
  isEventTopic,
  isUntilDone,
  SQS_OPTION_PREFIX,
  type TopicOption,
} from "../../protocol/topics/topic_options.ts";
import { type Load, type PlacementBroker, withLeader } from "./placement.ts";
import type { MetadataView, Partition } from "./state.ts";

/** The partitions that follow a coordinator partition, each with the number of that partition. */
export type Queues = ReadonlyMap<Partition, number>;

/**
 * Returns the coordinator partition that a topic follows, or null if it is spread like a stream. An
 * event has a coordinator for each of its subscriptions.
 */
export function followedCoordinator(
  name: string,
  partitions: number,
  options: readonly TopicOption[],
): number | null {
  if (partitions !== 1 || !isUntilDone(options) || isEventTopic(options)) return null;
  const isOfSqs = options.some((option) => option.name.startsWith(SQS_OPTION_PREFIX));
  return coordinatorPartitionOf(isOfSqs ? sqsGroupOf(name) : name);
}

export function queuesOf(state: MetadataView): Queues {
  const queues = new Map<Partition, number>();
  for (const [name, options] of state.topicOptions) {
    const partitions = state.topics.get(name)?.partitions ?? [];
    const coordinator = followedCoordinator(name, partitions.length, options);
    if (coordinator !== null) queues.set(partitions[0], coordinator);
  }
  return queues;
}

/** Returns the queues of each coordinator partition, including those with several partitions. */
export function queueNamesByCoordinator(state: MetadataView): Map<number, string[]> {
  const names = new Map<number, string[]>();
  for (const [name, options] of state.topicOptions) {
    const coordinator = followedCoordinator(name, 1, options);
    if (coordinator !== null) names.getOrInsert(coordinator, []).push(name);
  }
  return names;
}

/** Returns copies of the brokers whose loads do not include the queues. */
export function withoutQueues(brokers: readonly PlacementBroker[], queues: Queues): Load[] {
  const loads = new Map<string, Load>(brokers.map((broker) => [broker.replicaId, { ...broker }]));
  for (const { replicas } of queues.keys()) {
    for (const id of replicas) {
      const load = loads.get(id);
      if (load === undefined) continue;
      load.replicas -= 1;
      load.leaders -= Number(id === replicas[0]);
    }
  }
  return [...loads.values()];
}

/**
 * Returns the replicas of a coordinator partition, beginning with the one that its queues prefer.
 * While its own preferred leader is dead, that is the leader that it has elected.
 */
export function withActingLeader(
  state: MetadataView,
  { replicas, leader }: Pick<Partition, "replicas" | "leader">,
): readonly string[] {
  const isAlive = (id: string) => state.brokerOf(id)?.alive === true;
  const isReplaced = !isAlive(replicas[0]) && leader !== null && replicas.includes(leader);
  return isReplaced && isAlive(leader) ? withLeader(replicas, leader) : replicas;
}
