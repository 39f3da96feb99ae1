/** This module converts the results of a group between the coordinator's form and that of a backup. */

import { TrilogError } from "../../../base/errors.ts";
import {
  MAX_ID_BYTES,
  MAX_RESULT_BYTES,
  type RequestOf,
  type ResponseOf,
  type ResultPage,
  type saveIdsMethod,
  type saveResultsMethod,
} from "../../../protocol/mod.ts";
import { currentSharePartitions } from "../search/job_search.ts";
import { idPage, type RestoredResults, resultPage } from "./result_backups.ts";
import { problemOfJson } from "./result_batch.ts";
import { keepsValues } from "./result_lifetime.ts";
import { datesOf, isExpired, type StatusContext } from "./job_status.ts";
import { sentence, type Text } from "../../../base/text/sentence.ts";
import { THIS_GROUP } from "../../../protocol/nouns.ts";

export function savedResults(
  context: StatusContext,
  { from }: Pick<RequestOf<typeof saveResultsMethod>, "from">,
): ResponseOf<typeof saveResultsMethod> {
  const { results, time, nowMs } = context;
  if (results === undefined) return { results: [], next: null, end: 0, unrecorded: null };
  const { page, next } = resultPage(results, from);
  const saved = page.filter((result) => !isExpired(context, result))
    .map((result) => ({ ...result, ...datesOf(context, result) }));
  const indexOf = (sequence: number) => saved.filter((one) => one.sequence < sequence).length;
  const range = results.cursor && results.unrecorded;
  const unrecorded = range &&
    {
      from: indexOf(range.from),
      to: indexOf(range.to),
      untilMs: time.toDate(range.untilMs, nowMs),
    };
  return { results: saved, next: next?.sequence ?? null, end: results.nextSequence, unrecorded };
}

export function savedIds(
  { group, results }: StatusContext,
  { sharePartition, from }: Pick<RequestOf<typeof saveIdsMethod>, "sharePartition" | "from">,
): ResponseOf<typeof saveIdsMethod> {
  const owner = group.sharePartitions.values().find(({ number }) => number === sharePartition);
  if (results === undefined || owner === undefined) return { ids: [], next: null };
  const { page, next } = idPage(results, owner, from);
  return { ids: page, next };
}

/** Throws `invalid_argument` if a page holds something that no worker could have stored. */
export function restorableResults(
  { group, time, nowMs }: StatusContext,
  page: ResultPage,
): RestoredResults {
  const refusal = (reason: Text) =>
    new TrilogError(
      "invalid_argument",
      sentence`Cannot restore the results of ${group.name}: ${reason}`,
    );
  const numbers = new Map(
    currentSharePartitions(group).map((one) => [`${one.topic}/${one.partition}`, one.number]),
  );
  const sharePartitionOf = ({ topic, partition }: { topic: string; partition: number }) => {
    const number = numbers.get(`${topic}/${partition}`);
    if (number === undefined) {
      throw refusal(
        sentence`the backup has results of ${topic}/${partition}, which the restored ${THIS_GROUP} lacks. Delete the restore with --abandon and repeat it, or use another backup`,
      );
    }
    return number;
  };
  for (const { count, id, value } of page.results) {
    if (count === 0 || (count > 1 && (id ?? value) !== null)) {
      throw refusal("a range of jobs in the backup is invalid. Restore another backup");
    }
    const problem = value === null ? null : problemOfJson(value, MAX_RESULT_BYTES);
    if (problem !== null) throw refusal(`a value is invalid, because ${problem}`);
  }
  // The id in a header need not be a valid one, and each of its bytes may have become a character.
  if ([...page.results, ...page.ids].some(({ id }) => (id?.length ?? 0) > MAX_ID_BYTES)) {
    throw refusal("an id is too long");
  }
  return {
    results: page.results.map((result) => ({
      ...result,
      value: keepsValues(group.settings) ? result.value : null,
      sequence: 0,
      sharePartition: sharePartitionOf(result),
      endedAtMs: time.toLogTime(result.endedAtMs, nowMs),
    })),
    ids: page.ids.map((one) => ({ ...one, sharePartition: sharePartitionOf(one) })),
    unrecordedUntilMs: page.unrecordedUntilMs
      ? time.toLogTime(page.unrecordedUntilMs, nowMs)
      : null,
  };
}
