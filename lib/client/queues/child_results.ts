/** A parent reads a child's result as `result` does, if its own record had no room for it. */

import { parseJobAddress } from "../../protocol/jobs/job_address.ts";
import { JobStatusReader, targetOf } from "../jobs/job_status_reader.ts";
import type { SearchAccess } from "../search/search_sources.ts";
import type { ChildStatus } from "../workflows/run_setup.ts";

export async function readChild(client: SearchAccess, address: string): Promise<ChildStatus> {
  const queue = parseJobAddress(address).topic;
  const { job } = await new JobStatusReader(client, queue, targetOf(address)).status();
  return { state: job.state, value: job.value, error: job.error?.message ?? null };
}
