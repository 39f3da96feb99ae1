/** PURE. This module converts the counts of a workflow by version for the commands and the HTTP API. */

import type { JobVersions, Obstacle } from "../../protocol/mod.ts";
import { formatJobAddress } from "./job_address.ts";

export interface VersionSummary extends Omit<JobVersions, "examples"> {
  readonly examples: { readonly address: string; readonly obstacle: Obstacle }[];
}

export function describeVersions({ examples, ...counts }: JobVersions): VersionSummary {
  return {
    ...counts,
    examples: examples.map(({ mismatch: { isHeld, reason }, ...job }) => ({
      address: formatJobAddress(job),
      obstacle: { kind: isHeld ? "held" : "stopped", reason },
    })),
  };
}
