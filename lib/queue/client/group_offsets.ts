/** Committed offsets of a consumer group: read and reset. */

import { toTrilogError, TrilogError } from "../../base/errors.ts";
import type { Client } from "./client.ts";
import type { Managers } from "./managers.ts";
import {
  beyondEnd,
  claimMethod,
  commitMethod,
  committedOffsetMethod,
  describeGroupMethod,
  type GroupDescription,
  lossesAhead,
  lostOffsetsMethod,
  type LostRange,
  reserveGenerationMethod,
} from "../protocol/mod.ts";

/** Time for one request, in milliseconds. */
const REQUEST_MS = 5_000;
const BOUNDS = { deadlineMs: REQUEST_MS };
/** The same for a reset: it may be the first use of groups, for which their homes are made. */
const RESET_MS = 20_000;
/** Member name that claims partitions for a reset; members have names of another form. */
const RESETTER = "reset";

/** A group in one partition. */
export interface GroupPosition {
  readonly topic: string;
  readonly partition: number;
  /** Offset of the next message; null where nothing was committed. */
  readonly committed: number | null;
  readonly start: number;
  readonly end: number;
  /** Messages from there to the end. */
  readonly lag: number;
  /** New messages that the group will skip, because it is beyond the end. */
  readonly beyondEnd: number;
  /** What it has yet to pass of the messages that recoveries have cost. */
  readonly lost: readonly LostRange[];
  /** The member that has the partition, and the one that is to have it. */
  readonly owner: string | null;
  readonly target: string | null;
}

/** The group's position in every partition of its topics, by topic and number. */
export async function groupPositions(
  client: Client,
  { group, partitions: owned }: GroupDescription,
): Promise<GroupPosition[]> {
  await client.refresh();
  const topics = await Promise.all([...group.topics].sort().map((topic) => client.topic(topic)));
  const places = topics.flatMap(({ name, partitions }) =>
    partitions.map(({ partition }) => ({ topic: name, partition }))
  );
  const of = { group: group.name, born: group.born };
  return await Promise.all(places.map(async ({ topic, partition }) => {
    const kept = await client.partitionRequest(topic, partition, committedOffsetMethod, of, BOUNDS);
    const { offset, startOffset, endOffset, lag } = kept;
    const at = owned.find((one) => one.topic === topic && one.partition === partition);
    const { owner, target } = at ?? { owner: null, target: null };
    const bounds = { start: startOffset, end: endOffset };
    const next = Math.max(offset ?? 0, startOffset);
    // Else there is nothing to ask for.
    const lost = endOffset - next > lag ? await lossesFrom(client, topic, partition, next) : [];
    const missed = { beyondEnd: beyondEnd(next, endOffset), lost };
    return { topic, partition, committed: offset, ...bounds, lag, owner, target, ...missed };
  }));
}

/** What recoveries have left out from an offset on. */
export async function lossesFrom(
  client: Pick<Client, "partitionRequest">,
  topic: string,
  partition: number,
  offset: number,
): Promise<readonly LostRange[]> {
  try {
    const lost = await client.partitionRequest(topic, partition, lostOffsetsMethod, {}, BOUNDS);
    return lossesAhead(lost.ranges, offset);
  } catch (thrown) {
    // Brokers of the first releases do not say.
    if (toTrilogError(thrown).code !== "unsupported_version") throw thrown;
    return [];
  }
}

/**
 * A place in a partition; `time`: its first message at or after `timeMs`, or its end; `before_end`:
 * so many offsets before the end, or its first message.
 */
export type LogPosition =
  | { readonly kind: "earliest" | "latest" }
  | { readonly kind: "offset"; readonly offset: number }
  | { readonly kind: "before_end"; readonly count: number }
  | { readonly kind: "time"; readonly timeMs: number };

/** `moved`: so many offsets on from where the group is, or back, as far as the partition goes. */
export type ResetTarget = LogPosition | { readonly kind: "moved"; readonly by: number };

export interface PartitionOffset {
  readonly partition: number;
  readonly offset: number;
}

export interface ResetOptions {
  /** The only partition to reset; null: all of them. */
  readonly partition?: number | null;
  /** As the caller reaches them on whose behalf it is done. */
  readonly managers?: Pick<Managers, "request">;
}

/**
 * Moves a group without members to another offset in the partitions of a topic. Rejects with
 * `group_not_empty`; with `offset_out_of_range`, before anything has changed, where a partition
 * does not have the offset; or with `fenced` where a member joined meanwhile and came first.
 */
export async function resetGroup(
  client: Client,
  group: string,
  topic: string,
  to: ResetTarget,
  { partition: only = null, managers = client.managers }: ResetOptions = {},
): Promise<PartitionOffset[]> {
  const present = async () => {
    const description = await managers.request(describeGroupMethod, { group }, REQUEST_MS);
    const own = (await groupPositions(client, description)).filter((one) => one.topic === topic);
    return new Map(own.map(({ partition, committed, start }) => [partition, committed ?? start]));
  };
  const targets = await resetTargets(client, topic, only, to, present);
  await setPositions(client, group, topic, targets, managers);
  return targets;
}

/** The offsets that a reset means, in all partitions or the `only` one. `where`: the group is now. */
export async function resetTargets(
  client: Client,
  topic: string,
  only: number | null,
  to: ResetTarget,
  where: () => Promise<ReadonlyMap<number, number>>,
): Promise<PartitionOffset[]> {
  await client.refresh();
  if (only !== null) await client.route(topic, only);
  const { partitions } = await client.topic(topic);
  const chosen = partitions.filter(({ partition }) => only === null || partition === only);
  const present = to.kind === "moved" ? await where() : null;
  return await Promise.all(chosen.map(async ({ partition }) => ({
    partition,
    offset: await targetOffset(client, topic, partition, to, present?.get(partition) ?? 0),
  })));
}

/**
 * Has a group without members go on at these offsets of a topic's partitions. Rejects with
 * `group_not_empty`, or with `fenced` where a member joined meanwhile and came first.
 */
export async function setPositions(
  client: Client,
  group: string,
  topic: string,
  targets: readonly PartitionOffset[],
  managers: Pick<Managers, "request"> = client.managers,
): Promise<void> {
  const { generation, born } = await managers.request(
    reserveGenerationMethod,
    { requestId: client.newRequestId(), group, topic },
    RESET_MS,
  );
  const claimant = { group, generation, member: RESETTER };
  const claim = { ...claimant, born };
  const bounds = { deadlineMs: RESET_MS };
  await Promise.all(targets.map(async ({ partition, offset }) => {
    await client.partitionRequest(topic, partition, claimMethod, claim, { ...bounds, group });
    await client.partitionRequest(topic, partition, commitMethod, { ...claimant, offset }, bounds);
  }));
}

/** `present`: where the group is, which `moved` goes on from. */
async function targetOffset(
  client: Client,
  topic: string,
  partition: number,
  to: ResetTarget,
  present: number,
): Promise<number> {
  const offset = (at: "earliest" | "latest" | "time", timeMs = 0) =>
    client.offset(topic, partition, at, timeMs);
  if (to.kind === "time") return await offset("time", to.timeMs);
  if (!("offset" in to || "count" in to || "by" in to)) return await offset(to.kind);
  const [start, end] = await Promise.all([offset("earliest"), offset("latest")]);
  if ("count" in to) return Math.max(start, end - to.count);
  if ("by" in to) return Math.min(end, Math.max(start, present + to.by));
  if (to.offset >= start && to.offset <= end) return to.offset;
  throw new TrilogError(
    "offset_out_of_range",
    `Cannot reset to offset ${to.offset}: ${topic}/${partition} goes from ${start} to ${end}`,
  );
}
