/** This module counts the jobs of a workflow by version, and those that its workers cannot continue. */

import {
  followerReason,
  type JobVersions,
  type Obstacle,
  replacementReason,
} from "../../protocol/jobs/job_versions.ts";
import type { GroupMachine } from "../machine.ts";
import type { SharePartition } from "../jobs/table/work_group.ts";
import { lifetimeOf } from "./job_record.ts";
import type { PostponedJobs } from "./postponed_jobs.ts";
import { jobAwaitedBy } from "./replacements.ts";

const MAX_EXAMPLES = 3;

type Example = JobVersions["examples"][number];

/** A dead job has no obstacle, because it is reported as dead. A postponement is the later event. */
export function obstacleOf(
  machine: GroupMachine,
  postponedJobs: PostponedJobs,
  owner: SharePartition,
  offset: number,
): Obstacle | null {
  const awaited = jobAwaitedBy(machine, owner, offset);
  if (awaited !== null) {
    const { address: awaits, isCancelled } = awaited;
    const { ordered } = machine.group(owner.group)!.settings;
    const reason = isCancelled ? replacementReason(awaits, ordered) : followerReason(awaits);
    return { kind: "postponed", reason, awaits };
  }
  const record = machine.records.get(owner.number, offset);
  const state = record && owner.table.at(offset)?.state;
  if (!record || state === "dead" || state === "copied") return null;
  const reason = postponedJobs.reasonFor(owner, offset);
  if (reason !== null) return { kind: "postponed", reason };
  const mismatch = record.lifetime?.mismatch ?? null;
  return mismatch && { kind: mismatch.isHeld ? "held" : "stopped", reason: mismatch.reason };
}

/** Sorting keeps the reason in an alert the same while the jobs are tried again and again. */
function firstExamples(examples: Iterable<Example>, isHeld: boolean): Example[] {
  return [...examples].filter(({ mismatch }) => mismatch.isHeld === isHeld)
    .sort((left, right) => left.mismatch.reason < right.mismatch.reason ? -1 : 1)
    .slice(0, MAX_EXAMPLES);
}

export function versionCountsOf(
  machine: GroupMachine,
  postponedJobs: PostponedJobs,
  group: string,
): JobVersions {
  const versions = new Map<number, number>();
  const examples = new Map<string, Example>();
  const counts = { held: 0, stopped: 0 };
  for (const owner of machine.sharePartitionsOf(group)) {
    const { number, topic, partition } = owner;
    const stored = machine.records.of(number);
    if (stored === undefined) continue;
    for (const [version, jobs] of stored.versions) {
      versions.set(version, (versions.get(version) ?? 0) + jobs);
    }
    for (const offset of stored.mismatched) {
      const kind = obstacleOf(machine, postponedJobs, owner, offset)?.kind;
      if (kind === undefined || kind === "postponed") continue;
      const mismatch = lifetimeOf(stored.records.get(offset)).mismatch!;
      counts[kind] += 1;
      examples.getOrInsert(`${kind} ${mismatch.reason}`, { topic, partition, offset, mismatch });
    }
  }
  return {
    versions: [...versions].map(([version, jobs]) => ({ version, jobs }))
      .sort((left, right) => left.version - right.version),
    ...counts,
    examples: [true, false].flatMap((isHeld) => firstExamples(examples.values(), isHeld)),
    ...postponedJobs.awaitingVersion(group),
  };
}
