/** This module refuses requests that need a higher feature level than the cluster has. */

import { TrilogError } from "../../base/errors.ts";
import { levelTooLowError } from "../../base/levels.ts";
import type { ServedReplica } from "./served_replica.ts";

/**
 * Throws `unsupported_version` if the cluster is below the feature level `needed`. `clusterLevel`
 * is null while the broker has not heard from the managers, in which case the error is retryable.
 */
export function requireClusterLevel(
  { replica }: ServedReplica,
  clusterLevel: number | null,
  needed: number,
  action: string,
): void {
  if (Math.max(replica.level, clusterLevel ?? 0) >= needed) return;
  if (clusterLevel !== null) throw levelTooLowError(action, needed, clusterLevel);
  const reason = "this broker has not received the cluster's feature level yet";
  throw new TrilogError("unavailable", `Cannot ${action}: ${reason}`);
}
