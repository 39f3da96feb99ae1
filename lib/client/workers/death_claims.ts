/**
 * A coordinator's response says whether jobs have died without a worker's report, as after a crash.
 * A worker with the callback `onDead` then claims them one by one, and so does the HTTP API for it.
 */

import { ignoreBecause } from "../../base/async/ignored_failures.ts";
import {
  claimDeathMethod,
  COORDINATOR_TOPIC,
  type UnseenDeadJob,
} from "../../protocol/jobs/work.ts";
import type { PartitionRequests } from "../connection/access.ts";
import { coordinatorPartitionOf } from "../connection/coordinators.ts";

const TIMEOUT_MS = 2_000;

export interface DeathClaim {
  readonly group: string;
  readonly topics: readonly string[];
  readonly version: number;
}

/** Resolves with null if there is no such job, or if the request fails. */
export async function claimDeath(
  access: Pick<PartitionRequests, "partitionRequest">,
  claim: DeathClaim,
): Promise<UnseenDeadJob | null> {
  const partition = coordinatorPartitionOf(claim.group);
  const response = await access
    .partitionRequest(COORDINATOR_TOPIC, partition, claimDeathMethod, claim, {
      deadlineMs: TIMEOUT_MS,
    })
    .catch(ignoreBecause("the next response announces the job again", null));
  return response?.death ?? null;
}
