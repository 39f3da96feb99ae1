/**
 * Committed offsets of consumer groups, each behind a fence: the generation and member that
 * claimed the partition last. The managers give generations from a counter that is never reused;
 * here a claim decides, in the order of the log, which member may commit from then on.
 */

import * as t from "../../base/codec.ts";
import { TrilogError } from "../../base/errors.ts";
import { THIRD_LEVEL } from "../../base/levels.ts";
import { limits } from "../../base/limits.ts";
import type { Packable } from "../../base/msgpack.ts";
import type { CommandOf, GroupResult } from "./commands.ts";

const storedFence = t.record({
  group: t.text,
  generation: t.whole,
  member: t.text,
  offset: t.nullable(t.whole),
  /** Whether the offset was committed in this generation, and so can only rise in it. */
  fresh: t.flag,
  /** What a Kafka client remarked on its offset; null for other offsets. */
  metadata: t.nullable(t.text),
  leaderEpoch: t.since(2, t.nullable(t.whole), null),
  /** The log index of the entry that supplied the offset; 0 where none was recorded. */
  index: t.since(THIRD_LEVEL, t.whole, 0),
});
/** Offsets had no metadata at first. */
const storedFences = t.list(t.grown(storedFence, { fields: 5, added: [null] }));
type Fence = Omit<t.Decoded<typeof storedFence>, "group">;

/** A committed offset and the generation that claimed the partition last. */
export type KeptOffset = Omit<Fence, "fresh" | "index">;

const NO_REMARKS = { metadata: null, leaderEpoch: null } as const;

export class GroupTable {
  private groups = new Map<string, Fence>();

  /** Positions of all groups, sorted by name. */
  list() {
    const names = [...this.groups.keys()].sort();
    return names.map((group) => {
      const { generation, member, offset } = this.groups.get(group)!;
      return { group, generation, member, offset };
    });
  }

  /** Names of all groups, with the generations that claimed last. */
  *generations(): Iterable<readonly [group: string, generation: number]> {
    for (const [group, { generation }] of this.groups) yield [group, generation];
  }

  /** The offset that a group made in generation `born` has committed here, or null. */
  committed(group: string, born: number): number | null {
    return this.kept(group, born)?.offset ?? null;
  }

  /** The same, with all that is known of it. */
  kept(group: string, born: number): KeptOffset | null {
    const fence = this.groups.get(group);
    if (fence === undefined || fence.generation < born) return null;
    const { generation, member, offset, metadata, leaderEpoch } = fence;
    return { generation, member, offset, metadata, leaderEpoch };
  }

  /**
   * Raises the fence and returns the committed offset. Throws `fenced` for an older generation, or
   * another member of the same one. Nothing is left of a group of the same name that was deleted
   * before generation `born`.
   */
  claim({ group, born, generation, member }: Omit<CommandOf<"claim">, "kind">): GroupResult {
    let fence = this.groups.get(group);
    if (fence !== undefined && fence.generation < born && generation >= born) fence = undefined;
    if (fence === undefined) {
      if (this.groups.size >= limits.partitionGroups && !this.groups.has(group)) {
        throw new TrilogError(
          "too_many_groups",
          `Cannot claim partition for group ${group}: ${this.groups.size} groups have an offset ` +
            "in it",
        );
      }
    } else if (
      generation < fence.generation ||
      (generation === fence.generation && member !== fence.member)
    ) {
      throw fenced(group, generation, member, fence);
    }
    const offset = fence?.offset ?? null;
    const fresh = fence?.generation === generation && fence.fresh;
    const { metadata, leaderEpoch } = fence ?? NO_REMARKS;
    const index = fence?.index ?? 0;
    this.groups.set(group, { generation, member, offset, fresh, metadata, leaderEpoch, index });
    return { offset };
  }

  /**
   * Stores an offset; answers the one that is stored then. Within a generation it never goes back:
   * a commit that was repeated may arrive after the next one. Only the first commit of a
   * generation, such as that of a reset, may be lower. Throws `fenced` for all but the last
   * claimant.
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
      throw new TrilogError(
        "offset_out_of_range",
        `Cannot commit offset ${offset}: the partition ends at ${endOffset}`,
      );
    }
    if (fence.fresh && fence.offset !== null && offset < fence.offset) {
      return { offset: fence.offset };
    }
    this.groups.set(group, { generation, member, offset, fresh: true, ...NO_REMARKS, index });
    return { offset };
  }

  /** Claims and stores whatever offset it is; throws `fenced` as {@link claim} does. */
  keep(
    { offset, metadata, leaderEpoch, ...claimant }: CommandOf<"keep_offset">,
    index = 0,
  ): GroupResult {
    this.claim(claimant);
    const { group, generation, member } = claimant;
    const kept = { offset, metadata, leaderEpoch, index };
    this.groups.set(group, { generation, member, ...kept, fresh: false });
    return { offset };
  }

  /**
   * Applies the offset of a committed transaction, whoever has claimed the partition since. Commits
   * arrive in any order, so an offset that a later entry supplied stays. An offset that was held
   * below level 3 has no index and always applies.
   */
  settle(group: string, kept: Pick<Fence, "offset" | "metadata" | "leaderEpoch" | "index">): void {
    const fence = this.groups.get(group);
    if (fence === undefined) return;
    if (kept.index !== 0 && kept.index < fence.index) return;
    this.groups.set(group, { ...fence, ...kept, fresh: false });
  }

  /** Whether there was such a group that was last claimed before generation `below`. */
  delete(group: string, below: number): boolean {
    const fence = this.groups.get(group);
    return fence !== undefined && fence.generation < below && this.groups.delete(group);
  }

  get size(): number {
    return this.groups.size;
  }

  /** A list, sorted by name; `isWanted`: which groups are in it. */
  store(isWanted: (group: string) => boolean = () => true): readonly Packable[] {
    const names = [...this.groups.keys()].filter(isWanted).sort();
    const fences = names.map((group) => ({ group, ...this.groups.get(group)! }));
    return storedFences.encode(fences) as readonly Packable[];
  }

  /** Adds what `store` of a table has given, or a part of that list; throws `malformed`. */
  add(packed: Packable): void {
    for (const { group, ...fence } of storedFences.decode(packed, "groups")) {
      this.groups.set(group, fence);
    }
  }

  /** The table that `store` described; throws `malformed`. */
  static restore(packed: Packable): GroupTable {
    const table = new GroupTable();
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
  const holder = fence === undefined
    ? "no member claimed it"
    : `it was claimed by ${fence.member} in generation ${fence.generation}`;
  return new TrilogError(
    "fenced",
    `Cannot use partition for group ${group} as ${member} in generation ${generation}: ${holder}`,
  );
}
