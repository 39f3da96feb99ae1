/**
 * PURE. This module describes an outage, which is a set of partitions that currently accept no
 * writes. The description states how many partitions are affected, which servers are missing, and
 * which of those servers must come back. In a diagnosis, this description precedes the statements
 * about individual causes.
 */

import { listed } from "../../../base/text/listed.ts";
import { isStorePartition, type PartitionStatus } from "../../../protocol/mod.ts";
import { groupedNumber } from "../../../base/text/units.ts";
import { brokerState, isUserPartition } from "../cluster_state.ts";
import type { Evidence } from "../evidence.ts";
import { formerServerOf } from "../remedies/former_servers.ts";
import { hasLostData } from "./identities.ts";
import { isValuePartition } from "../../../protocol/jobs/value_partitions.ts";

/**
 * The reason why a replica accepts no writes.
 *
 * - `gone`: its process is not running, or the managers have declared it dead.
 * - `silent`: its process accepts connections but does not respond.
 * - `unheard`: its process responds, but its heartbeats do not reach the managers.
 * - `full`: its disk is full.
 * - `damaged`: its log is corrupt.
 * - `lost`: its replica id no longer belongs to any broker, or to the process at its address.
 */
export type Absence = "gone" | "silent" | "unheard" | "full" | "damaged" | "lost";

export interface Outage {
  readonly text: string;
  /** The causes of the outage, by broker name. */
  readonly causes: ReadonlyMap<string, Absence>;
  /** The partitions that accept no writes for these causes, as `TOPIC/PARTITION`. */
  readonly stopped: ReadonlySet<string>;
}

/** A disk with less free space than this counts as full. */
export const MIN_WRITABLE_BYTES = 2 ** 20;
const MISSED_HEARTBEATS = 1.5;

/**
 * Returns whether a connection failure shows that the server's process has ended. A suspended
 * process still accepts connections.
 */
export function hasEnded(failure: string): boolean {
  return /refused|reset|closed/i.test(failure);
}

/** Returns whether a server accepts connections but does not respond, as a suspended process does. */
export function isSuspended(id: string, { contacts }: Evidence): boolean {
  const failure = contacts.get(id)?.failure ?? null;
  return failure !== null && !hasEnded(failure);
}

/**
 * The action that makes a server accept writes again, for each reason why it accepts none. A reason
 * without an entry has no remedy.
 */
const REMEDIES: Readonly<Partial<Record<Absence, string>>> = {
  gone: "Starting",
  silent: "Resuming",
  unheard: "Connecting",
  full: "Freeing disk space on",
};

/** A partition together with its unavailable voters. */
export interface PartitionCondition {
  readonly partition: PartitionStatus;
  /** The unavailable voters, by broker name. */
  readonly missing: ReadonlyMap<string, Absence>;
  /**
   * The number of replicas that must come back before writes resume. It is 0 or negative if there
   * is a majority.
   */
  readonly majorityShortfall: number;
  /** Whether the partition has a majority but no leader. */
  readonly isLeaderless: boolean;
}

/** Returns the condition of every partition, except those that are still being created. */
export function conditionsOf(evidence: Evidence): PartitionCondition[] {
  const { status: { brokers, partitions } } = evidence;
  const brokersByReplicaId: BrokersByReplicaId = new Map(
    brokers.map((
      { id, replicaId },
    ) => [replicaId, { id, absence: confirmedAbsenceOf(id, evidence) }]),
  );
  return partitions.flatMap((partition) => {
    const { members, missing } = absencesIn(partition, evidence, brokersByReplicaId);
    if (members.length === 0) return [];
    const majorityShortfall = Math.floor(members.length / 2) + 1 - (members.length - missing.size);
    const isLeaderless = majorityShortfall <= 0 && partition.leader === null;
    return [{ partition, missing, majorityShortfall, isLeaderless }];
  });
}

/**
 * Returns the partitions that one more failure would stop, as `TOPIC/PARTITION`. Each partition is
 * listed under the unavailable brokers that hold its missing voters. A damaged or lost replica is
 * not attributed to its broker.
 */
export function partitionsAtRisk(evidence: Evidence): ReadonlyMap<string, ReadonlySet<string>> {
  const atRiskPartitions = new Map<string, Set<string>>();
  for (
    const { partition: { topic, partition }, missing, majorityShortfall } of conditionsOf(evidence)
  ) {
    if (majorityShortfall !== 0) continue;
    for (const [broker, cause] of missing) {
      if (cause === "damaged" || cause === "lost") continue;
      atRiskPartitions.set(
        broker,
        (atRiskPartitions.get(broker) ?? new Set()).add(`${topic}/${partition}`),
      );
    }
  }
  return atRiskPartitions;
}

/** The name of each broker and the reason why it accepts no writes, by replica id. */
type BrokersByReplicaId = ReadonlyMap<
  string,
  { readonly id: string; readonly absence: Absence | null }
>;

/** A partition that has too few available replicas to accept writes. */
interface StoppedPartition {
  readonly name: string;
  /** The number of replicas that must come back. */
  readonly majorityShortfall: number;
  /** The names of the brokers that can be brought back. */
  readonly restorable: readonly string[];
  /** Whether the partition has only one replica, and that is damaged. */
  readonly isOnlyReplicaDamaged: boolean;
}

/**
 * Describes the current outage. Returns null if every partition accepts writes or is still being
 * created.
 */
export function outageOf(evidence: Evidence): Outage | null {
  const causes = new Map<string, Absence>();
  const stopped: StoppedPartition[] = [];
  const conditions = conditionsOf(evidence);
  for (const { partition, missing, majorityShortfall } of conditions) {
    if (majorityShortfall <= 0) continue;
    for (const [name, cause] of missing) causes.set(name, cause);
    const restorable = [...missing].filter(([, cause]) => REMEDIES[cause] !== undefined);
    stopped.push({
      name: `${partition.topic}/${partition.partition}`,
      majorityShortfall,
      restorable: restorable.map(([name]) => name),
      isOnlyReplicaDamaged: partition.voters.length === 1 &&
        [...missing.values()].includes("damaged"),
    });
  }
  const halted = conditions.filter(({ majorityShortfall, isLeaderless }) =>
    majorityShortfall > 0 || isLeaderless
  );
  if (halted.length === 0) return null;
  const effect = effectOf(halted.map(({ partition }) => partition), evidence);
  const text = stopped.length === 0
    ? `${effect}: there is no leader, and the replicas are electing one`
    : `${effect}: ${reasonOf(causes)}. ${remedyFor(stopped, causes, evidence)}`;
  return { text, causes, stopped: new Set(stopped.map(({ name }) => name)) };
}

/** Describes what users notice while these partitions accept no writes. */
function effectOf(halted: readonly PartitionStatus[], { status }: Evidence): string {
  const count = halted.filter(isUserPartition).length;
  const hasStore = halted.some(isStorePartition);
  if (count === 0) {
    if (halted.every(isValuePartition)) return "Jobs with large values have stopped";
    if (!hasStore) return "Consumer groups have stopped";
    return halted.length === 1
      ? "The key-value store has stopped"
      : "Consumer groups and the key-value store have stopped";
  }
  const total = status.partitions.filter(isUserPartition).length;
  return `Writes have stopped for ${groupedNumber(count)} of ${groupedNumber(total)} partitions` +
    (hasStore ? " and for the key-value store" : "");
}

/** Returns the reason why a broker accepts no writes, or null if it does accept them. */
export function absenceOf(id: string, { status, contacts }: Evidence): Absence | null {
  const contact = contacts.get(id);
  const failure = contact?.failure ?? null;
  const broker = status.brokers.find((candidate) => candidate.id === id);
  if (broker !== undefined && hasLostData("broker", broker, { status, contacts })) return "lost";
  const state = broker === undefined ? "dead" : brokerState(broker, status, false);
  // If this process can reach no broker, the fault is probably in this process's own network, so
  // the managers' view takes precedence.
  const isReachable = status.brokers.some((candidate) =>
    contacts.get(candidate.id)?.failure === null
  );
  if (failure !== null && (isReachable || state === "dead" || state === "late")) {
    if (hasEnded(failure)) return "gone";
    // A busy machine may respond slowly, so the broker counts as unresponsive only if it also
    // misses heartbeats.
    const sinceHeartbeatMs = broker?.lastHeartbeatMs ?? Infinity;
    return sinceHeartbeatMs > MISSED_HEARTBEATS * status.heartbeatIntervalMs ? "silent" : null;
  }
  if (state === "dead") return contact === undefined ? "gone" : "unheard";
  return (contact?.freeBytes ?? Infinity) < MIN_WRITABLE_BYTES ? "full" : null;
}

/**
 * A broker whose disk has no free space still writes to the space that it has reserved, so its writes
 * count as stopped only once it reports that it refuses data.
 */
function confirmedAbsenceOf(id: string, evidence: Evidence): Absence | null {
  const absence = absenceOf(id, evidence);
  return absence === "full" && evidence.contacts.get(id)?.disk?.isFull === false ? null : absence;
}

/** Returns the voters of a partition, and which of them are unavailable. */
function absencesIn(partition: PartitionStatus, evidence: Evidence, brokers: BrokersByReplicaId) {
  const { stuck } = evidence;
  const missing = new Map<string, Absence>();
  // During a move, only the replicas' logs show which voters are needed.
  const stuckPartition = stuck.get(`${partition.topic}/${partition.partition}`);
  if (stuckPartition !== undefined) {
    for (
      const name of stuckPartition.members.filter((member) =>
        !stuckPartition.liveMembers.includes(member)
      )
    ) {
      missing.set(name, name.startsWith("(") ? "lost" : absenceOf(name, evidence) ?? "damaged");
    }
    return { members: stuckPartition.members, missing };
  }
  for (const replicaId of partition.voters) {
    const broker = brokers.get(replicaId);
    const absence = broker === undefined
      ? "lost"
      : broker.absence ?? (partition.quarantined.includes(replicaId) ? "damaged" : null);
    // A broker that cannot reach the managers may still be replicating.
    if (absence === null || (absence === "unheard" && partition.leader !== null)) continue;
    missing.set(broker?.id ?? `(${replicaId})`, absence);
  }
  return { members: partition.voters, missing };
}

function reasonOf(causes: Outage["causes"]): string {
  const describers: Readonly<Record<Absence, (names: string, isSingular: boolean) => string>> = {
    gone: (names, isSingular) => `${names} ${isSingular ? "is" : "are"} down`,
    silent: (names, isSingular) => `${names} ${isSingular ? "does" : "do"} not answer`,
    unheard: (names) => `the managers receive no heartbeats from ${names}`,
    full: (names, isSingular) =>
      `the ${isSingular ? "disk" : "disks"} of ${names} ${isSingular ? "is" : "are"} full`,
    damaged: (names, isSingular) =>
      `the ${isSingular ? "log" : "logs"} on ${names} ${isSingular ? "is" : "are"} damaged`,
    lost: (names, isSingular) => `the data of ${names} ${isSingular ? "is" : "are"} lost`,
  };
  return listed((Object.keys(describers) as Absence[]).flatMap((cause) => {
    const names = [...causes].filter(([, candidate]) => candidate === cause).map(([name]) => name)
      .sort();
    return names.length === 0 ? [] : [describers[cause](listed(names), names.length === 1)];
  }));
}

function lacksRestorableMajority({ majorityShortfall, restorable }: StoppedPartition): boolean {
  return restorable.length < majorityShortfall;
}

/** Describes the smallest action that lets all stopped partitions accept writes again. */
function remedyFor(
  stopped: readonly StoppedPartition[],
  causes: Outage["causes"],
  evidence: Evidence,
): string {
  if (stopped.every(({ isOnlyReplicaDamaged }) => isOnlyReplicaDamaged)) {
    return "There is no other replica, but the intact data can be salvaged";
  }
  if (stopped.some(lacksRestorableMajority)) {
    return "The surviving data can be recovered";
  }
  const names = [...new Set(stopped.flatMap(({ restorable }) => restorable))].sort();
  // A server must not simply be started if `trilog recover` has left its manager out.
  const former = names.filter((name) => formerServerOf(name, evidence) !== null);
  if (former.length > 0) {
    const withoutFormer = stopped.map((partition) => ({
      ...partition,
      restorable: partition.restorable.filter((name) => !former.includes(name)),
    }));
    if (!withoutFormer.some(lacksRestorableMajority)) {
      return remedyFor(withoutFormer, causes, evidence);
    }
    return `After \`trilog recover\`, ${listed(former)} may return only without the old manager/ ` +
      "directory. If the data is lost, `trilog cluster recover` continues with the surviving data";
  }
  // Find the smallest number n for which bringing back any n of these brokers gives every partition
  // a majority.
  const sufficientCount =
    names.findIndex((_, index) =>
      stopped.every(({ majorityShortfall, restorable }) =>
        index + 1 - (names.length - restorable.length) >= majorityShortfall
      )
    ) + 1;
  const kinds = new Set(names.map((name) => REMEDIES[causes.get(name)!]!));
  const action = kinds.size === 1 ? [...kinds][0] : "Bringing back";
  if (names.length === 1) return `${action} ${names[0]} is enough`;
  if (sufficientCount === 1) {
    return `${action} ${names.length === 2 ? "either" : "any of them"} is enough`;
  }
  if (sufficientCount < names.length) return `${action} any ${sufficientCount} of them is enough`;
  return `${action} ${names.length === 2 ? "both" : "all of them"} is needed`;
}
