/** PURE. Describes the racks that the managers have chosen for the leaders of queues. */

import { counted } from "../../../base/text/units.ts";
import type { ClusterStatus, NearRackStatus } from "../../../protocol/mod.ts";

/** Returns no line while the leaders are spread and may follow their workers. */
export function nearRackLines({ nearRacks, isLeaderRackOff }: ClusterStatus): string[] {
  if (isLeaderRackOff) return ["leader rack: off, so queues do not follow their workers"];
  return (nearRacks ?? []).map((status) => `near rack: ${status.rack}, ${stateOf(status)}`);
}

function stateOf({ queues, onProbation, barredMs }: NearRackStatus): string {
  const remedy = "`trilog cluster leader-rack --clear` ends that wait";
  if (barredMs > 0) {
    const time = counted(Math.ceil(barredMs / 60_000), "minute");
    return `which was overloaded, and gets no queues for ${time}. ${remedy}`;
  }
  const choice = `which is chosen to lead ${
    counted(queues, "queue")
  }, because their last jobs ran there`;
  if (onProbation.length === 0) return choice;
  const wait = `After a failure, a stall or a restart, ${
    onProbation.join(", ")
  } must first run for a while`;
  return `${choice}. ${wait}. ${remedy}`;
}
