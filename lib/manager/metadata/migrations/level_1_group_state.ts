/**
 * MACHINE. This module holds the consumer groups that the managers store while the cluster is at
 * feature level 1. At later feature levels the maps are empty once the coordinator partitions have
 * imported the groups.
 */

import type { ConsumerGroup, KafkaGroup } from "../groups/group_records.ts";

/** The part of `MetadataState` that holds consumer groups. */
export class LevelOneGroupState {
  /**
   * The fraction of the cluster's limit on groups that this state may use. The managers may use all
   * of it. See `GroupsView`.
   */
  readonly groupsShare: number = 1;
  readonly groups = new Map<string, ConsumerGroup>();
  /** The members of the groups that use, or last used, Kafka's classic group protocol. */
  readonly kafkaGroups = new Map<string, KafkaGroup>();

  /** Returns the number of members of a consumer group, whichever protocol they use. */
  memberCount(group: string): number {
    const nativeMembers = this.groups.get(group)?.members.length ?? 0;
    return nativeMembers + (this.kafkaGroups.get(group)?.members.length ?? 0);
  }

  removeGroup(group: string): void {
    this.groups.delete(group);
    this.kafkaGroups.delete(group);
  }
}
