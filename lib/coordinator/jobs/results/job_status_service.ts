/** A status request finds a job by its address or its id, and can wait until its status changes. */

import { type Clock, sleep } from "../../../base/time/clock.ts";
import { TrilogError } from "../../../base/errors.ts";
import { type Client, REQUEST_TIMEOUT_MS } from "../../../client/client.ts";
import { findJobIdHolders } from "../../../client/jobs/job_ids.ts";
import { validJobId } from "../../../client/jobs/job_message.ts";
import {
  hasEnded,
  highWatermarkMethod,
  type jobStatusMethod,
  type JobStatusRequest,
  MAX_STATUS_WAIT_MS,
  type PinnedAddress,
  type ResponseOf,
  type WireJobStatus,
} from "../../../protocol/mod.ts";
import { isTopicDeletedError } from "../../leadership.ts";
import type { WorkGroupCoordinator } from "../coordinator.ts";
import type { StoredResult } from "./group_results.ts";
import { isExpired, type StatusContext, statusOf, statusWith } from "./job_status.ts";
import type { JobState } from "../table/job_states.ts";
import { rerunInPlaceOf } from "../reruns/rerun_lookup.ts";
import {
  CHILD_POLL_MS,
  countChildren,
  latestChildrenOf,
} from "../../workflows/service/child_counts.ts";
import { sentence } from "../../../base/text/sentence.ts";
import { keepsValues } from "./result_lifetime.ts";
import { groupNoun } from "../../../protocol/nouns.ts";

export interface StatusLookup {
  readonly clock: Clock;
  readonly client: Client;
  readonly coordinator: WorkGroupCoordinator;
  /** Aborts when the caller stops waiting. */
  readonly signal: AbortSignal;
  /** Returns the group as it is now. Throws unless the caller may read its jobs. */
  readonly current: () => StatusContext;
  readonly mayRead: (topic: string) => boolean;
  readonly isForSignal?: boolean;
}

type Address = PinnedAddress & { readonly raftGroupId: string };

/** The interval between checks whether a group has started on the partition of a job. */
const START_POLL_MS = 250;

export async function awaitStatus(
  lookup: StatusLookup,
  request: JobStatusRequest,
): Promise<ResponseOf<typeof jobStatusMethod>> {
  const { clock, coordinator, current, signal } = lookup;
  const deadlineMs = clock.monotonicMs() + Math.min(request.maxWaitMs, MAX_STATUS_WAIT_MS);
  current();
  const named = request.address ?? await addressOfId(lookup, validJobId(request.id ?? ""));
  await coordinator.confirmLeadership();
  const address = named && await existingAddress(lookup, named);
  const isImmediate = request.maxWaitMs === 0 ||
    (request.until === "change" && request.knownVersion === null);
  // The scan of a group without workers may be paused, so wake it when a caller begins to wait.
  const isFirstPoll = request.address?.raftGroupId === null;
  if (address !== null && (isImmediate || (isFirstPoll && !isRead(lookup, address)))) {
    await awaitScan(lookup, address);
  }
  for (let result: StoredResult | null = null;;) {
    coordinator.requireRunning();
    const context = current();
    const keepsResults = keepsValues(context.group.settings);
    const owner = address && context.group.sharePartitions.get(address.raftGroupId);
    let job = address &&
      (owner
        ? statusOf(context, owner, address.offset, result)
        : statusWith(address, { state: "unscanned" }));
    // A caller that waits for the job's end does not look at its children.
    const children = job && owner && request.until === "change"
      ? latestChildrenOf(context.recordOf?.(owner.number, job.offset))
      : undefined;
    if (job && children) {
      const parent = { ...job, group: context.group.name };
      job = statusWith(job, { ...job, children: await countChildren(lookup, parent, children) });
    }
    const remainingMs = deadlineMs - clock.monotonicMs();
    if (
      job === null || isAnswer(request, job, keepsResults) || remainingMs <= 0 || signal.aborted
    ) {
      return { job, keepsResults };
    }
    if (owner) {
      const readyMs = msUntilReady(context, owner.table.at(job.offset));
      // The job may also have changed while its children were counted.
      const waitMs = Math.min(remainingMs, readyMs, children ? CHILD_POLL_MS : Infinity);
      // Every step changes the job, but a caller that waits for the job's end need not be woken for
      // that.
      const isPending = () => request.until !== "change" && isOpen(owner.table.at(job.offset));
      const { waiters } = coordinator.results;
      result = await waiters.wait(owner.number, job.offset, waitMs, signal, isPending);
    } else await sleep(clock, Math.min(remainingMs, START_POLL_MS));
    if (result !== null || current().group.sharePartitions.has(job.raftGroupId)) continue;
    if (await existingAddress(lookup, job) === null) return { job: null, keepsResults };
  }
}

/** Returns the address of a job once its group has had time to scan it, or null if it does not exist. */
export async function locateJob(
  lookup: StatusLookup,
  { address, id }: Pick<JobStatusRequest, "address" | "id">,
): Promise<Address | null> {
  const named = address ?? await addressOfId(lookup, validJobId(id ?? ""));
  await lookup.coordinator.confirmLeadership();
  const found = named && await existingAddress(lookup, named);
  if (found !== null) await awaitScan(lookup, found);
  return found;
}

function isAnswer(
  { until, knownVersion }: JobStatusRequest,
  { state, version }: WireJobStatus,
  keepsResults: boolean,
): boolean {
  if (until === "change") return version !== knownVersion;
  return hasEnded(state) || (until === "result" && !keepsResults);
}

function isOpen(job: { readonly state: JobState } | null): boolean {
  return job?.state === "waiting" || job?.state === "leased";
}

/** A delayed job becomes ready without a log entry, so its waiters need a timer. */
function msUntilReady({ nowMs }: StatusContext, job: { readonly dueAtMs: number } | null): number {
  return job !== null && job.dueAtMs > nowMs ? Math.ceil(job.dueAtMs - nowMs) : Infinity;
}

function isRead({ coordinator, current }: StatusLookup, { raftGroupId, offset }: Address): boolean {
  const owner = current().group.sharePartitions.get(raftGroupId);
  return owner !== undefined && offset < coordinator.knownEndOf(owner);
}

/** Lets a caller that does not wait see the state of a job that it has just added. */
async function awaitScan({ coordinator, current }: StatusLookup, { raftGroupId, offset }: Address) {
  const { name, sharePartitions } = current().group;
  const sharePartition = sharePartitions.get(raftGroupId);
  if (sharePartition === undefined || offset < sharePartition.table.next) return;
  await coordinator.catchUp(name, { sharePartition, offset });
}

async function addressOfId(lookup: StatusLookup, id: string): Promise<PinnedAddress | null> {
  const holder = await holderOfId(lookup, id);
  return rerunInPlaceOf(lookup.current(), id, holder, lookup.isForSignal ?? false) ?? holder;
}

/**
 * Returns the address of the newest job with an id. The topics know an id for its lifetime, and the
 * group's tables know it from the scan until the job's result is deleted.
 */
async function holderOfId(lookup: StatusLookup, id: string): Promise<PinnedAddress | null> {
  const { client, coordinator, current } = lookup;
  const found = await Promise.all(
    topicsOf(lookup).map((topic) => findJobIdHolders(client, topic, id).catch(nullIfDeleted)),
  );
  const remembered = found.flatMap((holders) => holders ?? []);
  if (current().results === undefined) return remembered[0] ?? null;
  // The topics do not know an id that has expired, was only a header, or was restored. Only the
  // scan finds such a job, so wait for it.
  const isScanned = await coordinator.catchUp(current().group.name);
  const context = current();
  const { group: { sharePartitions }, results } = context;
  const isMissingInTables = ({ raftGroupId, offset }: Address) => {
    const owner = sharePartitions.get(raftGroupId);
    if (owner === undefined || offset >= owner.table.next) return true;
    const isOpen = (owner.table.at(offset)?.state ?? "finished") !== "finished";
    return isOpen && !results?.idOf(owner.number, offset);
  };
  const job = results?.find(id, (result) => !isExpired(context, result)) ?? null;
  const owner = sharePartitions.values().find(({ number }) => number === job?.sharePartition);
  if (job === null && remembered.length === 0 && !isScanned) {
    const reason = sentence`${groupNoun(context.group.name)} has not read its newest messages yet`;
    throw new TrilogError("unavailable", sentence`Cannot find a job by its id: ${reason}`);
  }
  if (job === null || owner === undefined) return remembered[0] ?? null;
  const { topic, partition, raftGroupId } = owner;
  // The tables may hold an older job of the same partition, such as a dead one.
  const isLater = (one: Address) => one.raftGroupId === raftGroupId && one.offset > job.offset;
  return remembered.find(isMissingInTables) ?? remembered.find(isLater) ??
    { topic, partition, offset: job.offset, raftGroupId };
}

/** Returns the address with its Raft group id, or null if it is not the address of a job. */
async function existingAddress(
  lookup: StatusLookup,
  named: PinnedAddress,
): Promise<Address | null> {
  const { client, current } = lookup;
  const { topic, partition, offset } = named;
  if (!topicsOf(lookup).includes(topic)) return null;
  const isScanned = (raftGroupId: string | null) => {
    const owner = current().group.sharePartitions.get(raftGroupId ?? "");
    return owner?.topic === topic && owner.partition === partition &&
      offset < lookup.coordinator.knownEndOf(owner);
  };
  try {
    const raftGroupId = named.raftGroupId ??
      (await client.recentTopic(topic)).partitions[partition]?.raftGroupId ?? null;
    if (isScanned(raftGroupId)) return { topic, partition, offset, raftGroupId: raftGroupId! };
    const pin = { raftGroupId: named.raftGroupId };
    const bounds = { deadlineMs: REQUEST_TIMEOUT_MS, pin };
    const end = await client.partitionRequest(topic, partition, highWatermarkMethod, {}, bounds);
    return offset < end.offset ? { topic, partition, offset, raftGroupId: pin.raftGroupId! } : null;
  } catch (thrown) {
    return nullIfDeleted(thrown);
  }
}

/**
 * Returns the topics in which to look for an id. They include deleted topics, because the group
 * will read a new topic of the same name from its start.
 */
function topicsOf({ current, mayRead }: StatusLookup): string[] {
  const { sharePartitions, deletedTopics } = current().group;
  const topics = sharePartitions.values().map(({ topic }) => topic);
  return [...new Set([...topics, ...deletedTopics?.filter(mayRead) ?? []])].sort();
}

function nullIfDeleted(thrown: unknown): null {
  if (thrown instanceof TrilogError && isTopicDeletedError(thrown)) return null;
  throw thrown;
}
