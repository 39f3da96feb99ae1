/**
 * PURE. The errors of a queue object name their queue, although the layers below know only topics,
 * partitions, groups and requests. The Python package has the same words in `_terms.py`.
 */

import { errorAction } from "../../base/async/failures.ts";
import { sentenceOf, TrilogError, withMessage } from "../../base/errors.ts";
import { sentence } from "../../base/text/sentence.ts";
import { type QueueKind, queueWording } from "../../protocol/jobs/queue_terms.ts";

/** `verb` is what the call does to the queue, such as `add a job to`. Only the message changes. */
export function queueError<Thrown>(
  kind: QueueKind | "event",
  name: string,
  thrown: Thrown,
  verb = "use",
): Thrown | TrilogError {
  if (!(thrown instanceof TrilogError)) return thrown;
  const action = `${verb} ${kind} ${name}`;
  const nouns = queueWording(kind, name);
  const failed = errorAction(thrown);
  const start = failed.has("partition") ? `Cannot ${action}` : failed.in({
    ...nouns,
    complete_in_time: () => `${action} in time`,
    this_request: () => `the request to ${action}`,
  });
  const rest = sentenceOf(thrown).slice(String(failed).length);
  return withMessage(thrown, sentence`${start}${rest.in(nouns)}`);
}
