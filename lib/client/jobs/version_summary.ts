/** This module reads the counts of a workflow by version, for the commands and the HTTP API. */

import {
  type JobVersions,
  jobVersionsMethod,
  noSuchWorkGroup,
  type Obstacle,
} from "../../protocol/mod.ts";
import type { PartitionRequests } from "../connection/access.ts";
import { callCoordinatorOf, isCoordinatorTopicMissing } from "../connection/coordinators.ts";
import { formatJobAddress } from "../../protocol/jobs/job_address.ts";

const REQUEST_TIMEOUT_MS = 5_000;

export interface VersionSummary extends Omit<JobVersions, "examples"> {
  readonly examples: { readonly address: string; readonly obstacle: Obstacle }[];
}

export async function readVersions(
  access: Pick<PartitionRequests, "partitionRequest">,
  group: string,
): Promise<VersionSummary> {
  const { examples, ...counts } = await callCoordinatorOf(access, group, jobVersionsMethod, {
    group,
  }, REQUEST_TIMEOUT_MS)
    .catch((thrown) => {
      throw isCoordinatorTopicMissing(thrown) ? noSuchWorkGroup(group) : thrown;
    });
  return {
    ...counts,
    examples: examples.map(({ mismatch: { isHeld, reason }, ...job }) => ({
      address: formatJobAddress(job),
      obstacle: { kind: isHeld ? "held" : "stopped", reason },
    })),
  };
}
