/**
 * PURE. This module assigns partitions to the members of a consumer group. Both strategies are
 * sticky. A partition stays with its member as long as the assignment remains balanced, so a join
 * or a leave moves as few partitions as possible.
 *
 * `range` assigns each topic separately. The subscribers' partition counts differ by at most one,
 * and partitions without a previous owner are assigned in contiguous ranges. Topics with the same
 * subscribers and partition count can be co-partitioned, which means that one member gets the
 * partitions with the same number. `round_robin` assigns all partitions together, so the total
 * counts of members with the same subscription differ by at most one.
 */

import type { AssignmentStrategy } from "../../../protocol/groups/groups.ts";

export interface Subscriber {
  readonly id: string;
  readonly topics: readonly string[];
}

export interface GroupTopic {
  readonly name: string;
  /** The ids of the topic's partitions, in order of partition number. */
  readonly partitions: readonly string[];
}

/**
 * Returns the assigned member for each partition id. Partitions of topics without subscribers are
 * omitted. `owners` maps each partition to its current owner; an owner that is not in `members`,
 * or is not subscribed to the topic, is ignored.
 */
export function assign(
  strategy: AssignmentStrategy,
  members: readonly Subscriber[],
  topics: readonly GroupTopic[],
  owners: ReadonlyMap<string, string>,
  copartitions = false,
): Map<string, string> {
  const sorted = [...members].sort((left, right) => left.id < right.id ? -1 : 1);
  // The subscribers are indexed by topic, because searching every member's topics for each topic
  // would block every replica for too long.
  const subscribed = new Map(topics.map(({ name }) => [name, [] as string[]]));
  for (const { id, topics } of sorted) {
    for (const topic of topics) {
      const ids = subscribed.get(topic);
      if (ids?.at(-1) !== id) ids?.push(id);
    }
  }
  const partitionSets = topics.map(({ name, partitions }) => ({
    partitions,
    subscribers: subscribed.get(name)!,
  })).filter(({ subscribers }) => subscribers.length > 0);
  if (strategy === "range" && copartitions) return assignCopartitioned(partitionSets, owners);
  if (strategy === "range") {
    return new Map(partitionSets.flatMap((partitionSet) => [...assignRange(partitionSet, owners)]));
  }
  return assignRoundRobin(partitionSets, owners);
}

/** A set of partitions that have the same subscribers. */
interface PartitionSet {
  readonly partitions: readonly string[];
  /** The ids of the subscribers, sorted. */
  readonly subscribers: readonly string[];
}

/** Assigns one topic of each co-partitioned set with `range`, and the others in the same way. */
function assignCopartitioned(
  topics: readonly PartitionSet[],
  owners: ReadonlyMap<string, string>,
): Map<string, string> {
  const result = new Map<string, string>();
  const keyOf = ({ partitions, subscribers }: PartitionSet) =>
    `${partitions.length} ${subscribers.join(" ")}`;
  for (const alike of Map.groupBy(topics, keyOf).values()) {
    const [first] = alike;
    const commonOwners = new Map<string, string>();
    for (const { partitions } of alike.toReversed()) {
      for (const [number, partition] of partitions.entries()) {
        const owner = owners.get(partition);
        if (owner !== undefined) commonOwners.set(first.partitions[number], owner);
      }
    }
    const targets = assignRange(first, commonOwners);
    for (const { partitions } of alike) {
      for (const [number, partition] of partitions.entries()) {
        result.set(partition, targets.get(first.partitions[number])!);
      }
    }
  }
  return result;
}

/** Assigns the partitions of one topic evenly, as the `range` strategy requires. */
function assignRange(
  partitionSet: PartitionSet,
  owners: ReadonlyMap<string, string>,
): Map<string, string> {
  const { partitions, subscribers } = partitionSet;
  const ownedCounts = new Map(subscribers.map((id) => [id, 0]));
  for (const partition of partitions) {
    const owner = owners.get(partition);
    if (owner !== undefined && ownedCounts.has(owner)) {
      ownedCounts.set(owner, ownedCounts.get(owner)! + 1);
    }
  }
  const minimum = Math.floor(partitions.length / subscribers.length);
  const remainder = partitions.length % subscribers.length;
  // The members that own the most partitions get the partitions that remain after an even division.
  // The sort is stable, so member ids break ties.
  const quota = new Map(
    [...subscribers].sort((left, right) => ownedCounts.get(right)! - ownedCounts.get(left)!)
      .map((id, index) => [id, index < remainder ? minimum + 1 : minimum]),
  );
  const result = new Map<string, string>();
  const assignTo = (partition: string, id: string) => {
    result.set(partition, id);
    quota.set(id, quota.get(id)! - 1);
  };
  for (const partition of partitions) {
    const owner = owners.get(partition);
    if (owner !== undefined && (quota.get(owner) ?? 0) > 0) assignTo(partition, owner);
  }
  let next = 0;
  for (const partition of partitions) {
    if (result.has(partition)) continue;
    while (quota.get(subscribers[next]) === 0) next += 1;
    assignTo(partition, subscribers[next]);
  }
  return result;
}

/**
 * Assigns the partitions of all topics for the `round_robin` strategy. Each unowned partition goes
 * to the subscriber that has the fewest partitions.
 */
function assignRoundRobin(
  partitionSets: readonly PartitionSet[],
  owners: ReadonlyMap<string, string>,
): Map<string, string> {
  const result = new Map<string, string>();
  const loads = new Map(
    partitionSets.flatMap(({ subscribers }) => subscribers.map((id) => [id, 0])),
  );
  const assignTo = (partition: string, id: string) => {
    result.set(partition, id);
    loads.set(id, loads.get(id)! + 1);
  };
  for (const { partitions, subscribers } of partitionSets) {
    const subscribed = new Set(subscribers);
    for (const partition of partitions) {
      const owner = owners.get(partition);
      if (owner !== undefined && subscribed.has(owner)) assignTo(partition, owner);
    }
  }
  for (const { partitions, subscribers } of partitionSets) {
    for (const partition of partitions) {
      if (!result.has(partition)) assignTo(partition, leastLoaded(subscribers, loads));
    }
  }
  balance(merged(partitionSets), loads, result);
  return result;
}

/** Moves partitions one at a time from the most loaded members to the least loaded ones. */
function balance(
  partitionSets: readonly PartitionSet[],
  loads: ReadonlyMap<string, number>,
  result: Map<string, string>,
): void {
  const members = [...loads.keys()];
  const numbers = new Map(members.map((id, number) => [id, number]));
  const totalLoads = Int32Array.from(loads.values());
  const assignments = partitionSets.map((partitionSet) =>
    setAssignmentOf(partitionSet, result, numbers)
  );
  for (
    let move = bestMove(assignments, totalLoads);
    move !== null;
    move = bestMove(assignments, totalLoads)
  ) {
    const { assignment: { subscribers, owned, counts }, source, destination } = move;
    // The last partition in the list moves, so that a member keeps the partitions that it already
    // owned.
    const partition = owned[source].pop()!;
    owned[destination].push(partition);
    result.set(partition, members[subscribers[destination]]);
    for (const [index, change] of [[source, -1], [destination, 1]]) {
      counts[index] += change;
      totalLoads[subscribers[index]] += change;
    }
  }
}

/** Merges the sets of partitions that have the same subscribers. */
function merged(partitionSets: readonly PartitionSet[]): PartitionSet[] {
  // A space is a safe separator, because a member id may contain commas but no spaces.
  const bySubscribers = Map.groupBy(partitionSets, ({ subscribers }) => subscribers.join(" "));
  return [...bySubscribers.values()].map((same) => ({
    partitions: same.flatMap(({ partitions }) => partitions),
    subscribers: same[0].subscribers,
  }));
}

/**
 * The assignment of one `PartitionSet` while it is being balanced. Members are represented by numbers for
 * speed, because balancing a large group blocks every replica, takes thousands of moves, and scans
 * all subscribers for each move.
 */
interface SetAssignment {
  readonly subscribers: Int32Array;
  /** The partitions of each subscriber, and their counts. */
  readonly owned: readonly string[][];
  readonly counts: Int32Array;
}

function setAssignmentOf(
  { partitions, subscribers }: PartitionSet,
  result: ReadonlyMap<string, string>,
  numbers: ReadonlyMap<string, number>,
): SetAssignment {
  const owned = new Map(subscribers.map((id) => [id, [] as string[]]));
  for (const partition of partitions) owned.get(result.get(partition)!)!.push(partition);
  return {
    subscribers: Int32Array.from(subscribers, (id) => numbers.get(id)!),
    owned: [...owned.values()],
    counts: Int32Array.from(owned.values(), ({ length }) => length),
  };
}

interface Move {
  readonly assignment: SetAssignment;
  /** The indexes of the two members in `assignment.subscribers`. */
  readonly source: number;
  readonly destination: number;
  /** The load of `source` minus the load of `destination`, in partitions. */
  readonly gap: number;
}

/**
 * Returns the move between the two members whose loads differ most, or null if every move would
 * merely swap two loads.
 */
function bestMove(assignments: readonly SetAssignment[], totalLoads: Int32Array): Move | null {
  let best: Move | null = null;
  for (const assignment of assignments) {
    const { subscribers, counts } = assignment;
    let source = -1;
    let maxLoad = -1;
    let destination = 0;
    let minimum = totalLoads[subscribers[0]];
    for (let index = 0; index < subscribers.length; index += 1) {
      const sum = totalLoads[subscribers[index]];
      if (sum > maxLoad && counts[index] > 0) {
        source = index;
        maxLoad = sum;
      }
      if (sum < minimum) {
        destination = index;
        minimum = sum;
      }
    }
    const gap = maxLoad - minimum;
    if (gap >= 2 && gap > (best?.gap ?? 0)) best = { assignment, source, destination, gap };
  }
  return best;
}

function leastLoaded(ids: readonly string[], loads: ReadonlyMap<string, number>): string {
  return ids.reduce((minimum, id) => loads.get(id)! < loads.get(minimum)! ? id : minimum);
}
