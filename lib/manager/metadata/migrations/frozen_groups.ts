/**
 * MACHINE. This module defines how the metadata state machine treats consumer groups. At feature
 * level 1 the state machine applies the group commands. From the log entry that raises the feature
 * level to 2, the groups are "frozen" and no longer change. A coordinator partition therefore
 * imports the same state however often it retries the import.
 */

import * as t from "../../../base/encoding/codec.ts";
import { COORDINATOR_LEVEL } from "../../../base/stored_levels.ts";
import { type AnyCommand, command } from "../command.ts";
import type { MetadataView } from "../state.ts";
import { groupCommands } from "../groups/group_commands.ts";
import { GENERATIONS } from "../groups/groups.ts";
import { type ConsumerGroup, encodeStoredGroup, type KafkaGroup } from "../groups/group_records.ts";
import { refusal } from "../../../base/refusals/refusal.ts";

/** Deletes groups from the managers' state after their coordinator partition has imported them. */
export const forgetGroups = command({
  name: "groups.forget",
  since: COORDINATOR_LEVEL,
  fields: t.record({ groups: t.list(t.name) }),
  answer: t.record<Record<never, never>>({}),
  apply(state, { groups }) {
    for (const group of groups) state.removeGroup(group);
    return {};
  },
});

/** All commands of the metadata state machine that concern consumer groups. */
export const levelOneGroupCommands: readonly AnyCommand[] = [...groupCommands, forgetGroups];

const frozenCommands: ReadonlySet<AnyCommand> = new Set(groupCommands);

/**
 * Throws `unavailable` if the command would change a group that is frozen at this feature level.
 * The client then retries, and the manager forwards the request to the group's coordinator. The
 * error text cannot change; "home" in it means the group's coordinator partition.
 */
export function refuseFrozenGroupCommand(command: AnyCommand, level: number): void {
  if (level < COORDINATOR_LEVEL || !frozenCommands.has(command)) return;
  throw refusal("group_moved");
}

/** Returns the generation counter, which increases whenever a group at the managers changes. */
export function nextGroupGeneration({ counters }: MetadataView): number | undefined {
  return counters.get(GENERATIONS);
}

/**
 * The maximum encoded size of an imported group, which must fit in one log entry of the coordinator
 * partition.
 */
const MAX_GROUP_BYTES = 2 ** 20;

/**
 * Encodes a group for the import. If the group is too large for one log entry (hundreds of members
 * with thousands of topics), its members are dropped and have to join again.
 */
export function encodeGroupForImport(group: ConsumerGroup, kafka: KafkaGroup | null): Uint8Array {
  const packed = encodeStoredGroup(group, kafka);
  if (packed.length <= MAX_GROUP_BYTES) return packed;
  return encodeStoredGroup({ ...group, members: [], partitions: [] }, kafka);
}
