/** A backup carries the number of replicas and the leader rack, if they differ from the defaults. */

import { errorReason } from "../../base/async/failures.ts";
import { toTrilogError } from "../../base/errors.ts";
import { SAVED_PLACEMENT_LEVEL } from "../../base/levels.ts";
import { limits } from "../../base/limits.ts";
import { argumentWord } from "../../base/text/shell_words.ts";
import type { Client } from "../../client/client.ts";
import {
  clusterStatusMethod,
  setLeaderRackMethod,
  setReplicaCountMethod,
} from "../../protocol/mod.ts";
import { clusterLevel } from "../shared/managers_client.ts";

const REQUEST_MS = 30_000;
/** The lack of servers is a retryable error, so this is how long a restore waits for them. */
const CHANGE_MS = 5_000;

/** Null stands for the default. */
interface Placement {
  readonly replicaCount: number | null;
  readonly leaderRack: string | null;
  readonly isLeaderRackOff: boolean;
}

/** Omits the settings below their level, so that they keep no older cluster from restoring the file. */
export async function readPlacement(client: Client, maxLevel: number): Promise<Placement> {
  const level = Math.min(maxLevel, await clusterLevel(client.managers));
  if (level < SAVED_PLACEMENT_LEVEL) {
    return { replicaCount: null, leaderRack: null, isLeaderRackOff: false };
  }
  const request = { consistency: "linearizable" } as const;
  const status = await client.managers.request(clusterStatusMethod, request, REQUEST_MS);
  return {
    replicaCount: status.replicaCount === limits.partitionReplicas ? null : status.replicaCount,
    leaderRack: status.leaderRack?.rack ?? null,
    isLeaderRackOff: status.isLeaderRackOff,
  };
}

/** Returns a warning for each setting that the cluster refuses, as for the lack of servers. */
export async function restorePlacement(
  client: Client,
  { replicaCount: count, leaderRack: rack, isLeaderRackOff: isOff }: Placement,
): Promise<string[]> {
  const warnings: string[] = [];
  const warnOf = (setting: string, words: string) => (thrown: unknown) => {
    const advice = `To set it later, run \`trilog cluster ${words}\``;
    warnings.push(
      `the ${setting} is not restored: ${errorReason(toTrilogError(thrown))}. ${advice}`,
    );
  };
  if (count !== null) {
    const request = { requestId: client.newRequestId(), count };
    await client.managers.request(setReplicaCountMethod, request, CHANGE_MS)
      .catch(warnOf("number of replicas", `replicas ${count}`));
  }
  if (rack !== null || isOff) {
    const request = { requestId: client.newRequestId(), rack, isOff };
    await client.managers.request(setLeaderRackMethod, request, CHANGE_MS)
      .catch(warnOf("leader rack", `leader-rack ${rack === null ? "--off" : argumentWord(rack)}`));
  }
  return warnings;
}
