/** This module lets a server wait for the dead letters that a coordinator is copying. */

import { toTrilogError } from "../../base/errors.ts";
import { COORDINATOR_TOPIC, flushDeadLettersMethod, type UnsentLetters } from "../protocol/mod.ts";
import type { PartitionRequests } from "./access.ts";
import { isCoordinatorTopicMissing } from "./coordinators.ts";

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
