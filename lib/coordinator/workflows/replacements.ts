/**
 * A job waits while an earlier job with its id is ending, whose effects would otherwise overwrite its
 * own. That job is either cancelled, or a singleton job has taken its id (`successions.ts`).
 */

import type { BatchRecord } from "../../protocol/batch/batch_reader.ts";
import { formatJobAddress } from "../../protocol/jobs/job_address.ts";
import { idIn } from "../jobs/dispatch/job_headers.ts";
import { isDead } from "../jobs/table/job_states.ts";
import type { SharePartition, WorkGroup } from "../jobs/table/work_group.ts";
import { lifetimeOf } from "./job_record.ts";
import type { StepState } from "./step_context.ts";

export interface AwaitedJob {
  readonly sharePartition: number;
  readonly offset: number;
  readonly address: string;
  readonly isCancelled: boolean;
}

/** Returns the number of a group's jobs for which others may have to wait. */
export function awaitedCountOf({ records }: StepState, { sharePartitions }: WorkGroup): number {
  let count = 0;
  for (const { number } of sharePartitions.values()) {
    const stored = records.of(number);
    if (stored !== undefined) count += stored.cancelled.size + stored.succeeded.size;
  }
  return count;
}

/**
 * Returns whether a due job must wait. In an ordered group, later jobs would then overtake a key. A
 * restore makes a cancelled job itself due, until its coordinator has released the topic.
 */
export function mustAwaitSameId(
  state: StepState,
  owner: SharePartition,
  message: BatchRecord,
): boolean {
  if (message.key !== null && state.group(owner.group)!.settings.ordered) return false;
  if (isCancelling(state, owner.number, message.offset)) return true;
  return jobAwaitedByMessage(state, owner, message) !== null;
}

/** Like {@link jobAwaitedBy}, for a due job that the current round may have admitted. */
export function jobAwaitedByMessage(
  state: StepState,
  owner: SharePartition,
  message: BatchRecord,
): AwaitedJob | null {
  const id = idIn(message);
  return id === null ? null : awaitedWithId(state, owner, message.offset, id);
}

/** Returns the job with the same id that a job waits for, or null if it waits for none. */
export function jobAwaitedBy(
  state: StepState,
  owner: SharePartition,
  offset: number,
): AwaitedJob | null {
  const { group, number, table } = owner;
  const id = state.results.of(group)?.idOf(number, offset)?.id;
  const job = id === undefined || isCancelling(state, number, offset) ? null : table.at(offset);
  const isWaiting = (job?.state === "waiting" || job?.state === "blocked") && !job.isSuspended;
  return isWaiting ? awaitedWithId(state, owner, offset, id!) : null;
}

/** Returns one address for each waiting job of a group: that of the cancelled job it waits for. */
export function awaitedJobsOf(state: StepState, { name, sharePartitions }: WorkGroup): string[] {
  const results = state.results.of(name);
  const ids = sharePartitions.values().flatMap(({ number }) =>
    [...state.records.of(number)?.cancelled ?? []]
      .flatMap((offset) => results?.idOf(number, offset)?.id ?? [])
  );
  return [...new Set(ids)].flatMap((id) => [...results!.unfinishedWith(id)]).flatMap((job) => {
    const awaited = jobAwaitedBy(state, state.sharePartition(job.sharePartition)!, job.offset);
    return awaited?.isCancelled ? [awaited.address] : [];
  });
}

/** Returns the offsets of a share partition's jobs that wait for another job with their id, in order. */
export function awaitingOffsetsIn(state: StepState, owner: SharePartition): number[] {
  if (state.records.isEmpty) return [];
  const results = state.results.of(owner.group);
  const ids = state.group(owner.group)!.sharePartitions.values().flatMap(({ number }) => {
    const { cancelled = [], succeeded = [] } = state.records.of(number) ?? {};
    // A job that is merely succeeded holds up only the jobs of its own share partition.
    return [...cancelled, ...number === owner.number ? succeeded : []]
      .flatMap((offset) => results?.idOf(number, offset)?.id ?? []);
  });
  return [...new Set(ids)].flatMap((id) => [...results!.unfinishedWith(id)])
    .filter(({ sharePartition, offset }) =>
      sharePartition === owner.number && jobAwaitedBy(state, owner, offset) !== null
    )
    .map(({ offset }) => offset).sort((left, right) => left - right);
}

function awaitedWithId(
  state: StepState,
  owner: SharePartition,
  own: number,
  id: string,
): AwaitedJob | null {
  const others = state.results.of(owner.group)?.unfinishedWith(id) ?? [];
  for (const { sharePartition, offset } of others) {
    const isCancelled = isCancelling(state, sharePartition, offset);
    if (!isCancelled && !(sharePartition === owner.number && yields(state, owner, own, offset))) {
      continue;
    }
    const { topic, partition } = state.sharePartition(sharePartition)!;
    const address = formatJobAddress({ topic, partition, offset });
    return { sharePartition, offset, address, isCancelled };
  }
  return null;
}

/**
 * A job that has lost its id goes before all later jobs with that id. If it is retried after its
 * death, one of them may be running already, and then it is the one that waits.
 */
function yields(
  { records }: StepState,
  { number, table }: SharePartition,
  own: number,
  other: number,
): boolean {
  const stored = records.of(number);
  if (other === own || !stored?.succeeded.has(Math.min(own, other))) return false;
  // The id of a child is only a label, which it may share with the parent that waits for it.
  if (stored.records.get(Math.max(own, other))?.link) return false;
  const job = table.at(other)!;
  return other < own ? !isDead(job) : job.state === "leased";
}

function isCancelling({ records }: StepState, sharePartition: number, offset: number): boolean {
  return lifetimeOf(records.get(sharePartition, offset)).isCancelling;
}
