/** This module deletes work groups, and tells a missing group from a lost response. */

import { toTrilogError } from "../../base/errors.ts";
import { isValidName } from "../../base/limits.ts";
import { COORDINATOR_TOPIC, deleteWorkMethod, noSuchWorkGroup } from "../../protocol/mod.ts";
import { type CoordinatorAccess, coordinatorPartitionOf } from "../connection/coordinators.ts";
import { refusalAfterLostAttempt, underlyingRefusal } from "../connection/unknown_outcomes.ts";

type DeletionAccess = Pick<CoordinatorAccess, "partitionRequest">;

const REQUEST_TIMEOUT_MS = 5_000;
/** The coordinator partitions do not exist until a group is first used. */
const MISSING_CODES: readonly string[] = ["no_such_group", "no_such_topic", "no_such_partition"];

/**
 * Deletes a work group. Returns false if it does not exist, and rejects with `outcome_unknown` if
 * that may be the effect of an attempt whose response was lost.
 */
export async function deleteWork(client: DeletionAccess, group: string): Promise<boolean> {
  if (!isValidName(group)) return false;
  let isLost = false;
  const response = await client.partitionRequest(
    COORDINATOR_TOPIC,
    coordinatorPartitionOf(group),
    deleteWorkMethod,
    { group },
    { deadlineMs: REQUEST_TIMEOUT_MS, onUnknownOutcome: () => isLost = true },
  ).catch((thrown) => {
    if (MISSING_CODES.includes(toTrilogError(thrown).code)) return null;
    throw thrown;
  });
  if (response?.existed) return true;
  if (isLost) throw refusalAfterLostAttempt(noSuchWorkGroup(group));
  return false;
}

/** Returns whether {@link deleteWork} has failed although the group no longer exists. */
export function isGroupGone(thrown: unknown): boolean {
  return underlyingRefusal(toTrilogError(thrown)).code === "no_such_group";
}

/** Deletes a work group for a caller that need not know whether it existed. */
export async function ensureWorkDeleted(client: DeletionAccess, group: string): Promise<void> {
  await deleteWork(client, group).catch((thrown) => {
    if (!isGroupGone(thrown)) throw thrown;
  });
}
