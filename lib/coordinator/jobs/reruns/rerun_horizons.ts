/**
 * This module knows whether a group's scan has reached the reruns of all originals that it has
 * cancelled. Until then, nothing shows that the ids of those originals must stay held.
 */

import type { GroupMachine } from "../../machine.ts";
import type { WorkGroupCoordinator } from "../coordinator.ts";

/** The offsets below which all those reruns lie, by share partition, or null while they are read. */
type Horizon = { ends: Map<number, number> | null };

/** A new leader has no horizons, so it assumes that any unscanned job may be such a rerun. */
const horizons = new WeakMap<WorkGroupCoordinator, Map<string, Horizon>>();

/** Is called before an original is cancelled whose rerun may be unscanned. */
export function forgetHorizon(coordinator: WorkGroupCoordinator, group: string): void {
  horizons.get(coordinator)?.delete(group);
}

export async function isBehindReruns(
  coordinator: WorkGroupCoordinator,
  machine: GroupMachine,
  group: string,
): Promise<boolean> {
  const byGroup = horizons.getOrInsertComputed(coordinator, () => new Map());
  if (machine.group(group) === undefined) {
    byGroup.delete(group);
    return false;
  }
  const horizon = byGroup.getOrInsert(group, { ends: null });
  if (horizon.ends === null) {
    if (!await coordinator.catchUp(group)) return true;
    const read = machine.sharePartitionsOf(group);
    horizon.ends = new Map(read.map((one) => [one.number, coordinator.knownEndOf(one)]));
  }
  const { ends } = horizon;
  return machine.sharePartitionsOf(group)
    .some(({ number, table }) => table.next < (ends.get(number) ?? 0));
}
