/** This module tells the operator why a command may wait for ever, and what ends the wait. */

import { listed } from "../../base/text/listed.ts";
import { argumentWord } from "../../base/text/shell_words.ts";
import { brokersDelayingDrain } from "../../monitor/explain/remedies/drain_obstacles.ts";
import { missingRoomOf, ROOM_ADVICE } from "../../monitor/explain/remedies/missing_room.ts";
import { type BrokerStatus, type ClusterStatus, hasDesiredVoters } from "../../protocol/mod.ts";
import { printError, type Terminal } from "../../terminal/terminal.ts";

/** Returns a function to call with each poll's advice. It prints the first that is not null. */
export function adviseOnce(terminal: Terminal): (advice: string | null) => void {
  let hasAdvised = false;
  return (advice) => {
    if (hasAdvised || advice === null) return;
    hasAdvised = true;
    // A terminal is in the middle of the line that shows the progress.
    if (terminal.stderrIsTerminal) terminal.writeError("\n");
    printError(terminal, advice);
  };
}

/** Returns null while a copy is running, because that copy would be counted twice. */
export function roomAdviceOf(status: ClusterStatus): string | null {
  const missing = status.partitions.every(hasDesiredVoters) ? missingRoomOf(status) : null;
  if (missing === null) return null;
  const dead = deadBrokersOf(status);
  const first = dead.length === 0 ? "" : `First start ${listed(dead)} again. `;
  return `waiting for space: ${missing.text}. ${first}${ROOM_ADVICE}`;
}

export function drainAdviceOf(drained: BrokerStatus, status: ClusterStatus): string | null {
  const dead = brokersDelayingDrain(drained, status);
  if (dead.length === 0) return null;
  return `waiting for ${listed(dead)} (dead): ${drained.id} gives up a replica only when the ` +
    `partition's other brokers know of it. Start ${listed(dead)} again, or also run ` +
    listed(dead.map((id) => `\`trilog cluster drain ${argumentWord(id)}\``)) +
    ". This drain continues if you press Ctrl-C";
}

/** A partition gains its two replicas together, so it waits for any dead broker that it needs. */
export function riseAdviceOf(status: ClusterStatus): string | null {
  const { brokers, replicaCount, partitions } = status;
  const dead = deadBrokersOf(status);
  const { length: running } = brokers.filter(({ alive, draining }) => alive && !draining);
  const isRising = partitions.some(({ voters }) => voters.length < replicaCount);
  if (dead.length === 0 || running >= replicaCount || !isRising) return null;
  return `waiting for ${listed(dead)} (dead): ${replicaCount} replicas need ${replicaCount} ` +
    `running servers. Start ${listed(dead)} again, or add a server`;
}

function deadBrokersOf({ brokers }: ClusterStatus): string[] {
  return brokers.filter(({ alive, draining }) => !alive && !draining).map(({ id }) => id);
}
