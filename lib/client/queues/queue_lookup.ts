/**
 * This module finds out whether a name belongs to a queue, for the commands and the HTTP routes.
 * Unlike a queue object, they are given only the name of a group or of a topic.
 */

import { ignoreBecause } from "../../base/async/ignored_failures.ts";
import { TrilogError, withMessage } from "../../base/errors.ts";
import { describeWorkMethod } from "../../protocol/mod.ts";
import { inQueueTerms, type QueueKind, queueKindOf } from "../../protocol/jobs/queue_terms.ts";
import type { PartitionRequests } from "../connection/access.ts";
import { callCoordinatorOf } from "../connection/coordinators.ts";

type Access = Pick<PartitionRequests, "partitionRequest">;

const LOOKUP_MS = 5_000;

/** Returns null if the name is neither a queue's nor a subscription's, or if the lookup fails. */
export function lookUpQueueKind(
  client: Access,
  group: string,
  deadlineMs = LOOKUP_MS,
): Promise<QueueKind | null> {
  return callCoordinatorOf(client, group, describeWorkMethod, { group }, deadlineMs)
    .then(
      ({ lanes }) => queueKindOf(group, lanes.map(({ topic }) => topic)),
      ignoreBecause("the kind only selects the words of a message", null),
    );
}

/** Returns warnings about the group `name` in the terms of its queue, if it has one. */
export async function warningsInQueueTerms(
  client: Access,
  name: string,
  warnings: readonly string[],
  deadlineMs?: number,
): Promise<readonly string[]> {
  if (warnings.every((text) => inQueueTerms("queue", name, text) === text)) return warnings;
  const kind = await lookUpQueueKind(client, name, deadlineMs);
  return kind === null ? warnings : warnings.map((text) => inQueueTerms(kind, name, text));
}

/**
 * Returns the refusal of a request about `name` in the terms of its queue, if it has one. Any other
 * failure is returned at once, because the lookup would fail too.
 */
export async function refusalInQueueTerms(
  client: Access,
  name: string,
  thrown: unknown,
  deadlineMs?: number,
): Promise<unknown> {
  if (!(thrown instanceof TrilogError) || thrown.retryable) return thrown;
  const { code, message } = thrown;
  if (code === "no_such_group" || inQueueTerms("queue", name, message) === message) return thrown;
  const kind = await lookUpQueueKind(client, name, deadlineMs);
  return kind === null ? thrown : withMessage(thrown, inQueueTerms(kind, name, message));
}
