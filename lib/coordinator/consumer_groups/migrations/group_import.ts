/**
 * At feature level 1 the managers store the consumer groups. This module imports those groups into
 * a coordinator partition. The managers' side of the import is in `../../../server/groups/group_forwarding.ts`.
 */

import type { ManagerRequests } from "../../../protocol/access/delegation.ts";
import type { CoordinatorCommand } from "../../commands.ts";
import { type ExportedGroups, exportGroupsMethod } from "../../../protocol/mod.ts";

const REQUEST_TIMEOUT_MS = 2_500;

/**
 * Fetches the groups of one coordinator partition from the managers in chunks, and replicates each
 * chunk with `propose`. An interrupted import starts again from the first chunk.
 */
export async function importGroups(
  { managers, coordinatorPartition }: {
    readonly managers: ManagerRequests;
    readonly coordinatorPartition: number;
  },
  propose: (command: CoordinatorCommand) => Promise<unknown>,
): Promise<void> {
  let after: string | null = "";
  while (after !== null) {
    const request = { coordinatorPartition, after };
    const chunk: ExportedGroups = await managers.request(
      exportGroupsMethod,
      request,
      REQUEST_TIMEOUT_MS,
    );
    const { groups, generation, last } = chunk;
    const isFirst = after === "";
    const isLast = last === null;
    await propose({ kind: "adopt_groups", isFirst, isLast, generation, groups });
    after = last;
  }
}
