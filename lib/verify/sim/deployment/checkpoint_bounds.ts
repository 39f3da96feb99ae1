/**
 * Without faults, the log beyond the checkpoint of an internal log stays within twice its threshold.
 * The sizes are taken from the log's store, so that the check shares no bookkeeping with the policy.
 */

import type { Replica } from "../../../consensus/multiraft/replica.ts";
import { DEFAULT_LIMITS } from "../../../base/server_limits.ts";
import type { Deployment } from "./deployment.ts";

export class CheckpointBounds {
  constructor(private readonly deployment: Deployment) {}

  /** Describes a log that is too long, or returns null if there is none. */
  violation(): string | null {
    const { machines, options } = this.deployment;
    const { checkpointLogBytes } = { ...DEFAULT_LIMITS, ...options.limits };
    for (const machine of machines) {
      for (const replica of machine.replicas()) {
        if (replica.earlyCheckpoints === null) continue;
        const bytes = bytesBeyondCheckpoint(replica);
        const thresholdBytes = Math.max(checkpointLogBytes, replica.checkpoints.newestBytes);
        if (bytes <= 2 * thresholdBytes) continue;
        return `${machine.name} has ${bytes} bytes of ${replica.group} beyond its checkpoint, ` +
          `although the threshold is ${thresholdBytes}`;
      }
    }
    return null;
  }
}

function bytesBeyondCheckpoint({ store }: Replica): number {
  const index = store.snapshots().at(-1)?.last.index ?? 0;
  return store.segmentStarts().filter(({ first }) => first > index)
    .reduce((sum, { bytes }) => sum + bytes, 0);
}
