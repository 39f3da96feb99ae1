/**
 * This module reads the state of all work groups, for a backup. The state is
 * read in *pages*, each of which holds as many job states as fit in one response.
 */

import { toTrilogError, TrilogError } from "../../base/errors.ts";
import { callCoordinatorOf } from "../../client/connection/coordinators.ts";
import { type SavedWork, workGroups } from "../../client/jobs/work_groups.ts";
import {
  describeWorkMethod,
  endOfSavedSharePartition,
  type FailurePage,
  saveFailuresMethod,
  saveJobsMethod,
} from "../../protocol/mod.ts";
import { readResults } from "./backup_results.ts";
import { type BackupContext, unlessDeleted } from "./backup_source.ts";
import { mapConcurrently } from "./concurrency.ts";

const REQUEST_MS = 30_000;
const CONCURRENT_REQUESTS = 8;
export const CONCURRENT_GROUPS = 8;
/**
 * The maximum number of attempts to read a partition's pages. Reading restarts if the group is
 * reset.
 */
const ATTEMPTS = 3;

export interface PagedWork extends SavedWork {
  /**
   * The state in each partition. `partitionId` distinguishes a partition from one in a recreated
   * topic of the same name.
   */
  readonly sharePartitions: readonly (SavedWork["sharePartitions"][number] & {
    readonly partitionId: string;
    readonly number: number;
  })[];
}

/**
 * Reads the work groups without steps, and lists the others. Groups and partitions that are deleted
 * concurrently are omitted.
 */
export async function readWorkGroups(
  context: BackupContext,
): Promise<{ plainGroups: PagedWork[]; groupsWithSteps: string[] }> {
  const names = (await workGroups(context.client)).map(({ group }) => group);
  const groups = await mapConcurrently(
    names,
    CONCURRENT_GROUPS,
    (name) => readGroup(context, name),
  );
  return {
    plainGroups: groups.filter((group) => typeof group !== "string"),
    groupsWithSteps: names.filter((_, at) => groups[at] === "has_steps"),
  };
}

async function readGroup(
  context: BackupContext,
  group: string,
): Promise<PagedWork | "has_steps" | "deleted"> {
  const { client } = context;
  const described = callCoordinatorOf(client, group, describeWorkMethod, { group }, REQUEST_MS);
  const description = await unlessDeleted(described);
  if (description === null) return "deleted";
  // After a topic is deleted, a work group keeps its state for that topic's partitions for a
  // while. If the topic was recreated, the same partition name can therefore appear twice in
  // `lanes`, which lists the group's state in each partition.
  const sharePartitionsByName = new Map(
    description.lanes.map((
      sharePartition,
    ) => [`${sharePartition.topic}/${sharePartition.partition}`, sharePartition]),
  );
  const { settings } = description;
  const sharePartitions = settings.steps ? null : await mapConcurrently(
    [...sharePartitionsByName.values()],
    CONCURRENT_REQUESTS,
    ({ topic, partition }) => unlessDeleted(readPages(context, { group, topic, partition })),
  ).catch((thrown) => {
    // The group has gained steps since it was described.
    if (toTrilogError(thrown).subcode !== "group_has_steps") throw thrown;
    return null;
  });
  const read = sharePartitions?.filter((sharePartition) => sharePartition !== null);
  if (read === undefined) return "has_steps";
  return await withErrorsAndResults(context, { group, settings, sharePartitions: read });
}

/** Adds the errors and the results of its jobs to a group whose job states have been read. */
export async function withErrorsAndResults(
  context: BackupContext,
  { group, settings, sharePartitions: states }: PagedWork,
): Promise<PagedWork> {
  const sharePartitions = await mapConcurrently(states, CONCURRENT_REQUESTS, async (state) => {
    const { topic, partition } = state;
    const failures = await unlessDeleted(readFailures(context.client, { group, topic, partition }));
    return { ...state, failures: failures ?? [] };
  });
  // A group with steps has the ids and outcomes of its jobs even if it keeps no values.
  const results = settings.keepResultsMs || settings.steps
    ? await unlessDeleted(readResults(context, group, sharePartitions))
    : null;
  return { group, settings, sharePartitions, results: results ?? undefined };
}

/**
 * Reads a group's job states in one partition. The pages are read at different times, which is safe
 * because jobs are independent of each other. Each response has a `number` that changes if the
 * group is reset, in which case the read starts again.
 */
async function readPages(
  { client, limits }: BackupContext,
  name: { readonly group: string; readonly topic: string; readonly partition: number },
): Promise<PagedWork["sharePartitions"][number]> {
  const read = (from: number) => {
    const request = { ...name, from, limit: limits.pageItems };
    return callCoordinatorOf(client, name.group, saveJobsMethod, request, REQUEST_MS);
  };
  for (let attempt = 0; attempt < ATTEMPTS; attempt += 1) {
    const { number, partitionId, next, page: firstPage } = await read(0);
    const jobs = [...firstPage.jobs];
    let end = endOfSavedSharePartition(firstPage);
    while (end < next) {
      const { number: currentNumber, page } = await read(end);
      if (currentNumber !== number) break;
      // If this page starts after the end of the previous page, the jobs between the two pages were
      // finished after the previous page was read.
      const count = page.first - end;
      if (count > 0) {
        jobs.push({ count, state: "finished", attempts: 0, timestampMs: 0, details: null });
      }
      for (const span of page.jobs) jobs.push(span);
      end = endOfSavedSharePartition(page);
    }
    if (end >= next) return { ...firstPage, jobs, partitionId, number };
  }
  const reason =
    "the group was reset several times while the backup was reading its jobs. Run the backup " +
    "again";
  throw new TrilogError("unavailable", `Cannot back up work group ${name.group}: ${reason}`);
}

/** Reads the errors of a group's jobs in one partition. */
async function readFailures(
  client: BackupContext["client"],
  name: { readonly group: string; readonly topic: string; readonly partition: number },
): Promise<FailurePage[]> {
  const read = (from: number) =>
    callCoordinatorOf(client, name.group, saveFailuresMethod, { ...name, from }, REQUEST_MS);
  const pages: FailurePage[] = [];
  for (let from: number | null = 0; from !== null;) {
    const { page, next } = await read(from);
    if (page.records.length > 0) pages.push(page);
    from = next;
  }
  return pages;
}
