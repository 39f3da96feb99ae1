/**
 * MACHINE. This module stores the committed offsets of consumer groups and of HTTP API consumers,
 * by topic partition. A topic partition that has no entry here may still hold offsets from feature
 * level 1, and those offsets must be imported before any request about that partition is answered.
 */

import * as t from "../../base/encoding/codec.ts";
import { COORDINATOR_LEVEL } from "../../base/stored_levels.ts";
import { mixOf } from "../../base/encoding/mix.ts";
import type { Packable } from "../../base/encoding/msgpack.ts";
import { catchRefusal, decodeCommand, isOffsetCommand } from "../../partition/commands.ts";
import { ConsumerTable } from "../../partition/offsets/consumer_offsets.ts";
import { GroupOffsetTable } from "../../partition/offsets/committed_offsets.ts";
import { boundsOf } from "../../partition/offsets/offset_bounds.ts";
import { applyOffsetCommand, type OffsetTables } from "../../partition/offsets/offset_tables.ts";
import type { PartitionRef } from "../../protocol/coordinators.ts";
import type { CommandOf } from "../commands.ts";
import type { MembershipState } from "./membership_state.ts";

export interface ImportedPartition extends PartitionRef, OffsetTables {
  /** Whether all chunks of the topic partition's own offsets have been imported. */
  readonly isImported: boolean;
}

export class OffsetStore {
  private partitions = new Map<string, ImportedPartition>();

  /** Returns the offsets in a topic partition, or null if their import has not finished. */
  get(raftGroupId: string): ImportedPartition | null {
    const found = this.partitions.get(raftGroupId);
    return found?.isImported ? found : null;
  }

  /** Yields the topic partitions whose import has finished. */
  *all(): Generator<ImportedPartition, void, void> {
    for (const partition of this.partitions.values()) if (partition.isImported) yield partition;
  }

  /**
   * Returns the groups and consumers that have an offset anywhere in the topic to which the given
   * partition belongs.
   */
  readersOfTopic(raftGroupId: string): { readonly groups: string[]; readonly consumers: number[] } {
    const isOfTopic = isInSameTopic(raftGroupId);
    const existing = [...this.all()].filter((partition) => isOfTopic(partition.raftGroupId));
    const groups = existing.flatMap(({ groups }) =>
      [...groups.generations()].map(([name]) => name).filter((name) => !groups.isDeleted(name))
    );
    const consumers = existing.flatMap(({ consumers }) => [...consumers.ids()]);
    return { groups: [...new Set(groups)], consumers: [...new Set(consumers)] };
  }

  /**
   * Imports a chunk of offsets. Chunks are ignored once the import has finished, because a
   * duplicate would undo later commits.
   */
  importOffsets({ groups, consumers, part, isLast, ...partitionRef }: CommandOf<"adopt">): void {
    const existing = this.partitions.get(partitionRef.raftGroupId);
    if (existing?.isImported || (part > 0 && existing === undefined)) return;
    const tables = part > 0
      ? existing!
      : { groups: new GroupOffsetTable(), consumers: new ConsumerTable() };
    tables.groups.add(groups);
    tables.consumers.add(consumers);
    this.partitions.set(partitionRef.raftGroupId, {
      ...tables,
      ...partitionRef,
      isImported: isLast,
    });
  }

  /**
   * Applies a change and returns the same result as a topic partition does at feature level 1.
   * Returns null if the partition's offsets have not been imported.
   */
  change(
    { raftGroupId, command: bytes, offsets }: CommandOf<"move">["changes"][number],
    members: MembershipState,
    level: number,
    index: number,
  ): Packable {
    const partition = this.get(raftGroupId);
    if (partition === null) return null;
    return catchRefusal({ level }, () => {
      // Releases up to 0.10.0 may write a coordinator partition's first commands at feature level 1.
      // Decoding at level 2 is safe, because no build of level 1 hosts coordinator partitions.
      const command = decodeCommand(bytes, Math.max(level, COORDINATOR_LEVEL));
      if (!isOffsetCommand(command)) return null;
      const isOwner = "generation" in command && members.isOwner(raftGroupId, command);
      // A claim records a member's generation in the partition, and so fences the members of
      // earlier generations. The member that owns the partition claims it implicitly. Only explicit
      // claims have the field `born`, which is the generation in which the group was created.
      if (isOwner && !("born" in command)) {
        partition.groups.claim({ ...command, born: members.creationGenerationOf(command.group) });
      }
      return applyOffsetCommand(partition, command, boundsOf(offsets), index);
    });
  }

  forget(raftGroupIds: readonly string[]): void {
    for (const raftGroupId of raftGroupIds) this.partitions.delete(raftGroupId);
  }

  checksum(): number {
    let sum = 0;
    for (const { groups, consumers } of this.partitions.values()) {
      sum = (sum + mixOf(groups.size, consumers.size)) >>> 0;
    }
    return sum;
  }

  store(): Packable {
    const ids = [...this.partitions.keys()].sort();
    return storedPartitions.encode(ids.map((raftGroupId) => {
      const { groups, consumers, ...partition } = this.partitions.get(raftGroupId)!;
      return { ...partition, groups: groups.store(), consumers: consumers.store() };
    }));
  }

  static restore(packed: Packable): OffsetStore {
    const store = new OffsetStore();
    const stored = storedPartitions.decode(packed, "positions");
    for (const { groups, consumers, ...partition } of stored) {
      store.partitions.set(partition.raftGroupId, {
        ...partition,
        groups: GroupOffsetTable.restore(groups),
        consumers: ConsumerTable.restore(consumers),
      });
    }
    return store;
  }
}

/** Returns the start of a Raft group id, which all partitions of its topic have in common. */
export function topicPrefixOf(raftGroupId: string): string {
  return raftGroupId.slice(0, raftGroupId.lastIndexOf("/") + 1);
}

/** Returns a predicate that matches the partitions of the same topic. */
export function isInSameTopic(raftGroupId: string): (other: string) => boolean {
  const topic = topicPrefixOf(raftGroupId);
  return (other) => other.startsWith(topic);
}

const storedPartitions = t.list(t.record({
  topic: t.name,
  partition: t.whole,
  raftGroupId: t.token,
  isImported: t.flag,
  groups: t.packed,
  consumers: t.packed,
}));
