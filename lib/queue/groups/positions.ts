/**
 * MACHINE. Positions of consumer groups and of the consumers of the HTTP API, partition by partition.
 * A partition that the home does not know has kept its positions itself up to now: they are taken
 * over before anything is said about them.
 */

import * as t from "../../base/codec.ts";
import { mixOf } from "../../base/mix.ts";
import type { Packable } from "../../base/msgpack.ts";
import { answered, decodeCommand, isPositionCommand } from "../partition/commands.ts";
import { ConsumerTable, type OffsetBounds } from "../partition/consumers.ts";
import { GroupTable } from "../partition/groups.ts";
import { changePosition, type PositionTables } from "../partition/positions.ts";
import type { Place, StatedOffsets } from "../protocol/homes.ts";
import { HOMES_SINCE } from "../protocol/work.ts";
import type { CommandOf } from "./commands.ts";
import type { HomeMembers } from "./members.ts";

export interface KnownPartition extends Place, PositionTables {
  /** False while parts of what it has kept itself are missing. */
  readonly isWhole: boolean;
}

export class HomePositions {
  private partitions = new Map<string, KnownPartition>();

  /** Null where the partition's positions were not taken over yet. */
  get(groupId: string): KnownPartition | null {
    const found = this.partitions.get(groupId);
    return found?.isWhole ? found : null;
  }

  /** Those that were taken over. */
  *all(): Generator<KnownPartition, void, void> {
    for (const partition of this.partitions.values()) if (partition.isWhole) yield partition;
  }

  /** Groups and consumers with a position in any partition of this one's topic. */
  readersOfTopic(groupId: string): { readonly groups: string[]; readonly consumers: number[] } {
    const isOfTopic = isBeside(groupId);
    const known = [...this.all()].filter((partition) => isOfTopic(partition.groupId));
    const groups = known.flatMap(({ groups }) => [...groups.generations()].map(([name]) => name));
    const consumers = known.flatMap(({ consumers }) => [...consumers.ids()]);
    return { groups: [...new Set(groups)], consumers: [...new Set(consumers)] };
  }

  /** Applied once: a repeat would undo later commits. */
  adopt({ groups, consumers, part, isLast, ...place }: CommandOf<"adopt">): void {
    const known = this.partitions.get(place.groupId);
    if (known?.isWhole || (part > 0 && known === undefined)) return;
    const tables = part > 0 ? known! : { groups: new GroupTable(), consumers: new ConsumerTable() };
    tables.groups.add(groups);
    tables.consumers.add(consumers);
    this.partitions.set(place.groupId, { ...tables, ...place, isWhole: isLast });
  }

  /** Answers as the partition itself did; null where it is not known here. */
  change(
    { groupId, command: bytes, offsets }: CommandOf<"move">["changes"][number],
    members: HomeMembers,
    level: number,
    index: number,
  ): Packable {
    const partition = this.get(groupId);
    if (partition === null) return null;
    return answered(() => {
      // The log of a new home has the first level for a moment; no such build has ever had a home.
      const command = decodeCommand(bytes, Math.max(level, HOMES_SINCE));
      if (!isPositionCommand(command)) return null;
      const isOwner = "generation" in command && members.isOwner(groupId, command);
      // The partition's owner claims it implicitly.
      if (isOwner && !("born" in command)) {
        partition.groups.claim({ ...command, born: members.bornOf(command.group) });
      }
      return changePosition(partition, command, boundsOf(offsets), index);
    });
  }

  forget(groupIds: readonly string[]): void {
    for (const groupId of groupIds) this.partitions.delete(groupId);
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
    return storedPartitions.encode(ids.map((groupId) => {
      const { groups, consumers, ...partition } = this.partitions.get(groupId)!;
      return { ...partition, groups: groups.store(), consumers: consumers.store() };
    }));
  }

  static restore(packed: Packable): HomePositions {
    const positions = new HomePositions();
    const stored = storedPartitions.decode(packed, "positions");
    for (const { groups, consumers, ...partition } of stored) {
      positions.partitions.set(partition.groupId, {
        ...partition,
        groups: GroupTable.restore(groups),
        consumers: ConsumerTable.restore(consumers),
      });
    }
    return positions;
  }
}

/** Whether partitions are of the same topic as this one: their ids begin with its number. */
export function isBeside(groupId: string): (other: string) => boolean {
  const topic = groupId.slice(0, groupId.lastIndexOf("/") + 1);
  return (other) => other.startsWith(topic);
}

/** Without stated ones nothing is refused for its offset. */
const ANY: OffsetBounds = { startOffset: 0, endOffset: Infinity, locate: () => null };

function boundsOf(stated: StatedOffsets | null): OffsetBounds {
  if (stated === null) return ANY;
  const { startOffset, endOffset, missing } = stated;
  return {
    startOffset,
    endOffset,
    locate(offset) {
      let baseOffset = Math.max(offset, startOffset);
      for (const { from, to } of missing) {
        if (baseOffset >= from && baseOffset < to) baseOffset = to;
      }
      return baseOffset < endOffset ? { baseOffset } : null;
    },
  };
}

const storedPartitions = t.list(t.record({
  topic: t.name,
  partition: t.whole,
  groupId: t.token,
  isWhole: t.flag,
  groups: t.packed,
  consumers: t.packed,
}));
