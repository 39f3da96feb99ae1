/**
 * PURE. Which member of a consumer group consumes which partition. Both strategies are sticky: a
 * partition stays where it is as long as the division stays even, so that a member that joins or
 * leaves moves as few of them as can be.
 *
 * `range` divides each topic by itself: its subscribers get equally many of its partitions (give
 * or take one), in ranges where no member held any before. `round_robin` divides all partitions
 * together, so that members with the same topics have equally many (give or take one) in total.
 */

import type { AssignmentStrategy } from "../protocol/groups.ts";

export interface Subscriber {
  readonly id: string;
  readonly topics: readonly string[];
}

export interface GroupTopic {
  readonly name: string;
  /** Identities of its partitions, in order of their numbers. */
  readonly partitions: readonly string[];
}

/**
 * The member for each partition, by the partition's identity. Partitions of topics without
 * subscribers are missing. `holders` names the present member of each partition; holders that are
 * not among `members`, or not subscribed, hold nothing.
 */
export function assign(
  strategy: AssignmentStrategy,
  members: readonly Subscriber[],
  topics: readonly GroupTopic[],
  holders: ReadonlyMap<string, string>,
): Map<string, string> {
  const sorted = [...members].sort((left, right) => left.id < right.id ? -1 : 1);
  // To look for each topic among those of each member would stop every manager for long.
  const subscribed = new Map(topics.map(({ name }) => [name, [] as string[]]));
  for (const { id, topics } of sorted) {
    for (const topic of topics) {
      const ids = subscribed.get(topic);
      if (ids?.at(-1) !== id) ids?.push(id);
    }
  }
  const shares = topics.map(({ name, partitions }) => ({
    partitions,
    subscribers: subscribed.get(name)!,
  })).filter(({ subscribers }) => subscribers.length > 0);
  if (strategy === "range") {
    return new Map(shares.flatMap((share) => [...divide(share, holders)]));
  }
  return dealOut(shares, holders);
}

/** Partitions that go to the same members. */
interface Share {
  readonly partitions: readonly string[];
  /** Sorted. */
  readonly subscribers: readonly string[];
}

/** Equal parts of one topic. */
function divide(share: Share, holders: ReadonlyMap<string, string>): Map<string, string> {
  const { partitions, subscribers } = share;
  const held = new Map(subscribers.map((id) => [id, 0]));
  for (const partition of partitions) {
    const holder = holders.get(partition);
    if (holder !== undefined && held.has(holder)) held.set(holder, held.get(holder)! + 1);
  }
  const least = Math.floor(partitions.length / subscribers.length);
  const larger = partitions.length % subscribers.length;
  // Members that hold most keep one more. The sort is stable: names decide between equals.
  const room = new Map(
    [...subscribers].sort((left, right) => held.get(right)! - held.get(left)!)
      .map((id, at) => [id, at < larger ? least + 1 : least]),
  );
  const result = new Map<string, string>();
  const give = (partition: string, id: string) => {
    result.set(partition, id);
    room.set(id, room.get(id)! - 1);
  };
  for (const partition of partitions) {
    const holder = holders.get(partition);
    if (holder !== undefined && (room.get(holder) ?? 0) > 0) give(partition, holder);
  }
  let next = 0;
  for (const partition of partitions) {
    if (result.has(partition)) continue;
    while (room.get(subscribers[next]) === 0) next += 1;
    give(partition, subscribers[next]);
  }
  return result;
}

/** All partitions of all topics, each to the subscriber that has fewest. */
function dealOut(
  shares: readonly Share[],
  holders: ReadonlyMap<string, string>,
): Map<string, string> {
  const result = new Map<string, string>();
  const loads = new Map(shares.flatMap(({ subscribers }) => subscribers.map((id) => [id, 0])));
  const give = (partition: string, id: string) => {
    result.set(partition, id);
    loads.set(id, loads.get(id)! + 1);
  };
  for (const { partitions, subscribers } of shares) {
    const subscribed = new Set(subscribers);
    for (const partition of partitions) {
      const holder = holders.get(partition);
      if (holder !== undefined && subscribed.has(holder)) give(partition, holder);
    }
  }
  for (const { partitions, subscribers } of shares) {
    for (const partition of partitions) {
      if (!result.has(partition)) give(partition, leastLoaded(subscribers, loads));
    }
  }
  evenOut(merged(shares), loads, result);
  return result;
}

/** Moves partitions, one at a time, from members that have many to such as have few. */
function evenOut(
  shares: readonly Share[],
  loads: ReadonlyMap<string, number>,
  result: Map<string, string>,
): void {
  const members = [...loads.keys()];
  const numbers = new Map(members.map((id, number) => [id, number]));
  const sums = Int32Array.from(loads.values());
  const piles = shares.map((share) => pileOf(share, result, numbers));
  for (let move = widest(piles, sums); move !== null; move = widest(piles, sums)) {
    const { pile: { subscribers, owned, counts }, giver, taker } = move;
    // The last one moves: what a member has had from the beginning stays.
    const partition = owned[giver].pop()!;
    owned[taker].push(partition);
    result.set(partition, members[subscribers[taker]]);
    for (const [at, change] of [[giver, -1], [taker, 1]]) {
      counts[at] += change;
      sums[subscribers[at]] += change;
    }
  }
}

/** Shares of the same subscribers as one. */
function merged(shares: readonly Share[]): Share[] {
  // A member's id may have commas, but no spaces.
  const alike = Map.groupBy(shares, ({ subscribers }) => subscribers.join(" "));
  return [...alike.values()].map((same) => ({
    partitions: same.flatMap(({ partitions }) => partitions),
    subscribers: same[0].subscribers,
  }));
}

/**
 * A share as it is divided. Members are numbers here: all managers wait while a large group is
 * divided, which takes thousands of moves, and for each all subscribers are looked at.
 */
interface Pile {
  readonly subscribers: Int32Array;
  /** Partitions of each subscriber, and how many they are. */
  readonly owned: readonly string[][];
  readonly counts: Int32Array;
}

function pileOf(
  { partitions, subscribers }: Share,
  result: ReadonlyMap<string, string>,
  numbers: ReadonlyMap<string, number>,
): Pile {
  const owned = new Map(subscribers.map((id) => [id, [] as string[]]));
  for (const partition of partitions) owned.get(result.get(partition)!)!.push(partition);
  return {
    subscribers: Int32Array.from(subscribers, (id) => numbers.get(id)!),
    owned: [...owned.values()],
    counts: Int32Array.from(owned.values(), ({ length }) => length),
  };
}

interface Move {
  readonly pile: Pile;
  /** Places among the subscribers. */
  readonly giver: number;
  readonly taker: number;
  /** How many more the giver has. */
  readonly gap: number;
}

/** The move that evens out most, or null where none does: both sides would just change places. */
function widest(piles: readonly Pile[], sums: Int32Array): Move | null {
  let best: Move | null = null;
  for (const pile of piles) {
    const { subscribers, counts } = pile;
    let giver = -1;
    let most = -1;
    let taker = 0;
    let least = sums[subscribers[0]];
    for (let at = 0; at < subscribers.length; at += 1) {
      const sum = sums[subscribers[at]];
      if (sum > most && counts[at] > 0) {
        giver = at;
        most = sum;
      }
      if (sum < least) {
        taker = at;
        least = sum;
      }
    }
    const gap = most - least;
    if (gap >= 2 && gap > (best?.gap ?? 0)) best = { pile, giver, taker, gap };
  }
  return best;
}

function leastLoaded(ids: readonly string[], loads: ReadonlyMap<string, number>): string {
  return ids.reduce((least, id) => loads.get(id)! < loads.get(least)! ? id : least);
}
