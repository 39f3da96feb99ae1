/** This module tells the operator when a command waits for disk space. */

import { missingRoomOf, ROOM_ADVICE } from "../../monitor/explain/missing_room.ts";
import { type ClusterStatus, hasDesiredVoters } from "../../queue/protocol/mod.ts";
import { printError, type Terminal } from "../../terminal/terminal.ts";
import { listed } from "../../base/text/listed.ts";

/**
 * Returns a function to call with each status. It prints the advice once, and only when no copy is
 * running, because a running copy is counted twice.
 */
export function roomAdviser(terminal: Terminal): (status: ClusterStatus) => void {
  let hasAdvised = false;
  return (status) => {
    if (hasAdvised || !status.partitions.every(hasDesiredVoters)) return;
    const missing = missingRoomOf(status);
    if (missing === null) return;
    hasAdvised = true;
    const dead = status.brokers.filter(({ alive, draining }) => !alive && !draining);
    const first = dead.length === 0
      ? ""
      : `First start ${listed(dead.map(({ id }) => id))} again. `;
    // A terminal is in the middle of the line that shows the progress.
    if (terminal.stderrIsTerminal) terminal.writeError("\n");
    printError(terminal, `waiting for space: ${missing.text}. ${first}${ROOM_ADVICE}`);
  };
}
