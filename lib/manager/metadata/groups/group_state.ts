/**
 * MACHINE. This module defines the state on which the group commands operate. It is implemented by
 * the coordinator partitions and, for feature level 1, by the managers' metadata.
 */

import { limits } from "../../../base/limits.ts";
import type { Command } from "../command.ts";
import type { ConsumerGroup, KafkaGroup } from "./group_records.ts";

/** The fields of a topic that consumer groups need. */
export interface GroupTopic {
  readonly name: string;
  /** The partitions, indexed by partition number. */
  readonly partitions: readonly { readonly raftGroupId: string }[];
}

/** A read-only view of the group state. */
export interface GroupsView {
  /**
   * The fraction of the cluster-wide limits on groups that applies to this state; see
   * {@link shareOf}.
   */
  readonly groupsShare: number;
  /** Whether the higher limits of feature level 3 apply to a group's topics and partitions. */
  readonly allowsLargeGroups?: boolean;
  /** Whether the `range` strategy co-partitions topics in the command that is being applied. */
  readonly copartitions?: boolean;
  /** A version that changes whenever the partitions of a topic change. */
  readonly placementVersion: number;
  readonly counters: ReadonlyMap<string, number>;
  readonly topics: ReadonlyMap<string, GroupTopic>;
  readonly groups: ReadonlyMap<string, ConsumerGroup>;
  /** The members of the groups that use, or last used, Kafka's classic group protocol. */
  readonly kafkaGroups: ReadonlyMap<string, KafkaGroup>;
  partitionOf(
    raftGroupId: string,
  ): { readonly topic: GroupTopic; readonly partition: number } | undefined;
  /**
   * Returns whether a partition was created after the group subscribed to its topic. Only
   * coordinator partitions record this.
   */
  isAddedPartition?(group: string, topic: string, partition: number): boolean;
  /** Returns the number of members of a consumer group, whichever protocol they use. */
  memberCount(group: string): number;
}

export interface GroupsState extends GroupsView {
  readonly groups: Map<string, ConsumerGroup>;
  readonly kafkaGroups: Map<string, KafkaGroup>;
  nextNumber(purpose: "generation"): number;
  removeGroup(group: string): void;
}

export type GroupCommand<Fields, Reply> = Command<Fields, Reply, GroupsState>;

/** Returns the maximum number of partitions that one group assigns to its members. */
export function maxGroupPartitions({ allowsLargeGroups }: GroupsView): number {
  return allowsLargeGroups ? limits.largeGroupPartitions : limits.groupPartitions;
}

/** Returns this state's share of the cluster-wide limit `clusterLimit`. */
export function shareOf(
  { groupsShare }: Pick<GroupsView, "groupsShare">,
  clusterLimit: number,
): number {
  return clusterLimit * groupsShare;
}
