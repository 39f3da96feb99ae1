/** The first pass over a backup file: verifies every part, and collects what the planner needs. */

import { TrilogError } from "../../base/errors.ts";
import { stateOf } from "../../base/failures.ts";
import { validateStored } from "../../queue/batch/batch_reader.ts";
import { endOfSavedLane, type UserRecord } from "../../queue/protocol/mod.ts";
import { type BackedUpTopic, corrupt, type Part, readBackup } from "./backup_file.ts";
import { nameOf } from "./log_position.ts";

type PartOf<Kind> = Extract<Part, { kind: Kind }>;

export interface BackupSummary {
  readonly file: string;
  readonly cluster: PartOf<"cluster">;
  readonly topics: readonly BackedUpTopic[];
  readonly users: readonly UserRecord[];
  /** By `TOPIC/PARTITION`; partitions of which the file has nothing are missing. */
  readonly offsets: ReadonlyMap<string, { readonly start: number; readonly end: number }>;
  readonly workGroups: number;
  /** The most job spans that a work group has in one partition. */
  readonly mostSpans: number;
}

/** Identifies the restore of a backup in a cluster, so that a repeated command resumes it. */
export function restoreIdOf({ clusterId, takenAtMs, withData }: PartOf<"cluster">): string {
  return `${clusterId.slice(0, 200)}-${takenAtMs}${withData ? "" : "-settings"}`;
}

/** The same from the head of a file, whose other parts may be damaged. */
export function restoreIdOfFile(file: string): string {
  const [first] = readBackup(file);
  return first.kind === "cluster" ? restoreIdOf(first) : corrupt(file, "it names no cluster");
}

/**
 * Throws `corrupt` unless every part of a backup is there and concerns a partition of a topic that
 * the file itself has named: nothing else in the cluster is touched.
 */
export function checkWhole(file: string): BackupSummary {
  const reader = new SummaryReader(file);
  for (const part of readBackup(file)) reader.take(part);
  const { cluster, topics, users, offsets, mostSpans } = reader;
  if (cluster === null) corrupt(file, "it names no cluster");
  const workGroups = reader.workGroups.size;
  return { file, cluster, topics: [...topics.values()], users, offsets, workGroups, mostSpans };
}

class SummaryReader {
  cluster: PartOf<"cluster"> | null = null;
  readonly topics = new Map<string, BackedUpTopic>();
  readonly users: UserRecord[] = [];
  readonly offsets = new Map<string, { start: number; end: number }>();
  mostSpans = 0;
  private messages = 0;
  readonly workGroups = new Set<string>();
  /** The work group and partition of the last page of jobs, and where that page ended. */
  private jobs = { key: "", end: 0, spans: 0 };

  constructor(private readonly file: string) {}

  take(part: Part): void {
    const { file, topics } = this;
    if ("partition" in part && part.partition >= (topics.get(part.topic)?.partitions ?? 0)) {
      corrupt(file, `it has no topic for ${nameOf(part)}`);
    }
    switch (part.kind) {
      case "cluster":
        return void (this.cluster ??= part);
      case "topic":
        if (topics.has(part.topic)) corrupt(file, `${part.topic} is in it twice`);
        return void topics.set(part.topic, part);
      case "batch":
        return this.takeBatch(part);
      case "partition": {
        const end = Math.max(part.endOffset, this.offsets.get(nameOf(part))?.end ?? 0);
        return void this.offsets.set(nameOf(part), { start: Math.min(part.startOffset, end), end });
      }
      case "work_group":
        return void this.workGroups.add(part.group);
      case "work_lane":
      case "work_page":
        return this.takeJobs(part);
      case "user":
        return void this.users.push(part.user);
      case "end":
        if (part.topics === topics.size && part.messages === this.messages) return;
        corrupt(file, "its counts do not match");
    }
  }

  private takeBatch(part: PartOf<"batch">): void {
    try {
      const { baseOffset, offsets, count } = validateStored(part.bytes);
      const { start = 0, end = 0 } = this.offsets.get(nameOf(part)) ?? {};
      this.offsets.set(nameOf(part), { start, end: Math.max(end, baseOffset + offsets) });
      this.messages += count;
    } catch (thrown) {
      if (!(thrown instanceof TrilogError)) throw thrown;
      corrupt(this.file, `a batch of ${nameOf(part)} is invalid: ${stateOf(thrown)}`);
    }
  }

  private takeJobs(part: PartOf<"work_lane" | "work_page">): void {
    const key = `${part.group} ${nameOf(part)}`;
    const before = part.kind === "work_page" ? this.jobs : { key, end: part.first, spans: 0 };
    const end = endOfSavedLane(part);
    const follows = before.key === key && before.end === part.first;
    if (!this.workGroups.has(part.group) || !follows || !Number.isSafeInteger(end)) {
      corrupt(this.file, `the jobs of group ${part.group} in ${nameOf(part)} are inconsistent`);
    }
    this.jobs = { key, end, spans: before.spans + part.jobs.length };
    this.mostSpans = Math.max(this.mostSpans, this.jobs.spans);
  }
}
