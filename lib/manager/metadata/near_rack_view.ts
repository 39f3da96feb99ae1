/** PURE. The cluster's status shows the near racks, and those that are barred after an overload. */

import type { NearRackStatus } from "../../protocol/cluster/status.ts";
import { barredMs, rackOfBroker } from "./near_racks.ts";
import { queueNamesByCoordinator } from "./queue_affinity.ts";
import type { MetadataView } from "./state.ts";

/** Returns null if there is none. `nowMs` is a log timestamp. */
export function nearRackStatuses(state: MetadataView, nowMs: number): NearRackStatus[] | null {
  const barred = state.overloads.keys().filter((rack) => barredMs(state, rack, nowMs) > 0);
  const racks = [...new Set([...state.nearRacks.values(), ...barred])].sort();
  if (racks.length === 0) return null;
  const names = queueNamesByCoordinator(state);
  return racks.map((rack) => ({
    rack,
    queues: [...state.nearRacks].filter(([, near]) => near === rack)
      .flatMap(([id]) => names.get(state.partitionOf(id)!.partition) ?? []).length,
    onProbation: state.sortedBrokers().filter((broker) => rackOfBroker(broker) === rack)
      .map(({ id }) => id).filter((id) => state.isOnProbation(id)),
    barredMs: Math.ceil(barredMs(state, rack, nowMs)),
  }));
}
