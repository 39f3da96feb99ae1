/**
 * At feature level 1 the managers stored the consumer groups. Each coordinator partition imports its
 * groups from them, and the managers then delete those groups.
 */

import { batched } from "../../base/collections/batched.ts";
import { coordinatorPartitionOf } from "../../client/connection/coordinators.ts";
import { groupRetentionOf } from "../../manager/group_retention.ts";
import { GENERATIONS } from "../../manager/metadata/groups/groups.ts";
import {
  encodeGroupForImport,
  forgetGroups,
} from "../../manager/metadata/migrations/frozen_groups.ts";
import { type MetadataView, sortedValues } from "../../manager/metadata/state.ts";
import {
  type ExportedGroups,
  exportGroupsMethod,
  groupsImportedMethod,
} from "../../protocol/mod.ts";
import { serve } from "../../protocol/calls.ts";
import type { ExtensionContext } from "../../manager/extension.ts";

/** The target size of one chunk of imported groups. A single group may take up to 1 MiB. */
const CHUNK_BYTES = 256 * 1024;
/** The maximum number of imported groups that one command deletes from the managers' state. */
const MAX_GROUPS_PER_DELETE = 1_000;

export function serveGroupExport(context: ExtensionContext): void {
  const { rpc, leadership, machine, groupRetentionMs } = context;
  // Each barrier follows the raise of the level, after which no manager changes a group.
  serve(rpc, exportGroupsMethod, async ({ coordinatorPartition, after }) => {
    await leadership.barrier();
    return chunkOf(machine.state, coordinatorPartition, after);
  }, "peers");
  serve(rpc, groupsImportedMethod, async ({ coordinatorPartition }) => {
    await leadership.barrier();
    const names = [...machine.state.groups.keys()].filter((name) =>
      coordinatorPartitionOf(name) === coordinatorPartition
    );
    for (const groups of batched(names, () => 1, MAX_GROUPS_PER_DELETE)) {
      await leadership.run(forgetGroups, { groups });
    }
    return groupRetentionOf(groupRetentionMs);
  }, "peers");
}

function chunkOf(state: MetadataView, coordinatorPartition: number, after: string): ExportedGroups {
  const { groups, kafkaGroups, counters } = state;
  const generation = counters.get(GENERATIONS) ?? 1;
  const chunk: Uint8Array[] = [];
  let last: string | null = null;
  let bytes = 0;
  for (const group of sortedValues(groups)) {
    if (group.name <= after || coordinatorPartitionOf(group.name) !== coordinatorPartition) {
      continue;
    }
    const packed = encodeGroupForImport(group, kafkaGroups.get(group.name) ?? null);
    bytes += packed.length;
    if (last !== null && bytes > CHUNK_BYTES) return { generation, groups: chunk, last };
    chunk.push(packed);
    last = group.name;
  }
  return { generation, groups: chunk, last: null };
}
