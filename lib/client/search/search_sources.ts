/** This module finds the sources of a new search, which are up to three kinds for each group. */

import { ignoreBecause } from "../../base/async/ignored_failures.ts";
import { isCausedByClosedClient, toTrilogError } from "../../base/errors.ts";
import { RESULT_OUTCOMES } from "../../protocol/jobs/job_results.ts";
import { COORDINATOR_PARTITIONS, COORDINATOR_TOPIC, noSuchWorkGroup } from "../../protocol/mod.ts";
import {
  beginSearchMethod,
  NEWEST,
  type SearchedGroup,
  type SearchFilter,
} from "../../protocol/topics/search.ts";
import { earliestFinishMs, mayMatchIn } from "../../protocol/topics/search_matching.ts";
import type { TopicMetadata } from "../../protocol/metadata.ts";
import type { PartitionRequests } from "../connection/access.ts";
import { coordinatorPartitionOf, isCoordinatorTopicMissing } from "../connection/coordinators.ts";
import {
  failedSource,
  gapOmission,
  hiddenHistory,
  hiddenJobs,
  laterHistory,
  noHistory,
} from "./omissions.ts";
import type { Source } from "./search_cursor.ts";
import type { JobSearchOmission } from "./search_types.ts";

export const SEARCH_TIMEOUT_MS = 5_000;

export interface SearchAccess extends Pick<PartitionRequests, "clock" | "partitionRequest"> {
  topic(name: string): Promise<TopicMetadata>;
  latestMetadata?(): Promise<void>;
}

/** What all parts of one page of a search share. */
export interface SearchScope {
  readonly client: SearchAccess;
  /** The group to search, or null for all. */
  readonly group: string | null;
  readonly filter: SearchFilter;
  readonly omissions: JobSearchOmission[];
  /** Whether a result lacked errors, which may have moved to the history since the search began. */
  mayHaveMissedCopy?: boolean;
}

/** The errors after which the rest of a search could not succeed either. */
const FATAL_CODES = [
  "unauthorized",
  "unsupported_version",
  "unknown_method",
  "wrong_cluster",
  "invalid_argument",
];
/** The errors that a later attempt would meet again. */
const LASTING_CODES = ["not_authorized", "no_such_group", "no_such_topic", "topic_replaced"];

/**
 * Records that a source has failed, or throws. One unavailable queue must not prevent a search of all
 * others. A search of one queue fails instead, and can be continued with the same cursor.
 */
export function noteFailure(scope: SearchScope, group: string | null, thrown: unknown): void {
  const error = toTrilogError(thrown);
  const isFatal = FATAL_CODES.includes(error.code) || isCausedByClosedClient(error) ||
    (scope.group !== null && !LASTING_CODES.includes(error.code));
  if (isFatal) throw thrown;
  scope.omissions.push(failedSource(group, error));
}

export async function firstSources(scope: SearchScope): Promise<Source[]> {
  const { address } = scope.filter;
  const groups = (await searchedGroups(scope)).filter(({ isReadable, partitions }) =>
    !isReadable || address === null || partitions.some(({ topic }) => topic === address.topic)
  ).sort((left, right) => left.group < right.group ? -1 : 1);
  // The cached metadata could be that of a history that was deleted and created again.
  if (groups.some(({ historyTopic }) => historyTopic !== null)) {
    await scope.client.latestMetadata?.().catch(
      ignoreBecause("a search works without the managers"),
    );
  }
  return (await Promise.all(groups.map((group) => sourcesOf(scope, group)))).flat();
}

async function searchedGroups(scope: SearchScope): Promise<readonly SearchedGroup[]> {
  const { client, group } = scope;
  const begin = (partition: number) =>
    client.partitionRequest(COORDINATOR_TOPIC, partition, beginSearchMethod, { group }, {
      deadlineMs: SEARCH_TIMEOUT_MS,
    }).then(({ groups }) => groups, (thrown) => {
      if (!isCoordinatorTopicMissing(thrown)) throw thrown;
      if (group !== null) throw noSuchWorkGroup(group);
      return [];
    });
  if (group !== null) return await begin(coordinatorPartitionOf(group));
  const outcomes = await Promise.allSettled(
    Array.from({ length: COORDINATOR_PARTITIONS }, (_, partition) => begin(partition)),
  );
  const failures = outcomes.filter((outcome) => outcome.status === "rejected");
  if (failures.length === outcomes.length) throw failures[0].reason;
  for (const { reason } of failures) noteFailure(scope, null, reason);
  return outcomes.flatMap((outcome) => outcome.status === "fulfilled" ? outcome.value : []);
}

async function sourcesOf(scope: SearchScope, searched: SearchedGroup): Promise<Source[]> {
  const { filter, filter: { state, address }, omissions } = scope;
  const { group, historyTopic, isHistoryHidden, uncopied, gap, nextSequence, evictedResults } =
    searched;
  if (!searched.isReadable) {
    omissions.push(hiddenJobs(group));
    return [];
  }
  const base = {
    group,
    before: NEWEST,
    newestMs: NEWEST,
    unfinished: null,
    results: null,
    history: null,
  };
  const isOutcome = RESULT_OUTCOMES.some((outcome) => outcome === state);
  // A dead job has a result only after it has left the list of dead jobs.
  const sources: Source[] = isOutcome && state !== "dead" ? [] : searched.partitions
    .filter(({ topic, partition }) =>
      address === null || (address.topic === topic && address.partition === partition)
    )
    .map(({ raftGroupId: partitionId }) => (
      { ...base, unfinished: { partitionId, nextSequence, evictedResults } }
    ));
  if (state !== null && !isOutcome) return sources;
  const hasHistory = historyTopic !== null || isHistoryHidden;
  if (isHistoryHidden) omissions.push(hiddenHistory(group));
  if (gap !== null && mayMatchIn(filter, gap)) {
    omissions.push(gapOmission(gap));
  }
  if (nextSequence === null) { if (state !== "dead") omissions.push(noHistory(group, null)); }
  else if (!hasHistory || uncopied.sequence < nextSequence) {
    sources.push({
      ...base,
      before: nextSequence,
      results: { from: uncopied.sequence, hasHistory },
    });
  }
  if (historyTopic === null) return sources;
  const { unrecorded } = searched;
  if (unrecorded !== null && unrecorded.untilMs >= earliestFinishMs(filter)) {
    const { from, to, untilMs: newestMs } = unrecorded;
    omissions.push(laterHistory(group, newestMs));
    if (from < to) sources.push({ ...base, before: to, newestMs, results: { from, hasHistory } });
  }
  try {
    const { partitions } = await scope.client.topic(historyTopic);
    for (const [partition, { raftGroupId }] of partitions.entries()) {
      const history = { topic: historyTopic, partition, raftGroupId, uncopied, runs: [] };
      sources.push({ ...base, history });
    }
  } catch (thrown) {
    noteFailure(scope, group, thrown);
  }
  return sources;
}
