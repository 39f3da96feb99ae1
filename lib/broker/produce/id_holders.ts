/**
 * The jobs of a queue hold the ids of its topic, and those of all subscriptions hold the ids of an
 * event. A partition's leader asks their coordinators which jobs have finished.
 */

import { coordinatorPartitionOf } from "../../client/connection/coordinators.ts";
import { keysOf } from "../../partition/id_table.ts";
import { OffsetRanges } from "../../partition/offset_ranges.ts";
import { partitionRefOf } from "../../partition/replica/served_replica.ts";
import {
  COORDINATOR_PARTITIONS,
  finishedInEventMethod,
  finishedInQueueMethod,
  rerunIdsMethod,
} from "../../protocol/mod.ts";
import type { CoordinatorLink } from "../links/coordinator_link.ts";
import type { ServedPartition } from "../served_partition.ts";

export interface IdHolders {
  /** The offsets whose jobs all holders have finished. */
  readonly finished: OffsetRanges;
  /** The keys of the ids that have an unfinished rerun. */
  readonly rerunKeys: ReadonlySet<string>;
  /** Whether a scan may not have reached the rerun of a cancelled job. */
  readonly isBehind: boolean;
}

interface Progress {
  readonly finished: OffsetRanges;
  readonly groups: readonly string[];
}

export async function readIdHolders(
  coordinators: CoordinatorLink,
  partition: ServedPartition,
): Promise<IdHolders> {
  const read = partition.isEvent() ? progressOfEvent : progressOfQueue;
  const { finished, groups } = await read(coordinators, partition);
  // An original is cancelled only after the scan of its rerun, so the reruns are read second.
  const holders = { finished, rerunKeys: new Set<string>(), isBehind: false };
  for (const group of groups) {
    for (let from = 0;;) {
      const { idHashes, next, isBehind } = await coordinators.call(
        coordinatorPartitionOf(group),
        rerunIdsMethod,
        { group, from },
      );
      for (const key of keysOf(idHashes)) holders.rerunKeys.add(key);
      holders.isBehind ||= isBehind;
      if (next === null) break;
      from = next;
    }
  }
  return holders;
}

async function progressOfQueue(
  coordinators: CoordinatorLink,
  partition: ServedPartition,
): Promise<Progress> {
  const { topic, machine: { endOffset: to } } = partition;
  const [finished, groups] = [new OffsetRanges(), [topic]];
  for (let from = 0;;) {
    const { bounds, next } = await coordinators.call(
      coordinatorPartitionOf(topic),
      finishedInQueueMethod,
      { partitionRef: partitionRefOf(partition), from, to },
    );
    // Until the queue reads the partition, a job is over only when retention has deleted its message.
    if (bounds === null) {
      return { finished: new OffsetRanges().append(0, partition.startOffset), groups };
    }
    finished.appendAll(bounds);
    if (next === null) return { finished, groups };
    from = next;
  }
}

async function progressOfEvent(
  coordinators: CoordinatorLink,
  partition: ServedPartition,
): Promise<Progress> {
  const to = partition.machine.endOffset;
  const groups = new Set<string>();
  const finishedAt = async (coordinator: number) => {
    const finished = new OffsetRanges();
    for (let from = 0;;) {
      const request = { partitionRef: partitionRefOf(partition), from, to };
      const page = await coordinators.call(coordinator, finishedInEventMethod, request);
      for (const group of page.groups) groups.add(group);
      // A message that no subscription receives is no job, so nothing holds its id.
      finished.appendAll(page.bounds ?? [from, to]);
      if (page.next === null) return finished;
      from = page.next;
    }
  };
  const all = Array.from({ length: COORDINATOR_PARTITIONS }, (_, at) => finishedAt(at));
  const finished = (await Promise.all(all)).reduce((common, next) => common.intersection(next));
  return { finished, groups: [...groups] };
}
