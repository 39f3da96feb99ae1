/** This module asks about the dead letters that a coordinator is copying. */

import { toTrilogError } from "../../base/errors.ts";
import {
  COORDINATOR_TOPIC,
  deadLetterLagMethod,
  flushDeadLettersMethod,
  type LetterLag,
  type UnsentLetters,
} from "../../protocol/mod.ts";
import type { PartitionRequests } from "../connection/access.ts";
import { coordinatorPartitionOf, isCoordinatorTopicMissing } from "../connection/coordinators.ts";

/**
 * Sends {@link flushDeadLettersMethod} to one coordinator partition. A coordinator of an earlier
 * release lacks that method, and counts as having no unsent letters.
 */
export async function flushDeadLetters(
  access: Pick<PartitionRequests, "partitionRequest">,
  coordinatorPartition: number,
  topic: string,
  deadlineMs: number,
): Promise<readonly UnsentLetters[]> {
  try {
    const { unsent } = await access.partitionRequest(
      COORDINATOR_TOPIC,
      coordinatorPartition,
      flushDeadLettersMethod,
      { topic },
      { deadlineMs },
    );
    return unsent;
  } catch (thrown) {
    const isUnknown = toTrilogError(thrown).code === "unknown_method";
    if (isUnknown || isCoordinatorTopicMissing(thrown)) return [];
    throw thrown;
  }
}

/** Returns the unsent dead letters of a group, or null from a coordinator of an earlier release. */
export async function deadLetterLagOf(
  access: Pick<PartitionRequests, "partitionRequest">,
  group: string,
  deadlineMs: number,
): Promise<readonly LetterLag[] | null> {
  try {
    const { partitions } = await access.partitionRequest(
      COORDINATOR_TOPIC,
      coordinatorPartitionOf(group),
      deadLetterLagMethod,
      { group },
      { deadlineMs },
    );
    return partitions;
  } catch (thrown) {
    if (toTrilogError(thrown).code === "unknown_method") return null;
    throw thrown;
  }
}
