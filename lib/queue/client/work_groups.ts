/** Work groups as a person sees them: which there are, how far each has come, and what is dead. */

import { toTrilogError } from "../../base/errors.ts";
import { isValidName } from "../../base/limits.ts";
import {
  byPlace,
  deadJobsMethod,
  deleteWorkMethod,
  describeWorkMethod,
  HOMES,
  HOMES_TOPIC,
  listWorkMethod,
  type Method,
  openHomesMethod,
  type RequestOf,
  resetWorkMethod,
  restoreLaneMethod,
  type SavedLane,
  saveLaneMethod,
  type WorkDescription,
  type WorkLane,
  type WorkSettings,
  type WorkSummary,
} from "../protocol/mod.ts";
import type { PartitionRequest } from "./access.ts";
import type { Client } from "./client.ts";
import {
  lossesFrom,
  type PartitionOffset,
  type ResetTarget,
  resetTargets,
} from "./group_offsets.ts";
import { askHomeOf } from "./homes.ts";
import { PartitionReads, recordsFrom } from "./partition_reads.ts";

const REQUEST_MS = 5_000;
const bounds = () => ({ deadlineMs: REQUEST_MS });

/** What reaches the homes of groups, and their topics. */
type Reach = Pick<Client, "partitionRequest">;

/** A group's work in one partition. */
export interface LanePosition extends WorkLane {
  /** Offset after the last message. */
  readonly end: number;
  /** Messages that are neither finished nor dead. */
  readonly open: number;
}

export interface DescribedWork extends Omit<WorkDescription, "lanes"> {
  readonly group: string;
  readonly lanes: readonly LanePosition[];
}

/** Work groups with their topics, sorted by name; none where the cluster has never had one. */
export async function workGroups(client: Reach): Promise<WorkSummary[]> {
  const lists = await Promise.all(Array.from({ length: HOMES }, async (_, home) => {
    const listed = client.partitionRequest(HOMES_TOPIC, home, listWorkMethod, {}, bounds());
    return (await orNone(listed))?.groups ?? [];
  }));
  return lists.flat().sort((left, right) => left.group < right.group ? -1 : 1);
}

/** Null where there is no work group of that name. */
export async function describeWork(client: Reach, group: string): Promise<DescribedWork | null> {
  if (!isValidName(group)) return null;
  const found = await orNone(ask(client, describeWorkMethod, { group }));
  if (found === null) return null;
  const lanes = await Promise.all(found.lanes.map(async (lane): Promise<LanePosition> => {
    const end = await new PartitionReads(client, lane, bounds).offset("latest");
    const unseen = await messagesBetween(client, lane, end);
    return { ...lane, end, open: unseen + lane.waiting + lane.delayed + lane.taken };
  }));
  return { ...found, group, lanes: lanes.sort(byPlace) };
}

/** Null where there is no work group of that name. */
export async function settingsOfWork(client: Reach, group: string): Promise<WorkSettings | null> {
  const found = await orNone(ask(client, describeWorkMethod, { group }));
  return found?.settings ?? null;
}

/** Those that were never handed out; offsets that a recovery has left out have none. */
async function messagesBetween(
  client: Reach,
  { topic, partition, next }: WorkLane,
  end: number,
): Promise<number> {
  if (end <= next) return 0;
  const ranges = await lossesFrom(client, topic, partition, next);
  const gaps = ranges.map(({ from, to }) => Math.max(0, Math.min(to, end) - Math.max(from, next)));
  return gaps.reduce((left, gap) => left - gap, end - next);
}

/** When the oldest message was sent that a group has not done, since 1970; null: none is open. */
export async function oldestAtMs(client: Reach, { lanes }: DescribedWork): Promise<number | null> {
  const open = lanes.filter((lane) => lane.open > 0);
  const times = await Promise.all(open.map(async (lane) => {
    try {
      const part = await new PartitionReads(client, lane, bounds).fetch(lane.oldestOpen, 1);
      return recordsFrom(part, lane.oldestOpen).at(0)?.timestampMs ?? Infinity;
    } catch (thrown) {
      // Retention may have taken it.
      if (toTrilogError(thrown).code === "offset_out_of_range") return Infinity;
      throw thrown;
    }
  }));
  const oldest = Math.min(...times);
  return oldest === Infinity ? null : oldest;
}

/** Has dead jobs wait again, or finishes them; gives how many. Null: there is no such group. */
export async function resolveDead(
  client: Client,
  group: string,
  act: "revive" | "drop",
): Promise<number | null> {
  if (!isValidName(group)) return null;
  const answer = await orNone(ask(client, deadJobsMethod, { group, act }));
  return answer === null ? null : answer.jobs;
}

/** False where there is no work group of that name. */
export async function deleteWork(client: Reach, group: string): Promise<boolean> {
  if (!isValidName(group)) return false;
  const answer = await orNone(ask(client, deleteWorkMethod, { group }));
  return answer?.existed ?? false;
}

/** Has a group without workers begin anew in partitions, or forget them: see the method. */
export async function resetWork(
  client: Reach,
  group: string,
  places: RequestOf<typeof resetWorkMethod>["places"],
): Promise<void> {
  await ask(client, resetWorkMethod, { group, places });
}

/** As `resetGroup`: all before the new offset counts as finished, and nothing behind it. */
export async function resetWorkTo(
  client: Client,
  { group, lanes }: DescribedWork,
  topic: string,
  to: ResetTarget,
  only: number | null,
): Promise<PartitionOffset[]> {
  const own = lanes.filter((lane) => lane.topic === topic);
  const present = new Map(own.map(({ partition, first }) => [partition, first]));
  const targets = await resetTargets(client, topic, only, to, () => Promise.resolve(present));
  const { partitions } = await client.topic(topic);
  const groupOf = (partition: number) => partitions[partition].groupId;
  const places = targets.map((one) => ({ ...one, topic, groupId: groupOf(one.partition) }));
  await resetWork(client, group, places);
  return targets;
}

/** A work group, as a backup keeps it. */
export interface SavedWork {
  readonly group: string;
  readonly settings: WorkSettings;
  readonly lanes: readonly SavedLane[];
}

/** Null where the group is gone. A partition that is deleted meanwhile is left out. */
export async function saveWork(client: Client, group: string): Promise<SavedWork | null> {
  const found = await orNone(ask(client, describeWorkMethod, { group }));
  if (found === null) return null;
  const lanes = await Promise.all(found.lanes.map(async ({ topic, partition }) => {
    const request = { group, topic, partition };
    return await orNone(ask(client, saveLaneMethod, request));
  }));
  return { group, settings: found.settings, lanes: lanes.filter((lane) => lane !== null) };
}

/** A group that there is keeps its settings, and what it knows of partitions. */
export async function restoreWork(
  client: Client,
  { group, settings, lanes }: SavedWork,
): Promise<void> {
  const topics = [...new Set(lanes.map(({ topic }) => topic))];
  await client.managers.request(openHomesMethod, { topics }, REQUEST_MS);
  await client.refresh();
  for (const lane of lanes.length === 0 ? [null] : lanes) {
    await ask(client, restoreLaneMethod, { group, settings, lane });
  }
}

/** The answer of the home of the request's group. */
function ask<Request extends PartitionRequest, Answer>(
  client: Reach,
  method: Method<Request, Answer>,
  request: Omit<Request, keyof PartitionRequest> & { readonly group: string },
): Promise<Answer> {
  return askHomeOf(client, request.group, method, request, REQUEST_MS);
}

/** Null where the group does not exist, or no work group ever did. */
async function orNone<T>(answer: Promise<T>): Promise<T | null> {
  try {
    return await answer;
  } catch (thrown) {
    const { code } = toTrilogError(thrown);
    if (["no_such_group", "no_such_topic", "no_such_partition"].includes(code)) return null;
    throw thrown;
  }
}
