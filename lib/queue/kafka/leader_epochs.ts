/**
 * Leader epochs (KIP-320) as Kafka clients see them. An epoch is a Raft term.
 *
 * Clients order positions by epoch first, so the epochs that a reader sees must never fall. The term
 * of a batch's log entry does not guarantee that, because compaction appends old messages again in a
 * later term. Batches and offsets therefore carry the current term of the leader that serves them.
 */

import { HIGHEST_LEVEL, THIRD_LEVEL } from "../../base/levels.ts";
import type { ServedPartition } from "../broker/served_partition.ts";
import { kafkaError, KafkaRefusal } from "./error_codes.ts";
import type { KafkaHost } from "./host.ts";

/** A client sends this where it knows no epoch, and a broker where it reports none. */
export const NO_EPOCH = -1;

/** Throws error 74 if the client's epoch is older than this replica's, and 75 if it is newer. */
export function requireCurrentEpoch(partition: ServedPartition, currentLeaderEpoch: number): void {
  const { term } = partition.replica.raft;
  if (currentLeaderEpoch === NO_EPOCH || currentLeaderEpoch === term) return;
  const { fencedLeaderEpoch, unknownLeaderEpoch } = kafkaError;
  const reason = `the request names leader epoch ${currentLeaderEpoch}, this broker has ${term}`;
  throw new KafkaRefusal(
    currentLeaderEpoch < term ? fencedLeaderEpoch : unknownLeaderEpoch,
    `Cannot serve ${partition.label}: ${reason}`,
  );
}

/**
 * Whether messages are reported with the leader's current term, and not with that of their entries.
 * Below feature level 3 the next leader may run an earlier release, which reports the entries' terms,
 * and a reader's epochs would fall there. In a compacted partition they fall there in any case.
 */
export function reportsCurrentTerm(
  host: Pick<KafkaHost, "level">,
  { machine: { places } }: ServedPartition,
): boolean {
  const level = host.level?.() ?? HIGHEST_LEVEL;
  return level >= THIRD_LEVEL || places.last !== null || !places.isEmpty;
}

/** The epoch with which a fetch reports the message at `offset`, or the next one that is written. */
export function epochAt(
  host: Pick<KafkaHost, "level">,
  partition: ServedPartition,
  offset: number,
): number {
  const { machine, replica: { raft, store } } = partition;
  const location = reportsCurrentTerm(host, partition) ? null : machine.locate(offset);
  return (location && store.termAt(location.index)) ?? raft.term;
}
