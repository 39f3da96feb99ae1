/**
 * This module handles ListOffsets and OffsetForLeaderEpoch, which look up offsets by time and by
 * leader epoch.
 */

import { binarySearch } from "../../../base/collections/binary_search.ts";
import { recordsOf } from "../../../protocol/batch/batch_reader.ts";
import { batchAt, type Isolation } from "../../../broker/fetch/fetching.ts";
import { listOffsets } from "../../../broker/fetch/offsets.ts";
import type { ServedPartition } from "../../../broker/served_partition.ts";
import type { Handlers } from "../dispatcher.ts";
import { kafkaError, readErrorCodeOf } from "../wire/error_codes.ts";
import type { KafkaHost } from "../host.ts";
import { EpochCheck, NO_EPOCH } from "../cluster/leader_epochs.ts";
import { mapPartitions } from "../time_slicing.ts";
import { isolationOf } from "./fetching.ts";
import { partitionFor } from "../produce/producing.ts";

/** The special timestamps with which ListOffsets requests a particular offset. */
const LATEST = -1;
const EARLIEST = -2;
const GREATEST_TIMESTAMP = -3;
/**
 * The earliest offset on local disk. It equals the partition's earliest offset, because all
 * messages are local.
 */
const EARLIEST_LOCAL = -4;
/** The special timestamps for tiered storage, which trilog does not have. */
const TIERED = [-5, -6];
/**
 * Kafka's first epoch, which no Raft leader has. Some programs commit it with every offset. If it
 * ended where the partition starts, Java's consumer would read all messages again.
 */
const UNUSED_EPOCH = 0;

type Offset = Partial<Record<"offset" | "timestamp" | "leaderEpoch", number>>;

export function offsetHandlers(host: KafkaHost): Handlers {
  const epochCheck = new EpochCheck(host.clock);
  return {
    ListOffsets: async ({ topics, isolationLevel }, context) => ({
      topics: await mapPartitions(host.clock, topics, async (requested, { name }) => {
        const { partitionIndex, timestamp } = requested;
        try {
          const partition = partitionFor(host, context, "consume", name, partitionIndex);
          await epochCheck.require(context.peer, partition, requested.currentLeaderEpoch);
          const found = await findOffset(partition, timestamp, isolationOf(isolationLevel));
          const oldStyleOffsets = found.offset === undefined ? [] : [found.offset];
          return { partitionIndex, errorCode: kafkaError.none, oldStyleOffsets, ...found };
        } catch (thrown) {
          return { partitionIndex, errorCode: readErrorCodeOf(thrown) };
        }
      }, context.peer.signal),
    }),
    OffsetForLeaderEpoch: async ({ topics }, context) => ({
      topics: await mapPartitions(host.clock, topics, async (requested, { topic }) => {
        const { partition: index, leaderEpoch } = requested;
        try {
          const partition = partitionFor(host, context, "consume", topic, index);
          await epochCheck.require(context.peer, partition, requested.currentLeaderEpoch);
          partition.requireLeader("look up epochs of");
          await partition.replica.readBarrier();
          const end = endOfEpoch(partition, leaderEpoch);
          return { partition: index, errorCode: kafkaError.none, ...end };
        } catch (thrown) {
          return { partition: index, errorCode: readErrorCodeOf(thrown) };
        }
      }, context.peer.signal),
    }),
  };
}

/**
 * Returns the offset for a special timestamp, or else the first message at or after `timestamp`.
 * The result is empty if there is no such message.
 */
async function findOffset(
  partition: ServedPartition,
  timestamp: number,
  isolation: Isolation,
): Promise<Offset> {
  const { raftGroupId, epoch, machine } = partition;
  if (TIERED.includes(timestamp)) return {};
  const isEarliest = timestamp === EARLIEST || timestamp === EARLIEST_LOCAL;
  const at = timestamp === LATEST ? "latest" : isEarliest ? "earliest" : "time";
  const isGreatestTimestamp = timestamp === GREATEST_TIMESTAMP;
  const timeMs = isGreatestTimestamp ? machine.latestTimestampMs : timestamp;
  const { offset } = await listOffsets(partition, { raftGroupId, epoch, at, timeMs }, isolation);
  const leaderEpoch = partition.replica.raft.term;
  if (at !== "time") return { offset, leaderEpoch };
  const found = timestampAt(partition, offset, isolation);
  return found === null ? {} : { offset, timestamp: found, leaderEpoch };
}

/**
 * Returns the producer's timestamp of the message at an offset, or null at the end of the
 * partition.
 */
function timestampAt(
  partition: ServedPartition,
  offset: number,
  isolation: Isolation,
): number | null {
  const batch = batchAt(partition, offset, isolation);
  if (batch === undefined) return null;
  for (const record of recordsOf(batch)) if (record.offset === offset) return record.timestampMs;
  return null;
}

/**
 * Returns the last epoch (a Raft term) up to `leaderEpoch` that has entries, and the offset after
 * the last message of that epoch. Any message that a client read beyond this offset was never
 * committed. All messages that a leader served in that epoch lie before this offset, regardless of
 * the terms of their log entries.
 *
 * An epoch above the current term belongs to a deleted topic or to another cluster. As in Kafka, it
 * has no end offset, which makes the client reset its position. If it received the partition's end
 * offset, it would skip the messages up to that offset or up to its old position.
 */
function endOfEpoch(
  { machine, replica: { store, appliedIndex, raft } }: ServedPartition,
  leaderEpoch: number,
): { readonly leaderEpoch: number; readonly endOffset: number } {
  if (leaderEpoch === NO_EPOCH || leaderEpoch > raft.term) {
    return { leaderEpoch: NO_EPOCH, endOffset: -1 };
  }
  if (leaderEpoch === raft.term || leaderEpoch === UNUSED_EPOCH) {
    return { leaderEpoch, endOffset: machine.endOffset };
  }
  const termAt = (index: number) => store.termAt(index) ?? Infinity;
  // Binary search works because terms never decrease along the log.
  const first = store.firstIndex();
  const next = binarySearch(first, appliedIndex + 1, (index) => termAt(index) > leaderEpoch);
  const hasEntries = next > first;
  return {
    leaderEpoch: hasEntries ? termAt(next - 1) : leaderEpoch,
    endOffset: machine.offsetFrom(next),
  };
}
