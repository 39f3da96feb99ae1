/**
 * This module delays the deletion of a topic until the dead letters of its jobs have been copied,
 * because a letter is read from that topic.
 */

import { toTrilogError } from "../../base/errors.ts";
import type { Logger } from "../../base/logger.ts";
import type { CoordinatorAccess } from "../client/coordinators.ts";
import { flushDeadLetters } from "../client/dead_letters.ts";
import { COORDINATOR_PARTITIONS, requireTopicDeletable } from "../protocol/mod.ts";

/** This is longer than a failover, and shorter than one attempt of a request to the managers. */
const COORDINATOR_MS = 2_000;

/**
 * Throws if letters are still unsent after a short wait. A coordinator that does not respond is
 * skipped with a warning, because topics must be deletable in a damaged cluster too.
 */
export async function awaitDeadLetters(
  coordinators: CoordinatorAccess,
  logger: Logger,
  topic: string,
  timeoutMs: number,
): Promise<void> {
  const results = await Promise.allSettled(Array.from(
    { length: COORDINATOR_PARTITIONS },
    (_, partition) => flushDeadLetters(coordinators, partition, topic, COORDINATOR_MS),
  ));
  const unsent = results.flatMap((result) => result.status === "fulfilled" ? result.value : []);
  requireTopicDeletable(`delete topic ${topic}`, unsent, timeoutMs);
  for (const { group, count, reason } of unsent) {
    logger.warn("Deleting a topic with dead jobs that have no dead letter", {
      topic,
      group,
      count,
      reason,
    });
  }
  const failed = results.find((result) => result.status === "rejected");
  if (failed === undefined) return;
  const reason = toTrilogError(failed.reason).message;
  logger.warn("Deleting a topic although some of its dead letters may be unsent", {
    topic,
    reason,
  });
}
