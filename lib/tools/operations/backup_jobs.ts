/** Reads the state of all work groups in pages, for a backup at feature level 3. */

import { TrilogError } from "../../base/errors.ts";
import { askHomeOf } from "../../queue/client/homes.ts";
import { type SavedWork, workGroups } from "../../queue/client/work_groups.ts";
import {
  describeWorkMethod,
  endOfSavedLane,
  type SavedLane,
  saveJobsMethod,
} from "../../queue/protocol/mod.ts";
import { type BackupContext, unlessDeleted } from "./backup_source.ts";
import { mapConcurrently } from "./concurrency.ts";

const REQUEST_MS = 30_000;
const CONCURRENT_REQUESTS = 8;
/** How often a partition's pages are read from the start, if the group is reset meanwhile. */
const ATTEMPTS = 3;

export interface PagedWork extends SavedWork {
  /** `partitionId` tells a partition from that of a later topic of the same name. */
  readonly lanes: readonly (SavedLane & { readonly partitionId: string })[];
}

/** Groups and partitions that are deleted meanwhile are omitted. */
export async function readWorkGroups(context: BackupContext): Promise<PagedWork[]> {
  const { client } = context;
  const works: PagedWork[] = [];
  for (const { group } of await workGroups(client)) {
    const described = askHomeOf(client, group, describeWorkMethod, { group }, REQUEST_MS);
    const found = await unlessDeleted(described);
    if (found === null) continue;
    // A deleted topic's partition stays in the group for a while, beside its namesake.
    const names = new Map(found.lanes.map((lane) => [`${lane.topic}/${lane.partition}`, lane]));
    const lanes = await mapConcurrently(
      [...names.values()],
      CONCURRENT_REQUESTS,
      ({ topic, partition }) => unlessDeleted(readPages(context, { group, topic, partition })),
    );
    works.push({ group, settings: found.settings, lanes: lanes.filter((lane) => lane !== null) });
  }
  return works;
}

/** Pages are read at different times, which is safe because each job is independent. */
async function readPages(
  { client, limits }: BackupContext,
  name: { readonly group: string; readonly topic: string; readonly partition: number },
): Promise<PagedWork["lanes"][number]> {
  const read = (from: number) => {
    const request = { ...name, from, limit: limits.pageItems };
    return askHomeOf(client, name.group, saveJobsMethod, request, REQUEST_MS);
  };
  for (let attempt = 0; attempt < ATTEMPTS; attempt += 1) {
    const { number, partitionId, next, page: firstPage } = await read(0);
    const jobs = [...firstPage.jobs];
    let end = endOfSavedLane(firstPage);
    while (end < next) {
      const { number: present, page } = await read(end);
      if (present !== number) break;
      // The group has finished these jobs since the previous page.
      const count = page.first - end;
      if (count > 0) jobs.push({ count, state: "finished", tries: 0, stampMs: 0 });
      for (const span of page.jobs) jobs.push(span);
      end = endOfSavedLane(page);
    }
    if (end >= next) return { ...firstPage, jobs, partitionId };
  }
  const reason = "it was reset several times while it was read. Run the backup again";
  throw new TrilogError("unavailable", `Cannot back up work group ${name.group}: ${reason}`);
}
