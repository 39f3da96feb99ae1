/** The state of work groups, for people. */

import type { Clock } from "../../base/clock.ts";
import type { Coordinator } from "../groups/coordinator.ts";
import type { GroupMachine, Lane } from "../groups/machine.ts";
import { shownIn } from "../partition/positions.ts";
import type {
  AnswerOf,
  PartitionPositions,
  RequestOf,
  traceJobMethod,
  WorkDescription,
  WorkLane,
} from "../protocol/mod.ts";
import type { ServedPartition } from "./served_partition.ts";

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
  { group, topic, partition, offset }: RequestOf<typeof traceJobMethod>,
): AnswerOf<typeof traceJobMethod> {
  const lanes = [...home.home!.group(group)!.lanes.values()];
  const lane = lanes.find((one) => one.topic === topic && one.partition === partition);
  return { receivers: lane === undefined ? [] : leads.handOuts.of({ lane: lane.number, offset }) };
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
