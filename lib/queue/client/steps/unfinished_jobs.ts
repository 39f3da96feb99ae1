/** This module reads what a replay needs of the unfinished jobs of a queue. */

import type { WireTimeline } from "../../protocol/jobs/job_steps.ts";
import { parseJobAddress } from "../jobs/job_address.ts";
import type { JobDetails, JobPage } from "../jobs/job_types.ts";
import type { QueueAccess } from "../queues/queue_access.ts";
import { readTimeline } from "./job_signals.ts";

export interface UnfinishedJob {
  readonly details: JobDetails;
  readonly readTimeline: () => Promise<Omit<WireTimeline, "next">>;
}

export async function* readUnfinished(
  client: QueueAccess,
  group: string,
  onWarning: (warning: string) => void,
): AsyncGenerator<UnfinishedJob[]> {
  let after: string | undefined;
  do {
    const page: JobPage = await client.jobs(group).list({ after, onWarning });
    yield page.jobs.map((details) => {
      const address = { ...parseJobAddress(details.address), raftGroupId: null };
      return { details, readTimeline: () => readTimeline(client, group, address) };
    });
    after = page.next ?? undefined;
  } while (after !== undefined);
}
