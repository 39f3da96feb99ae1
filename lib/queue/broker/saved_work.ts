/** What a work group has done, as backups keep it and operators change it, in the group's home. */

import { TrilogError } from "../../base/errors.ts";
import type { Client } from "../client/client.ts";
import { encodeCommand, type HomeCommand } from "../groups/commands.ts";
import type {
  AnswerOf,
  RequestOf,
  resetWorkMethod,
  restoreLaneMethod,
  SavedLane,
  saveLaneMethod,
} from "../protocol/mod.ts";
import type { ServedPartition } from "./served_partition.ts";

type Wanted = Pick<RequestOf<typeof saveLaneMethod>, "group" | "topic" | "partition">;

export function savedLaneOf(
  { home }: ServedPartition,
  { group, topic, partition }: Wanted,
): AnswerOf<typeof saveLaneMethod> {
  for (const lane of home!.group(group)?.lanes.values() ?? []) {
    if (lane.topic === topic && lane.partition === partition) {
      return { topic, partition, ...lane.table.save() };
    }
  }
  throw noSuchPlace(`save the jobs of ${group}`, { topic, partition });
}

/** `home`: one that leads. */
export async function restoreLane(
  home: ServedPartition,
  queue: Pick<Client, "topic">,
  { group, settings, lane }: Omit<RequestOf<typeof restoreLaneMethod>, "groupId" | "epoch">,
): Promise<void> {
  if (home.home!.group(group) === undefined) {
    await run(home, { kind: "set_group", group, settings });
  }
  if (lane === null) return;
  const act = `restore the jobs of ${group}`;
  const end = lane.jobs.reduce((offset, { count }) => offset + count, lane.first);
  if (!Number.isSafeInteger(end)) {
    throw new TrilogError("invalid_argument", `Cannot ${act}: there are too many`);
  }
  const { partitions } = await queue.topic(lane.topic);
  const place = partitions.find(({ partition }) => partition === lane.partition);
  if (place === undefined) throw noSuchPlace(act, lane);
  await run(home, { kind: "restore_lane", group, groupId: place.groupId, lane });
}

/** `home`: one that leads. */
export async function resetWork(
  home: ServedPartition,
  { group, places }: Pick<RequestOf<typeof resetWorkMethod>, "group" | "places">,
): Promise<void> {
  await run(home, { kind: "reset", group, places });
}

async function run({ replica }: ServedPartition, command: HomeCommand): Promise<void> {
  const { answer } = await replica.propose(encodeCommand(command, replica.raft.term));
  if (answer === true) return;
  throw new TrilogError("not_leader", "Cannot change the group: another broker leads by now");
}

function noSuchPlace(
  act: string,
  { topic, partition }: Pick<SavedLane, "topic" | "partition">,
): TrilogError {
  const state = `there is no partition ${partition} of ${topic} in it`;
  return new TrilogError("no_such_partition", `Cannot ${act}: ${state}`);
}
