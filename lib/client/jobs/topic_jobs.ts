/** The unfinished jobs of a topic are those that its deletion would destroy. */

import { counted, groupedNumber } from "../../base/text/units.ts";
import { messagesBetween, type WorkSummary } from "../../protocol/mod.ts";
import type { PartitionRequests } from "../connection/access.ts";
import { PartitionReads } from "../consumer/partition_reads.ts";
import { jobCountsOf } from "./work_groups.ts";

const REQUEST_MS = 5_000;

type CountAccess = Pick<PartitionRequests, "partitionRequest">;

/** A job counts once for each work group that has not finished it. Dead jobs are unfinished too. */
export interface JobCount {
  readonly unfinished: number;
  readonly dead: number;
}

export interface CountedTopic {
  readonly name: string;
  readonly isUntilDone: boolean;
  /** The partitions, in the order of their numbers. */
  readonly partitions: readonly { readonly epoch: number }[];
}

/** Counts the unfinished jobs of some topics. `groups` may include those of other topics. */
export async function countTopicJobs(
  client: CountAccess,
  topics: readonly CountedTopic[],
  groups: readonly WorkSummary[],
): Promise<JobCount> {
  const isCounted = (topic: string) => topics.some(({ name }) => name === topic);
  const readers = groups.filter((group) => group.topics.some(isCounted));
  const counts = (await Promise.all(readers.map(({ group }) => jobCountsOf(client, group))))
    .flatMap((ofGroup) => ofGroup?.partitions ?? [])
    .filter(({ topic }) => isCounted(topic))
    .map(({ counts }) => counts);
  const claimed = counts.flatMap((
    { ready, delayed, blocked, running, suspended, unscanned, dead },
  ) => [ready, delayed, blocked, running, suspended, unscanned, dead]);
  // A queue has no group until its first worker starts, if the adding program may not create one.
  const unclaimed = await Promise.all(
    topics
      .filter(({ name, isUntilDone }) =>
        isUntilDone && !readers.some((group) => group.topics.includes(name))
      )
      .map((topic) => countMessages(client, topic)),
  );
  return {
    unfinished: sumOf([...claimed, ...unclaimed]),
    dead: sumOf(counts.map(({ dead }) => dead)),
  };
}

/** Returns a phrase such as `12 unfinished jobs (2 of them dead)`. */
export function unfinishedText({ unfinished, dead }: JobCount): string {
  return counted(unfinished, "unfinished job") +
    (dead > 0 ? ` (${groupedNumber(dead)} of them dead)` : "");
}

async function countMessages(
  client: CountAccess,
  { name: topic, partitions }: CountedTopic,
): Promise<number> {
  const options = () => ({ deadlineMs: REQUEST_MS });
  return sumOf(
    await Promise.all(partitions.map(async ({ epoch }, partition) => {
      const reads = new PartitionReads(client, { topic, partition }, options);
      const [start, end] = await Promise.all([reads.offset("earliest"), reads.offset("latest")]);
      return messagesBetween(start, end, epoch);
    })),
  );
}

function sumOf(numbers: readonly number[]): number {
  return numbers.reduce((sum, number) => sum + number, 0);
}
