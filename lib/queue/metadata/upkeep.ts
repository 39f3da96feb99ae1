/**
 * PURE. What the leading manager moves by itself: replicas of brokers that are being emptied or
 * have been dead for too long, and then what evens out the load. A pure function of the metadata
 * that returns a few moves; it is asked again and again, so nothing depends on a plan being
 * finished.
 *
 * Replicas are moved a few partitions at a time, since each move copies a log: first those that
 * share a rack although another one is free, then those that even out the load. The second kind
 * never shares a rack more than before, so the two come to an end. Of one copy or two, none leaves its
 * server to even out the load: all partitions vote on the same one. Leaderships are evened out when
 * no replica is on its way; that copies nothing.
 */

import { limits } from "../../base/limits.ts";
import { hasItsVoters } from "../protocol/voters.ts";
import { copiesOf } from "./copies.ts";
import { mayHold, type Rearrangement, sharesServer } from "./moves.ts";
import { least, type Load, sharedRacks } from "./placement.ts";
import { lostMajority } from "./recoveries.ts";
import { kindOf, type MetadataView, type Partition, type PartitionKind } from "./state.ts";
import { usableLoads } from "./topics.ts";

/**
 * `off`: nothing is moved to even out the load. `auto`: what no operator placed is, while every
 * broker that holds something is alive. `all`: everything is.
 */
export type Rebalancing = "off" | "auto" | "all";

export interface UpkeepWish {
  /** Whether a dead broker has been so for so long that its replicas belong elsewhere. */
  readonly givenUp: (replicaId: string) => boolean;
  readonly rebalancing: Rebalancing;
  /** Partitions that may be on their way at the same time. */
  readonly atOnce: number;
  /** Room for new copies of partitions that have too few; see {@link copyBytes}. Default: no limit. */
  readonly roomBytes?: number;
  /** Bytes of a partition. */
  readonly sizeOf?: (groupId: string) => number;
}

/** A replica costs files and elections, however small it is. */
const LEAST_COPY_BYTES = 2 ** 20;

/** Users wait for their messages to be spread, not for the homes of groups. */
const KINDS: readonly PartitionKind[] = ["messages", "homes"];

/** What the plans of all kinds share. */
interface Budget {
  /** Partitions that are on their way. */
  readonly busy: number;
  /** Partitions that may still be sent on it. */
  slots: number;
  roomBytes: number;
}

/** What it takes to copy a partition. */
export function copyBytes(sizeBytes = 0): number {
  return Math.max(LEAST_COPY_BYTES, sizeBytes);
}

/** Partitions whose voters are not the wanted ones yet, although nothing dead is in the way. */
export function onTheirWay(state: MetadataView): Partition[] {
  return allPartitions(state).filter((partition) =>
    !isSettled(partition) && !lostMajority(state, partition) &&
    areAlive(state, partition)
  );
}

/** The moves to make now. */
export function planUpkeep(state: MetadataView, wish: UpkeepWish): Rearrangement[] {
  const busy = onTheirWay(state).length;
  const { atOnce, roomBytes = Infinity } = wish;
  const budget = { busy, slots: Math.max(0, atOnce - busy), roomBytes };
  const planners = KINDS.map((kind) => new Planner(state, wish, kind, budget));
  for (const planner of planners) planner.mend();
  if (mayRebalance(state, wish)) { for (const planner of planners) planner.evenOut(); }
  return planners.flatMap((planner) => planner.moves());
}

function mayRebalance(state: MetadataView, { rebalancing }: UpkeepWish): boolean {
  if (rebalancing !== "auto") return rebalancing === "all";
  return allPartitions(state).every((partition) => areAlive(state, partition));
}

function areAlive(state: MetadataView, { replicas }: Partition): boolean {
  return replicas.every((id) => state.brokerOf(id)?.alive === true);
}

function allPartitions(state: MetadataView): Partition[] {
  return state.sortedTopics().flatMap((topic) => topic.partitions);
}

function isSettled(partition: Partition): boolean {
  return partition.membershipIndex > 0 && hasItsVoters(partition);
}

class Planner {
  /** Brokers that may be given something, with what they will carry. */
  private readonly loads: Load[];
  private readonly moved = new Map<string, readonly string[]>();
  private readonly loadOf: ReadonlyMap<string, Load>;
  /** Partitions whose replica may go from one broker to another, by both, the best last. */
  private readonly fitting = new Map<string, Partition[]>();
  /** Partitions whose replica may go from a broker to any in a rack, by both. */
  private readonly fittingRack = new Map<string, readonly Partition[]>();
  /** Partitions that may be moved to even out the load, by the brokers that have them. */
  private movableOf: ReadonlyMap<string, readonly Partition[]> | null = null;
  private readonly partitions: readonly Partition[];
  private readonly copies: number;

  constructor(
    private readonly state: MetadataView,
    private readonly wish: UpkeepWish,
    kind: PartitionKind,
    private readonly budget: Budget,
  ) {
    this.loads = usableLoads(state, kind);
    this.loadOf = new Map(this.loads.map((load) => [load.replicaId, load]));
    this.partitions = state.sortedTopics().filter((topic) => kindOf(topic) === kind)
      .flatMap((topic) => topic.partitions);
    this.copies = copiesOf(state);
  }

  mend(): void {
    for (const partition of this.partitions) this.replaceLost(partition);
    this.addCopies();
  }

  evenOut(): void {
    this.spreadOverRacks();
    while (this.budget.slots > 0 && this.evenOutOneReplica()) this.budget.slots -= 1;
    const still = this.budget.busy === 0 && this.moved.size === 0;
    if (still || this.wish.atOnce === Infinity) this.evenOutLeaders();
  }

  moves(): Rearrangement[] {
    return this.partitions.filter(({ groupId }) => this.moved.has(groupId)).map((partition) => ({
      groupId: partition.groupId,
      placedVersion: partition.placedVersion,
      replicas: this.replicasOf(partition),
    }));
  }

  private replicasOf(partition: Partition): readonly string[] {
    return this.moved.get(partition.groupId) ?? partition.replicas;
  }

  private isLost(replicaId: string): boolean {
    const broker = this.state.brokerOf(replicaId);
    if (broker === undefined || this.state.draining.has(broker.id)) return true;
    return !broker.alive && this.wish.givenUp(replicaId);
  }

  /** A partition that is on its way already takes no further slot. */
  private replaceLost(partition: Partition): void {
    const lost = partition.replicas.filter((id, at) =>
      this.isLost(id) || sharesServer(this.state, id, partition.replicas.slice(0, at))
    );
    if (lost.length === 0 || lostMajority(this.state, partition)) return;
    const settled = isSettled(partition);
    if (settled && this.budget.slots === 0) return;
    let replicas = partition.replicas;
    for (const id of lost) {
      const target = this.targetFor(partition, replicas, id);
      // What stays is better placed to lead than what has yet to be copied.
      if (target !== null) replicas = [...replicas.filter((other) => other !== id), target];
      else if (replicas.length > this.copies) replicas = replicas.filter((other) => other !== id);
    }
    if (replicas === partition.replicas) return;
    if (settled) this.budget.slots -= 1;
    this.move(partition, this.leadByLiving(replicas));
  }

  /** Partitions with too few replicas get those that they lack as soon as there are brokers. */
  private addCopies(): void {
    for (const partition of this.partitions) {
      if (this.budget.roomBytes <= 0) return;
      const { groupId } = partition;
      const isShort = partition.replicas.length < this.copies && !this.moved.has(groupId);
      if (!isShort || !isSettled(partition) || lostMajority(this.state, partition)) continue;
      let { replicas } = partition;
      while (replicas.length < this.copies) {
        const target = this.targetFor(partition, replicas, "");
        if (target === null) break;
        replicas = [...replicas, target];
      }
      if (replicas.length === partition.replicas.length) continue;
      this.move(partition, replicas);
      this.budget.roomBytes -= copyBytes(this.wish.sizeOf?.(groupId));
    }
  }

  private leadByLiving(replicas: readonly string[]): readonly string[] {
    const first = replicas.find((id) => this.state.brokerOf(id)?.alive && !this.isLost(id));
    if (first === undefined) return replicas;
    return [first, ...replicas.filter((id) => id !== first)];
  }

  private targetFor(
    partition: Partition,
    replicas: readonly string[],
    leaving: string,
  ): string | null {
    const others = replicas.filter((id) => id !== leaving);
    const candidates = this.loads.filter(({ replicaId }) =>
      !replicas.includes(replicaId) && mayHold(this.state, replicaId, partition.groupId) &&
      !sharesServer(this.state, replicaId, others)
    );
    if (candidates.length === 0) return null;
    const staying = this.staying(replicas, leaving);
    const target = least(candidates, (load) => [sharedRacks(load, staying), load.replicas]);
    return target.replicaId;
  }

  /** Brokers of these replicas that may be given something, but for one. */
  private staying(replicas: readonly string[], leaving: string): Load[] {
    return replicas.filter((id) => id !== leaving).map((id) => this.loadOf.get(id))
      .filter((load) => load !== undefined);
  }

  private move(partition: Partition, replicas: readonly string[]): void {
    const before = this.replicasOf(partition);
    for (const load of this.loads) {
      const { replicaId } = load;
      load.replicas += Number(replicas.includes(replicaId)) - Number(before.includes(replicaId));
      load.leaders += Number(replicas[0] === replicaId) - Number(before[0] === replicaId);
    }
    this.moved.set(partition.groupId, replicas);
  }

  private mayEvenOut(partition: Partition): boolean {
    return isSettled(partition) &&
      (this.wish.rebalancing === "all" || !this.state.pinned.has(partition.groupId)) &&
      partition.replicas.every((id) => this.state.brokerOf(id)?.alive === true && !this.isLost(id));
  }

  private isFull({ replicas }: Partition): boolean {
    return replicas.length === limits.partitionReplicas;
  }

  /** Moves replicas that share a rack to brokers in racks that are shared less, one a partition. */
  private spreadOverRacks(): void {
    for (const partition of this.partitions) {
      if (this.budget.slots === 0) return;
      if (this.moved.has(partition.groupId) || !this.isFull(partition)) continue;
      if (!this.mayEvenOut(partition)) continue;
      // The preferred leader stays where it can.
      for (const leaving of partition.replicas.toReversed()) {
        const target = this.freerRack(partition, leaving);
        if (target === null) continue;
        this.move(partition, partition.replicas.map((id) => id === leaving ? target : id));
        this.budget.slots -= 1;
        break;
      }
    }
  }

  private freerRack({ groupId, replicas }: Partition, leaving: string): string | null {
    const staying = this.staying(replicas, leaving);
    const shared = sharedRacks(this.loadOf.get(leaving)!, staying);
    if (shared === 0) return null;
    const freer = this.loads.filter((load) =>
      !replicas.includes(load.replicaId) && sharedRacks(load, staying) < shared &&
      mayHold(this.state, load.replicaId, groupId) &&
      staying.every(({ server }) => server !== load.server)
    );
    if (freer.length === 0) return null;
    return least(freer, (load) => [sharedRacks(load, staying), load.replicas]).replicaId;
  }

  /** Moves one replica from a broker with at least two more to the one with fewer. */
  private evenOutOneReplica(): boolean {
    const byLoad = this.loads.toSorted((left, right) => right.replicas - left.replicas);
    for (const giver of byLoad) {
      for (const taker of byLoad.toReversed()) {
        if (giver.replicas - taker.replicas < 2) break;
        const partition = this.movable(giver, taker);
        if (partition === undefined) continue;
        const replicas = this.replicasOf(partition)
          .map((id) => id === giver.replicaId ? taker.replicaId : id);
        this.move(partition, replicas);
        return true;
      }
    }
    return false;
  }

  /** A partition whose replica may go from one broker to another; rather one that it follows. */
  private movable(giver: Load, taker: Load): Partition | undefined {
    const pair = `${giver.replicaId} ${taker.replicaId}`;
    const found = this.fitting.get(pair) ?? this.fittingFor(giver, taker);
    this.fitting.set(pair, found);
    while (found.length > 0 && this.moved.has(found.at(-1)!.groupId)) found.pop();
    return found.at(-1);
  }

  /** All of these, the best last. What does not fit now does not fit later in this plan. */
  private fittingFor(giver: Load, taker: Load): Partition[] {
    const key = `${giver.replicaId} ${taker.rack}`;
    const inRack = this.fittingRack.get(key) ?? this.fittingForRack(giver, taker);
    this.fittingRack.set(key, inRack);
    const staysThere = giver.server === taker.server;
    const fitting = inRack.filter((partition) => {
      const { groupId, replicas } = partition;
      const others = this.staying(replicas, giver.replicaId);
      return !replicas.includes(taker.replicaId) && !this.moved.has(groupId) &&
        mayHold(this.state, taker.replicaId, groupId) &&
        (staysThere || this.isFull(partition)) &&
        others.every(({ server }) => server !== taker.server);
    });
    const isLed = ({ replicas }: Partition) => Number(replicas[0] === giver.replicaId);
    return fitting.sort((left, right) => isLed(left) - isLed(right)).reverse();
  }

  /** Those that share racks no more than before, whichever broker of the taker's rack has them. */
  private fittingForRack(giver: Load, taker: Load): Partition[] {
    this.movableOf ??= this.movableByBroker();
    return (this.movableOf.get(giver.replicaId) ?? []).filter(({ replicas }) => {
      const staying = this.staying(replicas, giver.replicaId);
      return sharedRacks(taker, staying) <= sharedRacks(giver, staying);
    });
  }

  private movableByBroker(): Map<string, Partition[]> {
    const movable = new Map(this.loads.map(({ replicaId }) => [replicaId, [] as Partition[]]));
    for (const partition of this.partitions) {
      if (this.moved.has(partition.groupId) || !this.mayEvenOut(partition)) continue;
      for (const id of partition.replicas) movable.get(id)?.push(partition);
    }
    return movable;
  }

  /** Each change makes the numbers of leaderships more equal, so this ends. */
  private evenOutLeaders(): void {
    for (let isEven = false; !isEven;) {
      isEven = true;
      for (const partition of this.partitions) {
        if (this.leadByLeastLoaded(partition)) isEven = false;
      }
      if (isEven) isEven = !this.passOnLeaders();
    }
  }

  /**
   * A broker may share no partition with one that leads less. Then others stand between: each takes
   * one leadership and gives one away. Where no such chain is left, no other division is more even.
   */
  private passOnLeaders(): boolean {
    const led = new Map<Load, Partition[]>(this.loads.map((load) => [load, []]));
    for (const partition of this.partitions) {
      const leader = this.loadOf.get(this.replicasOf(partition)[0]);
      if (leader === undefined || !this.isFull(partition)) continue;
      if (this.mayEvenOut(partition)) led.get(leader)!.push(partition);
    }
    const givers = this.loads.toSorted((left, right) => right.leaders - left.leaders);
    const passed = new Set<Load>();
    for (const giver of givers) {
      const chain = this.chainFrom(giver, led, passed);
      for (const [partition, taker] of chain) this.leadBy(partition, taker);
      if (chain.length > 0) return true;
    }
    return false;
  }

  /**
   * The shortest way to a broker that leads two less: the partitions with their next leaders. `passed`:
   * where brokers that lead no less have come without finding one.
   */
  private chainFrom(
    giver: Load,
    led: ReadonlyMap<Load, readonly Partition[]>,
    passed: Set<Load>,
  ): (readonly [Partition, Load])[] {
    const chains = new Map<Load, (readonly [Partition, Load])[]>([[giver, []]]);
    for (const [from, chain] of chains) {
      if (passed.has(from)) continue;
      passed.add(from);
      if (giver.leaders - from.leaders >= 2) return chain;
      for (const partition of led.get(from)!) {
        for (const taker of this.staying(this.replicasOf(partition), from.replicaId)) {
          if (!chains.has(taker)) chains.set(taker, [...chain, [partition, taker]]);
        }
      }
    }
    return [];
  }

  private leadBy(partition: Partition, { replicaId }: Load): void {
    const rest = this.replicasOf(partition).filter((id) => id !== replicaId);
    this.move(partition, [replicaId, ...rest]);
  }

  /** False where the present leader has hardly more to do than the others. */
  private leadByLeastLoaded(partition: Partition): boolean {
    if (!this.isFull(partition) || !this.mayEvenOut(partition)) return false;
    const replicas = this.replicasOf(partition);
    const members = this.staying(replicas, "");
    const first = this.loadOf.get(replicas[0]);
    if (first === undefined || members.length < 2) return false;
    const better = least(members, (load) => [load.leaders]);
    if (first.leaders - better.leaders < 2) return false;
    this.leadBy(partition, better);
    return true;
  }
}
