/**
 * Leader epochs (KIP-320) as Kafka clients see them. An epoch is a Raft term.
 *
 * Clients order positions by epoch first, so the epochs that a reader sees must never fall. The term
 * of a batch's log entry does not guarantee that, because compaction appends old messages again in a
 * later term. Batches and offsets therefore carry the current term of the leader that serves them.
 */

import type { Clock } from "../../base/clock.ts";
import { HIGHEST_LEVEL, THIRD_LEVEL } from "../../base/levels.ts";
import type { ServedPartition } from "../broker/served_partition.ts";
import type { KafkaPeer } from "./dispatcher.ts";
import { kafkaError, KafkaRefusal } from "./error_codes.ts";
import type { KafkaHost } from "./host.ts";

/** A client sends this where it knows no epoch, and a broker where it reports none. */
export const NO_EPOCH = -1;

/** How long a connection gets error 75 for one epoch before a confirmed leader serves it. */
export const UNKNOWN_EPOCH_MS = 2_000;

/** The newer epoch that a connection names, against the replica's term. */
interface UnknownEpoch {
  readonly epoch: number;
  readonly term: number;
  readonly sinceMs: number;
}

/**
 * Checks the `currentLeaderEpoch` of requests. A client can keep the epoch of a deleted topic with the
 * same name, or of the cluster from which a backup was restored: librdkafka ignores a lower epoch even
 * when the topic's id has changed. Error 75 would stop such a client for ever. So if it persists, a
 * leader asks a majority to confirm that there is no later one, and then serves it.
 */
export class EpochCheck {
  private readonly unknown = new WeakMap<KafkaPeer, WeakMap<ServedPartition, UnknownEpoch>>();

  constructor(private readonly clock: Pick<Clock, "monotonicMs">) {}

  /**
   * Throws error 74 if the client's epoch is older than this replica's, and 75 if it is newer. Returns
   * a confirmation that the caller must await, or null.
   */
  require(peer: KafkaPeer, partition: ServedPartition, epoch: number): Promise<unknown> | null {
    const { term } = partition.replica.raft;
    if (epoch === NO_EPOCH || epoch === term) return null;
    if (epoch > term && this.persists(peer, partition, epoch)) {
      return partition.replica.readBarrier();
    }
    const reason = `the request names leader epoch ${epoch}, this broker has ${term}`;
    throw new KafkaRefusal(
      epoch < term ? kafkaError.fencedLeaderEpoch : kafkaError.unknownLeaderEpoch,
      `Cannot serve ${partition.label}: ${reason}`,
    );
  }

  private persists(peer: KafkaPeer, partition: ServedPartition, epoch: number): boolean {
    const { term } = partition.replica.raft;
    const nowMs = this.clock.monotonicMs();
    const ofPeer = this.unknown.get(peer) ?? new WeakMap<ServedPartition, UnknownEpoch>();
    this.unknown.set(peer, ofPeer);
    const known = ofPeer.get(partition);
    if (known?.epoch === epoch && known.term === term) {
      return nowMs - known.sinceMs >= UNKNOWN_EPOCH_MS;
    }
    ofPeer.set(partition, { epoch, term, sinceMs: nowMs });
    return false;
  }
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
