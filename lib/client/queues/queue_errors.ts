/**
 * PURE. This module makes the errors of a queue object name their queue. The layers below know only
 * topics, partitions, groups and requests. The Python package has the same rules in `_terms.py`.
 */

import { TrilogError, withMessage } from "../../base/errors.ts";
import { inQueueTerms, type QueueKind } from "../../protocol/jobs/queue_terms.ts";

const PARTITION_SUBJECT = /^Cannot [^:"]* [\w.-]+\/\d+(?=: )/;

/** `verb` is what the call does to the queue, such as `add a job to`. Only the message changes. */
export function queueError<Thrown>(
  kind: QueueKind | "event",
  name: string,
  thrown: Thrown,
  verb = "use",
): Thrown | TrilogError {
  if (!(thrown instanceof TrilogError)) return thrown;
  const action = `${verb} ${kind} ${name}`;
  const message = inQueueTerms(kind, name, thrown.message)
    .replace(/^Cannot complete request in time(?=: )/, () => `Cannot ${action} in time`)
    .replace(
      /^Cannot determine the outcome of request(?=: )/,
      () => `Cannot determine the outcome of the request to ${action}`,
    )
    .replace(PARTITION_SUBJECT, () => `Cannot ${action}`);
  return withMessage(thrown, message);
}
