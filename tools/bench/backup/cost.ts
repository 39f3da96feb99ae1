/** The cost of a step is the CPU time of its command and of the server, which Linux reports. */

import { nowMs } from "../../harness/harness.ts";
import { endedChildrenMicros, spentMicros } from "../processor_time.ts";

export interface Cost {
  readonly commandSeconds: number;
  readonly serverSeconds: number;
  readonly wallSeconds: number;
}

export interface Costs {
  readonly backup: Cost;
  readonly restore: Cost;
}

/** The command's time is that of the child processes that end during `step`. */
export async function costOf(serverPid: number, step: () => Promise<unknown>): Promise<Cost> {
  const [command, server, startMs] = [endedChildrenMicros(), spentMicros([serverPid]), nowMs()];
  await step();
  return {
    commandSeconds: (endedChildrenMicros() - command) / 1e6,
    serverSeconds: (spentMicros([serverPid]) - server) / 1e6,
    wallSeconds: (nowMs() - startMs) / 1_000,
  };
}

export function cpuSecondsOf(...costs: readonly Cost[]): number {
  return costs.reduce((sum, cost) => sum + cost.commandSeconds + cost.serverSeconds, 0);
}
