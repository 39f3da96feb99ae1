/** This module asks about the dead letters that a coordinator is copying. */

import {
  COORDINATOR_TOPIC,
  deadLetterLagMethod,
  flushDeadLettersMethod,
  type LetterLag,
  type UnsentLetters,
} from "../../protocol/mod.ts";
import type { PartitionRequests } from "../connection/access.ts";
import { coordinatorPartitionOf, isCoordinatorTopicMissing } from "../connection/coordinators.ts";

/** Sends {@link flushDeadLettersMethod} to one coordinator partition. */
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
    if (isCoordinatorTopicMissing(thrown)) return [];
    throw thrown;
  }
}

/** Returns the unsent dead letters of a group. */
export async function deadLetterLagOf(
  access: Pick<PartitionRequests, "partitionRequest">,
  group: string,
  deadlineMs: number,
): Promise<readonly LetterLag[]> {
  const { partitions } = await access.partitionRequest(
    COORDINATOR_TOPIC,
    coordinatorPartitionOf(group),
    deadLetterLagMethod,
    { group },
    { deadlineMs },
  );
  return partitions;
}
