/**
 * Positions of consumer groups and of the consumers of the HTTP API, as a partition's leader serves
 * them. From level 2 on the homes of groups store them; below it the partition's own log does. Clients
 * of earlier releases always ask the partition, which forwards their requests.
 */

import { TrilogError } from "../../base/errors.ts";
import type { Packable } from "../../base/msgpack.ts";
import type { PartitionRequest } from "../client/access.ts";
import {
  askHome,
  homeOf,
  homeOfConsumer,
  type HomesAccess,
  isWithoutHomes,
} from "../client/homes.ts";
import { positionIn, shownIn } from "../partition/positions.ts";
import {
  type AnswerOf,
  changePositionsMethod,
  finishedMethod,
  HOMES,
  HOMES_SINCE,
  HOMES_TOPIC,
  type keptPositionsMethod,
  type Method,
  type PartitionPositions,
  type Place,
  positionMethod,
  positionsMethod,
  type RequestOf,
  type StatedOffsets,
} from "../protocol/mod.ts";
import { encodeCommand, type PositionCommand } from "../partition/commands.ts";
import { firstMessageFrom } from "./fetching.ts";
import type { GroupOffsets } from "./group_offsets.ts";
import { type PartitionHandler, raiseLevel, type ServedPartition } from "./served_partition.ts";

/** Answers a method about positions in one partition. */
export type PositionHandler<M> = (
  partition: ServedPartition,
  request: RequestOf<M>,
  positions: Positions,
) => Promise<AnswerOf<M>>;

/** The positions in one partition, whether the partition or a home stores them. */
export interface KeptTables {
  /** Each with the generation of its last claim. */
  readonly groups: Iterable<readonly [group: string, generation: number]>;
  readonly consumers: Iterable<number>;
  change(commands: readonly PositionCommand[]): Promise<unknown>;
}

/** Positions in one partition, for metrics. */
export type ShownPositions = Omit<PartitionPositions, "groupId">;

/** A group by its name, or a consumer of the HTTP API by its number. */
type Owner = string | number;
type Position = AnswerOf<typeof positionMethod>;

/** Less than clients allow for one attempt. */
const REQUEST_MS = 2_500;

export class Positions {
  /** Whether all homes have answered. Their creation takes time, and no request may wait for it. */
  private ready = false;
  private preparing: Promise<void> | null = null;

  /** `homes`: null where there are none, at any level; `level`: that of the cluster, as far as it is known. */
  constructor(
    private readonly homes: HomesAccess | null,
    private readonly level: () => number,
  ) {}

  /**
   * The highest level for the partitions here. They store positions themselves until the homes are
   * ready, so positions stay available.
   */
  get partitionLevel(): number {
    return this.ready ? this.level() : Math.min(this.level(), HOMES_SINCE - 1);
  }

  /** Creates the homes where the cluster's level allows it; resolves when all of them answer. */
  async prepare(): Promise<void> {
    if (this.ready || this.homes === null || this.level() < HOMES_SINCE) return;
    this.preparing ??= this.lookForHomes().finally(() => this.preparing = null);
    await this.preparing;
  }

  private async lookForHomes(): Promise<void> {
    const look = (home: number) => this.ask(home, positionsMethod, { groupIds: [] });
    await look(0);
    await Promise.all(Array.from({ length: HOMES - 1 }, (_, at) => look(at + 1)));
    this.ready = true;
  }

  /** The offsets of groups in a partition that is led here. */
  in(partition: ServedPartition): GroupOffsets {
    return {
      label: partition.label,
      change: async (command) => {
        partition.requireLeader("keep offsets of");
        return await this.change(partition, command);
      },
      keptBy: async (group, born) => {
        partition.requireLeader("read offsets of");
        const { kept } = await this.lookUp(partition, group);
        return kept === null || kept.generation < born ? null : kept;
      },
    };
  }

  /** Resolves with the machine's answer; rejects like `Replica.propose`. */
  async change(partition: ServedPartition, command: PositionCommand): Promise<Packable> {
    if (!areMoved(partition)) {
      // A failure is retried later.
      this.prepare().catch(() => {});
      const own = command.kind === "keep_offset" ? { ...command, leaderEpoch: null } : command;
      const { answer } = await partition.replica.propose(encodeCommand(own));
      // Null: the level rose before the command was applied.
      if (answer !== null) return answer;
    }
    const home = homeOfOwner("group" in command ? command.group : command.consumer);
    const offsets = command.kind === "commit"
      ? await statedOffsets(partition)
      : command.kind === "dequeue"
      ? await this.offsetsFor(partition, command.consumer)
      : null;
    const change = { place: placeOf(partition), command: encodeCommand(command), offsets };
    const { answers } = await this.ask(home, changePositionsMethod, { changes: [change] });
    return answers[0];
  }

  /** Gaps at or after a consumer's last message count as missing offsets. */
  private async offsetsFor(partition: ServedPartition, consumer: number): Promise<StatedOffsets> {
    if (isWhole(partition)) return await committedOffsets(partition);
    const { next } = await this.lookUpAtHome(partition, consumer);
    const stated = await committedOffsets(partition);
    let from = Math.max(stated.startOffset, (next ?? 0) - 1);
    let to = firstMessageFrom(partition, from);
    if (to === from) to = firstMessageFrom(partition, from += 1);
    const missing = [...stated.missing, { from, to }].sort((left, right) => left.from - right.from);
    return to === from ? stated : { ...stated, missing };
  }

  /** The position of a group or of a consumer, wherever it is kept; linearizable. */
  private async lookUp(partition: ServedPartition, owner: Owner): Promise<Position> {
    await partition.replica.readBarrier();
    if (areMoved(partition)) return await this.lookUpAtHome(partition, owner);
    const { kept, ...ofConsumer } = positionIn(partition.machine.positionsLeft, named(owner));
    return { kept: kept && { ...kept, undecided: false }, ...ofConsumer };
  }

  private lookUpAtHome(partition: ServedPartition, owner: Owner): Promise<Position> {
    const request = { place: placeOf(partition), ...named(owner) };
    return this.ask(homeOfOwner(owner), positionMethod, request);
  }

  /**
   * The offset before which all groups have finished the partition's messages; null: there is no group.
   * Rejects where a home does not answer.
   */
  async finishedIn(partition: ServedPartition): Promise<number | null> {
    // Once the homes are ready, their request raises the level of an idle partition.
    if (!areMoved(partition) && !this.ready) return null;
    const request = { place: placeOf(partition) };
    const answers = await Promise.all(
      Array.from({ length: HOMES }, (_, home) => this.ask(home, finishedMethod, request)),
    );
    const offsets = answers.map(({ offset }) => offset).filter((offset) => offset !== null);
    return offsets.length === 0 ? null : Math.min(...offsets);
  }

  /** How many messages are left for a consumer of the HTTP API, and how many of its requests were answered. */
  async ofConsumer(
    partition: ServedPartition,
    consumer: number,
  ): Promise<{ readonly size: number; readonly turn: number }> {
    const { next, turn } = await this.lookUp(partition, consumer);
    return { size: readableFrom(partition, next ?? partition.machine.startOffset), turn };
  }

  /** All positions in partitions, by their group ids; unavailable ones are left out. */
  async shown(partitions: readonly ServedPartition[]): Promise<Map<string, ShownPositions>> {
    const shown = new Map<string, ShownPositions>();
    const moved: string[] = [];
    for (const partition of partitions) {
      const { groupId, machine } = partition;
      // Work groups are in the homes whatever the level of the partition.
      if (areMoved(partition) || this.ready) moved.push(groupId);
      if (!areMoved(partition)) shown.set(groupId, { ...shownIn(machine.positionsLeft), work: [] });
    }
    const { homes } = this;
    if (moved.length === 0 || homes === null) return shown;
    const [asked, bounds] = [{ groupIds: moved }, { deadlineMs: REQUEST_MS }];
    const take = async (at: number) => {
      const answer = await homes.partitionRequest(HOMES_TOPIC, at, positionsMethod, asked, bounds);
      for (const { groupId, groups, consumers, work } of answer.partitions) {
        const before = shown.get(groupId) ?? { groups: [], consumers: [], work: [] };
        shown.set(groupId, {
          groups: [...before.groups, ...groups],
          consumers: [...before.consumers, ...consumers],
          work: [...before.work, ...work],
        });
      }
    };
    try {
      await take(0);
    } catch (thrown) {
      if (isWithoutHomes(thrown)) return shown;
    }
    await Promise.allSettled(Array.from({ length: HOMES - 1 }, (_, at) => take(at + 1)));
    return shown;
  }

  /**
   * Moves the positions that the partition stores to the homes, and deletes them here. A home fetches
   * them at its first request for the partition; this covers positions that no client requests.
   */
  async handOver(partition: ServedPartition): Promise<void> {
    const { replica, machine: { positionsLeft } } = partition;
    if (positionsLeft === null || !areMoved(partition)) return;
    const homes = new Set([
      ...[...positionsLeft.groups.generations()].map(([group]) => homeOf(group)),
      ...[...positionsLeft.consumers.ids()].map(homeOfConsumer),
    ]);
    const request = { place: placeOf(partition), group: null, consumer: null };
    await Promise.all([...homes].map((home) => this.ask(home, positionMethod, request)));
    await replica.propose(encodeCommand({ kind: "drop_positions" }));
  }

  private ask<Request extends PartitionRequest, Answer>(
    home: number,
    method: Method<Request, Answer>,
    request: Omit<Request, keyof PartitionRequest>,
  ): Promise<Answer> {
    if (this.homes === null) {
      const message = "Cannot ask for positions: there are no homes of groups";
      return Promise.reject(new TrilogError("unavailable", message));
    }
    return askHome(this.homes, home, method, request, { deadlineMs: REQUEST_MS });
  }
}

function homeOfOwner(owner: Owner): number {
  return typeof owner === "string" ? homeOf(owner) : homeOfConsumer(owner);
}

function named(owner: Owner) {
  return typeof owner === "string"
    ? { group: owner, consumer: null }
    : { group: null, consumer: owner };
}

/** Whether homes store the positions of a partition. The partition then changes none. */
function areMoved({ replica }: ServedPartition): boolean {
  return replica.level >= HOMES_SINCE;
}

/** The positions that a home takes over. The partition accepts no new ones afterwards. */
export const keptPositions: PartitionHandler<typeof keptPositionsMethod> = async (
  partition,
  { home },
) => {
  partition.requireLeader("hand over positions of");
  const { replica, machine, label } = partition;
  await raiseLevel(partition, HOMES_SINCE);
  await replica.readBarrier();
  if (replica.level < HOMES_SINCE) {
    const state = "it does not have the cluster's level yet";
    throw new TrilogError("unavailable", `Cannot hand over positions of ${label}: ${state}`);
  }
  const { positionsLeft } = machine;
  const isAsked = (owner: Owner) => homeOfOwner(owner) === home;
  return {
    groups: positionsLeft?.groups.store(isAsked) ?? [],
    consumers: positionsLeft?.consumers.store(isAsked) ?? [],
  };
};

/** How many messages can be read from `offset` on; gaps between messages count too. */
function readableFrom(partition: ServedPartition, offset: number): number {
  const { machine, startOffset } = partition;
  const from = Math.max(offset, startOffset);
  const first = isWhole(partition) ? from : firstMessageFrom(partition, from);
  return Math.max(0, machine.messagesFrom(first) - machine.messagesFrom(machine.stableOffset));
}

/** Whether all messages from the first on are there: no compaction or aborted transaction left any out. */
export function isWhole({ machine }: ServedPartition): boolean {
  const { places, transactions, backups, startOffset } = machine;
  return places.isEmpty && !transactions.hasAborted && backups.sparseTo <= startOffset;
}

function placeOf({ topic, partition, groupId }: ServedPartition): Place {
  return { topic, partition, groupId };
}

/** The same for readers, which stop at the first open transaction. */
async function committedOffsets(partition: ServedPartition): Promise<StatedOffsets> {
  const stated = await statedOffsets(partition);
  return { ...stated, endOffset: partition.machine.stableOffset };
}

/** The partition's offsets after a read barrier. */
async function statedOffsets({ machine, replica }: ServedPartition): Promise<StatedOffsets> {
  await replica.readBarrier();
  const { startOffset, endOffset } = machine;
  const missing = machine.missingOffsets.filter(({ to }) => to > startOffset);
  return { startOffset, endOffset, missing };
}
