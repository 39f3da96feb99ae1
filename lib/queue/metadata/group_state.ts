/**
 * MACHINE. What commands about groups need of the state that they change: that of the managers up to
 * level 1, and that of a home of groups from then on.
 */

import type { Command } from "./command.ts";
import type { ConsumerGroup, KafkaGroup } from "./group_records.ts";

/** A topic as far as groups need it. */
export interface GroupTopic {
  readonly name: string;
  /** By number. */
  readonly partitions: readonly { readonly groupId: string }[];
}

/** The state for readers. */
export interface GroupsView {
  /** Which part of what a cluster may have of groups this state may have: see {@link shareOf}. */
  readonly groupsShare: number;
  /** Changes with the partitions of topics. */
  readonly placementVersion: number;
  readonly counters: ReadonlyMap<string, number>;
  readonly topics: ReadonlyMap<string, GroupTopic>;
  readonly groups: ReadonlyMap<string, ConsumerGroup>;
  /** Members of those that Kafka clients consume in, or did last. */
  readonly kafkaGroups: ReadonlyMap<string, KafkaGroup>;
  partitionOf(
    groupId: string,
  ): { readonly topic: GroupTopic; readonly partition: number } | undefined;
  /**
   * Whether a partition was created after the group subscribed to its topic. Only coordinator
   * partitions record this.
   */
  isAddedPartition?(group: string, topic: string, partition: number): boolean;
  /** How many members a consumer group has, whatever clients they are. */
  memberCount(group: string): number;
}

export interface GroupsState extends GroupsView {
  readonly groups: Map<string, ConsumerGroup>;
  readonly kafkaGroups: Map<string, KafkaGroup>;
  nextNumber(purpose: "generation"): number;
  removeGroup(group: string): void;
}

export type GroupCommand<Fields, Answer> = Command<Fields, Answer, GroupsState>;

/** What a state may have of groups, where the whole cluster may have `most`. */
export function shareOf({ groupsShare }: Pick<GroupsView, "groupsShare">, most: number): number {
  return most * groupsShare;
}
