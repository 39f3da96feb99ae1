/** This module counts the jobs of a workflow by version, and those that its workers cannot continue. */

import type { JobVersions } from "../../../protocol/jobs/job_versions.ts";
import type { GroupMachine } from "../../machine.ts";
import { lifetimeOf } from "./job_record.ts";
import type { PostponedJobs } from "./postponed_jobs.ts";

const MAX_EXAMPLES = 5;

export function versionCountsOf(
  machine: GroupMachine,
  postponedJobs: PostponedJobs,
  group: string,
): JobVersions {
  const versions = new Map<number, number>();
  const examples = new Map<string, JobVersions["examples"][number]>();
  const counts = { held: 0, stopped: 0 };
  for (const { number, topic, partition, table } of machine.sharePartitionsOf(group)) {
    const stored = machine.records.of(number);
    if (stored === undefined) continue;
    for (const [version, jobs] of stored.versions) {
      versions.set(version, (versions.get(version) ?? 0) + jobs);
    }
    for (const offset of stored.mismatched) {
      const state = table.at(offset)?.state;
      if (state === "dead" || state === "copied") continue;
      const mismatch = lifetimeOf(stored.records.get(offset)).mismatch!;
      counts[mismatch.isHeld ? "held" : "stopped"] += 1;
      if (examples.size >= MAX_EXAMPLES) continue;
      examples.getOrInsert(mismatch.reason, { topic, partition, offset, mismatch });
    }
  }
  return {
    versions: [...versions].map(([version, jobs]) => ({ version, jobs }))
      .sort((left, right) => left.version - right.version),
    ...counts,
    examples: [...examples.values()],
    ...postponedJobs.awaitingVersion(group),
  };
}
