/**
 * This module stores the committed offsets of consumer groups in one topic partition. Each offset
 * is protected by a fence, which is the generation and the member that last claimed the partition.
 * Before a member commits, it claims the partition by recording its id and generation there. The
 * latest claim in log order determines which member may commit. Generations come from a counter
 * that never repeats a number.
 */

import * as t from "../../base/encoding/codec.ts";
import { TrilogError } from "../../base/errors.ts";
import { COORDINATOR_LEVEL, OFFSET_ORDER_LEVEL } from "../../base/stored_levels.ts";
import { limits } from "../../base/limits.ts";
import type { Packable } from "../../base/encoding/msgpack.ts";
import type { CommandOf, GroupResult } from "../commands.ts";
import { refusal } from "../../base/refusals/refusal.ts";

const storedFence = t.record({
  group: t.text,
  generation: t.whole,
  member: t.text,
  offset: t.nullable(t.whole),
  /**
   * Whether the offset was committed in this generation, in which case the offset can only
   * increase.
   */
  isCommittedInGeneration: t.flag,
  /** The metadata that a Kafka client attached to the offset, or null for other clients. */
  metadata: t.nullable(t.text),
  leaderEpoch: t.since(COORDINATOR_LEVEL, t.nullable(t.whole), null),
  /** The log index of the entry that supplied the offset, or 0 if none was recorded. */
  index: t.since(OFFSET_ORDER_LEVEL, t.whole, 0),
});
/** Older snapshots lack the `metadata` field. */
const storedFences = t.list(t.extended(storedFence, { fields: 5, added: [null] }));
type Fence = Omit<t.Decoded<typeof storedFence>, "group">;

/** A committed offset, with the generation and the member that last claimed the partition. */
export type CommittedOffset = Omit<Fence, "isCommittedInGeneration" | "index">;

const NO_METADATA = { metadata: null, leaderEpoch: null } as const;

export class GroupOffsetTable {
  private groups = new Map<string, Fence>();

  /** Returns the committed offsets of all groups, sorted by group name. */
  list() {
    const names = [...this.groups.keys()].sort();
    return names.map((group) => {
      const { generation, member, offset } = this.groups.get(group)!;
      return { group, generation, member, offset };
    });
  }

  /** Yields the name of each group with the generation of its last claim. */
  *generations(): Iterable<readonly [group: string, generation: number]> {
    for (const [group, { generation }] of this.groups) yield [group, generation];
  }

  /**
   * Returns whether a Kafka client has deleted a group's offset. The fence remains, but does not
   * show that the group reads the partition. Only Kafka's commits have an index but no offset.
   */
  isDeleted(group: string): boolean {
    const fence = this.groups.get(group);
    return fence?.offset === null && fence.index > 0;
  }

  /** Returns the committed offset of a group that was created in generation `born`, or null. */
  committed(group: string, born: number): number | null {
    return this.storedOffset(group, born)?.offset ?? null;
  }

  /** Returns the same offset as {@link committed}, together with its fence and its metadata. */
  storedOffset(group: string, born: number): CommittedOffset | null {
    const fence = this.groups.get(group);
    if (fence === undefined || fence.generation < born) return null;
    const { generation, member, offset, metadata, leaderEpoch } = fence;
    return { generation, member, offset, metadata, leaderEpoch };
  }

  /**
   * Raises the fence and returns the committed offset. Throws `fenced` for an older generation, or
   * for another member of the same generation. `born` is the generation in which the group was
   * created. An offset from before that generation belongs to a deleted group with the same name,
   * and is discarded.
   */
  claim({ group, born, generation, member }: Omit<CommandOf<"claim">, "kind">): GroupResult {
    let fence = this.groups.get(group);
    if (fence !== undefined && fence.generation < born && generation >= born) fence = undefined;
    if (fence === undefined) {
      if (this.groups.size >= limits.partitionGroups && !this.groups.has(group)) {
        throw refusal("too_many_readers", { group, count: this.groups.size });
      }
    } else if (
      generation < fence.generation ||
      (generation === fence.generation && member !== fence.member)
    ) {
      throw fenced(group, generation, member, fence);
    }
    const offset = fence?.offset ?? null;
    const isCommittedInGeneration = fence?.generation === generation &&
      fence.isCommittedInGeneration;
    const { metadata, leaderEpoch } = fence ?? NO_METADATA;
    const index = fence?.index ?? 0;
    this.groups.set(group, {
      generation,
      member,
      offset,
      isCommittedInGeneration,
      metadata,
      leaderEpoch,
      index,
    });
    return { offset };
  }

  /**
   * Commits an offset and returns the offset that is stored afterwards. Within a generation the
   * offset never decreases, because a retried commit may arrive after a later one. Only the first
   * commit of a generation, such as a reset, may lower it. Throws `fenced` unless the caller made
   * the last claim.
   */
  commit(
    { group, generation, member, offset }: CommandOf<"commit">,
    endOffset: number,
    index = 0,
  ): GroupResult {
    const fence = this.groups.get(group);
    if (fence === undefined || fence.generation !== generation || fence.member !== member) {
      throw fenced(group, generation, member, fence);
    }
    if (offset > endOffset) {
      throw refusal("commit_beyond_end", { offset, end: endOffset });
    }
    if (fence.isCommittedInGeneration && fence.offset !== null && offset < fence.offset) {
      return { offset: fence.offset };
    }
    this.groups.set(group, {
      generation,
      member,
      offset,
      isCommittedInGeneration: true,
      ...NO_METADATA,
      index,
    });
    return { offset };
  }

  /**
   * Claims the partition and stores the offset without checking its value. Throws `fenced` as
   * {@link claim} does.
   */
  storeOffset(
    { offset, metadata, leaderEpoch, ...claim }: CommandOf<"keep_offset">,
    index = 0,
  ): GroupResult {
    this.claim(claim);
    const { group, generation, member } = claim;
    const storedOffset = { offset, metadata, leaderEpoch, index };
    this.groups.set(group, { generation, member, ...storedOffset, isCommittedInGeneration: false });
    return { offset };
  }

  /**
   * Applies the offset of a committed transaction, regardless of which member has claimed the
   * partition since. Transactions commit in any order, so an offset from a later log entry is kept.
   * An offset that was recorded below feature level 3 has no index and is always applied.
   */
  applyTransactionOffset(
    group: string,
    storedOffset: Pick<Fence, "offset" | "metadata" | "leaderEpoch" | "index">,
  ): void {
    const fence = this.groups.get(group);
    if (fence === undefined) return;
    if (storedOffset.index !== 0 && storedOffset.index < fence.index) return;
    this.groups.set(group, { ...fence, ...storedOffset, isCommittedInGeneration: false });
  }

  /**
   * Deletes a group's offset if its last claim has a generation lower than `below`. Returns whether
   * the offset was deleted.
   */
  delete(group: string, below: number): boolean {
    const fence = this.groups.get(group);
    return fence !== undefined && fence.generation < below && this.groups.delete(group);
  }

  get size(): number {
    return this.groups.size;
  }

  /** Encodes the groups that `isSelected` selects as a list, sorted by name. */
  store(isSelected: (group: string) => boolean = () => true): readonly Packable[] {
    const names = [...this.groups.keys()].filter(isSelected).sort();
    const fences = names.map((group) => ({ group, ...this.groups.get(group)! }));
    return storedFences.encode(fences) as readonly Packable[];
  }

  /**
   * Adds the groups from all or part of a list that `store` returned. Throws `malformed` for
   * invalid data.
   */
  add(packed: Packable): void {
    for (const { group, ...fence } of storedFences.decode(packed, "groups")) {
      this.groups.set(group, fence);
    }
  }

  /** Rebuilds a table from the result of `store`. Throws `malformed` for invalid data. */
  static restore(packed: Packable): GroupOffsetTable {
    const table = new GroupOffsetTable();
    table.add(packed);
    return table;
  }
}

function fenced(
  group: string,
  generation: number,
  member: string,
  fence: Fence | undefined,
): TrilogError {
  return fence === undefined
    ? refusal("partition_unclaimed", { group, member, generation })
    : refusal("partition_claimed", {
      group,
      member,
      generation,
      owner: fence.member,
      ownerGeneration: fence.generation,
    });
}
