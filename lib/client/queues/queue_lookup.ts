/**
 * This module finds out whether a name belongs to a queue, for the commands and the HTTP routes.
 * Unlike a queue object, they are given only the name of a group or of a topic.
 */

import { ignoreBecause } from "../../base/async/ignored_failures.ts";
import { inWords, sentenceOf, TrilogError } from "../../base/errors.ts";
import { Sentence, type Text } from "../../base/text/sentence.ts";
import { describeWorkMethod } from "../../protocol/mod.ts";
import { type QueueKind, queueKindOf, queueWording } from "../../protocol/jobs/queue_terms.ts";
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
  warnings: readonly Text[],
  deadlineMs?: number,
): Promise<readonly string[]> {
  const sentences = warnings.map(Sentence.of);
  if (!sentences.some((warning) => isAbout(name, warning))) return warnings.map(String);
  const kind = await lookUpQueueKind(client, name, deadlineMs);
  const wording = kind === null ? {} : queueWording(kind, name);
  return sentences.map((warning) => String(warning.in(wording)));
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
  if (thrown.code === "no_such_group" || !isAbout(name, sentenceOf(thrown))) return thrown;
  const kind = await lookUpQueueKind(client, name, deadlineMs);
  return kind === null ? thrown : inWords(thrown, queueWording(kind, name));
}

/** Whether a message would change if `name` were a queue. */
function isAbout(name: string, message: Sentence): boolean {
  return message.in(queueWording("queue", name)) !== message;
}
