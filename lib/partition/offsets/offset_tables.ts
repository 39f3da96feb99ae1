/**
 * This module changes and reads the committed offsets of consumer groups and of consumers of the
 * HTTP API in one partition. It is part of the state machine of the coordinator partitions and, at
 * feature level 1, of the partition's own state machine.
 */

import type { Packable } from "../../base/encoding/msgpack.ts";
import {
  deletedResponse,
  dequeueResponse,
  groupResponse,
  type OffsetCommand,
} from "../commands.ts";
import type { ConsumerTable, OffsetBounds } from "./consumer_offsets.ts";
import type { CommittedOffset, GroupOffsetTable } from "./committed_offsets.ts";

export interface OffsetTables {
  readonly groups: GroupOffsetTable;
  readonly consumers: ConsumerTable;
}

/**
 * Applies an offset command of a group or a consumer, and throws if the command is refused.
 * `bounds` is the offset range of the partition. `index` is the log index of the command, which is
 * stored with a committed offset.
 */
export function applyOffsetCommand(
  { groups, consumers }: OffsetTables,
  command: OffsetCommand,
  bounds: OffsetBounds,
  index = 0,
): Packable {
  switch (command.kind) {
    case "claim":
      return groupResponse.encode(groups.claim(command));
    case "commit":
      return groupResponse.encode(groups.commit(command, bounds.endOffset, index));
    case "keep_offset":
      return groupResponse.encode(groups.storeOffset(command, index));
    case "delete_group":
      return deletedResponse.encode({ existed: groups.delete(command.group, command.below) });
    case "dequeue":
      return dequeueResponse.encode(consumers.dequeue(command, bounds));
    case "delete_consumer":
      return deletedResponse.encode({ existed: consumers.delete(command.consumer) });
  }
}

/**
 * Returns the committed offset of a group and the progress of a consumer. `born` is the generation
 * in which the group was created.
 */
export function lookUpOffset(
  tables: OffsetTables | null,
  { group, consumer }: { readonly group: string | null; readonly consumer: number | null },
  born = 0,
): {
  readonly kept: CommittedOffset | null;
  readonly next: number | null;
  readonly answeredRequests: number;
} {
  return {
    kept: group === null ? null : tables?.groups.storedOffset(group, born) ?? null,
    next: consumer === null ? null : tables?.consumers.next(consumer) ?? null,
    answeredRequests: consumer === null ? 0 : tables?.consumers.sequence(consumer) ?? 0,
  };
}

/** Returns all committed offsets in a partition, for metrics. */
export function offsetsForMetrics(tables: OffsetTables | null) {
  return {
    groups: tables?.groups.list().filter(({ group }) => !tables.groups.isDeleted(group)).map((
      { group, offset },
    ) => ({ group, offset })) ?? [],
    consumers: tables?.consumers.list().map(({ nextOffset }) => nextOffset) ?? [],
  };
}
