/** Work groups at the homes that this broker leads: for people, for backups, and for operators. */

import type { Clock } from "../../base/clock.ts";
import { TrilogError } from "../../base/errors.ts";
import type { Client } from "../client/client.ts";
import { encodeCommand, type HomeCommand } from "../groups/commands.ts";
import type { Coordinator } from "../groups/coordinator.ts";
import type { GroupMachine, Lane } from "../groups/machine.ts";
import { shownIn } from "../partition/positions.ts";
import type {
  AnswerOf,
  PartitionPositions,
  RequestOf,
  restoreLaneMethod,
  SavedLane,
  traceJobMethod,
  WorkDescription,
  WorkLane,
} from "../protocol/mod.ts";
import type { ServedPartition } from "./served_partition.ts";

/** A partition that a group works on. */
type LaneName = Pick<Lane, "group" | "topic" | "partition">;

export function describedWork(
  clock: Clock,
  home: ServedPartition,
  leads: Coordinator,
  name: string,
): WorkDescription {
  const nowMs = clock.monotonicMs();
  const { settings, createdAtMs, lanes } = home.home!.group(name)!;
  const stampMs = home.replica.stampMs();
  const workers = leads.workersOf(name).map(({ id, client, host, jobs, heardMs }) => ({
    worker: id,
    client,
    host,
    jobs: jobs.size,
    oldestMs: Math.round(
      [...jobs.values()].reduce((most, { sinceMs }) => Math.max(most, nowMs - sinceMs), 0),
    ),
    lastHeardMs: Math.round(nowMs - heardMs),
  }));
  return {
    settings,
    createdAtMs,
    lanes: [...lanes.values()].map((lane) => laneView(lane, stampMs)),
    workers,
  };
}

/** How far the groups and consumers of a home have come in partitions, for their leaders' metrics. */
export function positionsIn(home: GroupMachine, groupIds: readonly string[]): PartitionPositions[] {
  const working = home.list();
  return groupIds.flatMap((groupId) => {
    const known = home.positions.get(groupId);
    const work = working.flatMap(({ name: group, lanes }) => {
      const table = lanes.get(groupId)?.table;
      if (table === undefined) return [];
      const { next, oldestOpen } = table;
      return [{ group, next, oldestOpen, open: table.count("waiting") + table.count("taken") }];
    });
    if (known === null && work.length === 0) return [];
    return [{ groupId, ...shownIn(known), work }];
  });
}

export function tracedJob(
  home: ServedPartition,
  leads: Coordinator,
  request: RequestOf<typeof traceJobMethod>,
): AnswerOf<typeof traceJobMethod> {
  const lane = laneOf(home, request)?.number;
  const { offset } = request;
  return { receivers: lane === undefined ? [] : leads.handOuts.of({ lane, offset }) };
}

function laneOf({ home }: ServedPartition, { group, topic, partition }: LaneName) {
  const lanes = home!.group(group)?.lanes.values();
  return lanes?.find((lane) => lane.topic === topic && lane.partition === partition);
}

function laneView({ topic, partition, table }: Lane, nowMs: number): WorkLane {
  const delayed = table.delayedAt(nowMs);
  return {
    topic,
    partition,
    first: table.first,
    next: table.next,
    oldestOpen: table.oldestOpen,
    isFull: table.isFull,
    waiting: table.count("waiting") - delayed,
    delayed,
    taken: table.count("taken"),
    dead: table.count("dead"),
    lost: table.lost,
    finished: table.count("finished"),
  };
}

export function savedLaneOf(home: ServedPartition, name: LaneName): SavedLane {
  const lane = laneOf(home, name);
  if (lane === undefined) throw noSuchPlace(`save the jobs of ${name.group}`, name);
  return { topic: lane.topic, partition: lane.partition, ...lane.table.save() };
}

/** `home`: one that leads. */
export async function restoreLane(
  home: ServedPartition,
  queue: Pick<Client, "topic">,
  { group, settings, lane }: Omit<RequestOf<typeof restoreLaneMethod>, "groupId" | "epoch">,
): Promise<void> {
  if (home.home!.group(group) === undefined) {
    await runAtHome(home, { kind: "set_group", group, settings });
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
  await runAtHome(home, { kind: "restore_lane", group, groupId: place.groupId, lane });
}

export async function runAtHome({ replica }: ServedPartition, command: HomeCommand): Promise<void> {
  const { answer } = await replica.propose(encodeCommand(command, replica.raft.term));
  if (answer === true) return;
  throw new TrilogError("not_leader", "Cannot change the group: another broker leads by now");
}

export function noSuchPlace(
  act: string,
  { topic, partition }: Omit<LaneName, "group">,
): TrilogError {
  const state = `there is no partition ${partition} of ${topic} in it`;
  return new TrilogError("no_such_partition", `Cannot ${act}: ${state}`);
}
