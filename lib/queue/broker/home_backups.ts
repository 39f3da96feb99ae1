/** What the leader of a coordinator partition does for backups and restores. */

import { TrilogError } from "../../base/errors.ts";
import type { Call } from "../../consensus/net/rpc.ts";
import { CLUSTER } from "../access/access.ts";
import type { Client } from "../client/client.ts";
import type { GroupMachine } from "../groups/machine.ts";
import {
  type AnswerOf,
  delayCommitsMethod,
  endOfSavedLane,
  MAX_COMMIT_DELAY_MS,
  PAGE_SPANS,
  type RequestOf,
  restoreJobsMethod,
  resumeCommitsMethod,
  type saveJobsMethod,
  savePositionsMethod,
} from "../protocol/mod.ts";
import type { TransactionOptions } from "./home_transactions.ts";
import { noSuchPlace, runAtHome } from "./home_work.ts";
import type { ServedPartition } from "./served_partition.ts";
import { WorkPermissions } from "./work_permissions.ts";

export interface HomeBackupOptions
  extends Pick<TransactionOptions, "access" | "queue" | "handle" | "keeperOf"> {
  /** Resolves when the coordinator has loaded its consumer groups. */
  readonly loadGroups: (home: ServedPartition) => Promise<unknown>;
  /** Tells the coordinator of work groups that it has a group now. */
  readonly wake: (home: ServedPartition) => Promise<void>;
}

/** With the longest metadata, a page of committed offsets still fits into a frame. */
const PAGE_POSITIONS = 10_000;
const PAGE_METADATA_CHARACTERS = 256 * 1024;

export function serveHomeBackups(options: HomeBackupOptions): void {
  const { access, handle, keeperOf } = options;
  const authorize = ({ principal }: Call) => access.authorize(principal, "admin", CLUSTER);
  handle(delayCommitsMethod, async (home, { backupId, leaseMs }, call) => {
    authorize(call);
    const { commits } = await keeperOf(home);
    return { lease: await commits.raise(backupId, Math.min(leaseMs, MAX_COMMIT_DELAY_MS)) };
  });
  handle(resumeCommitsMethod, async (home, { backupId }, call) => {
    authorize(call);
    const keeper = await keeperOf(home);
    const lease = keeper.commits.release(backupId);
    // A deposed leader's lease says nothing about the commits of its successor.
    await home.replica.readBarrier();
    return { lease: await keeperOf(home) === keeper ? lease : null };
  });
  handle(savePositionsMethod, async (home, request, call) => {
    authorize(call);
    await options.loadGroups(home);
    await home.replica.readBarrier();
    return positionsPage(home.home!, request);
  });
  handle(restoreJobsMethod, async (home, request, call) => {
    access.authorize(call.principal, "admin", request.page?.topic ?? CLUSTER);
    const { deadLetters } = home.home!.group(request.group)?.settings ?? request.settings;
    for (const topic of [deadLetters, request.settings.deadLetters]) {
      if (topic) access.authorize(call.principal, "produce", topic);
    }
    await keeperOf(home);
    new WorkPermissions(access, call.principal, home.home!.group(request.group))
      .requireToAdd(request.page === null ? [] : [request.page.topic]);
    await restoreJobs(home, options.queue, request);
    await options.wake(home);
    return {};
  });
}

/** Offsets are listed by partition and group. Those of deleted groups are omitted. */
function positionsPage(
  { positions: stored, members }: GroupMachine,
  { after, limit }: RequestOf<typeof savePositionsMethod>,
): AnswerOf<typeof savePositionsMethod> {
  const [afterId, afterGroup = ""] = after.split(" ");
  const partitions = [...stored.all()].filter(({ groupId }) => groupId >= afterId)
    .sort((left, right) => left.groupId < right.groupId ? -1 : 1);
  const positions = [];
  let characters = 0;
  for (const { groupId, groups } of partitions) {
    for (const { group } of groups.list()) {
      if ((groupId === afterId && group <= afterGroup) || !members.groups.has(group)) continue;
      const { offset = null, metadata = null } = groups.kept(group, members.bornOf(group)) ?? {};
      if (offset === null) continue;
      positions.push({ groupId, group, offset, metadata });
      characters += metadata?.length ?? 0;
      const isFull = positions.length >= Math.min(limit, PAGE_POSITIONS) ||
        characters >= PAGE_METADATA_CHARACTERS;
      if (isFull) return { positions, last: `${groupId} ${group}` };
    }
  }
  return { positions, last: null };
}

export function jobsPage(
  home: ServedPartition,
  request: RequestOf<typeof saveJobsMethod>,
): AnswerOf<typeof saveJobsMethod> {
  // The group may still know a deleted topic of the same name, under a lower number.
  const [lane] = home.home!.lanesOf(request.group)
    .filter(({ topic, partition }) => topic === request.topic && partition === request.partition)
    .sort((left, right) => right.number - left.number);
  if (lane === undefined) throw noSuchPlace(`save the jobs of ${request.group}`, request);
  const { topic, partition, groupId: partitionId, number, table } = lane;
  const saved = table.save(request.from, Math.max(1, Math.min(request.limit, PAGE_SPANS)));
  return { partitionId, number, next: table.next, page: { topic, partition, ...saved } };
}

async function restoreJobs(
  home: ServedPartition,
  queue: Client,
  { group, settings, page }: RequestOf<typeof restoreJobsMethod>,
): Promise<void> {
  const machine = home.home!;
  const refusal = (reason: string) =>
    new TrilogError("invalid_argument", `Cannot restore the jobs of ${group}: ${reason}`);
  // A worker that came early has created the group with default settings, but without partitions.
  if (machine.lanesOf(group).length === 0) {
    await runAtHome(home, { kind: "set_group", group, settings });
  }
  if (page === null) return;
  const end = endOfSavedLane(page);
  if (!Number.isSafeInteger(end)) throw refusal("there are too many");
  const groupId = await currentPartitionId(queue, page.topic, page.partition);
  await runAtHome(home, { kind: "restore_jobs", group, groupId, page });
  if ((machine.group(group)?.lanes.get(groupId)?.table.next ?? -1) >= end) return;
  const reason = `the group's state in ${page.topic}/${page.partition} is not that of the backup`;
  throw refusal(reason);
}

/** This broker may still cache a topic of the same name that an abandoned restore has deleted. */
async function currentPartitionId(queue: Client, topic: string, partition: number) {
  await queue.latestMetadata();
  return (await queue.route(topic, partition)).groupId;
}
