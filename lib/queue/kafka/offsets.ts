/** Looks offsets up for Kafka clients: by time, and by the epoch of a leader. */

import { firstPlace } from "../../base/binary_search.ts";
import { recordsOf } from "../batch/batch_reader.ts";
import { batchAt, type Reads } from "../broker/fetching.ts";
import { listOffsets } from "../broker/offsets.ts";
import type { ServedPartition } from "../broker/served_partition.ts";
import type { Handlers } from "./dispatcher.ts";
import { kafkaError, readingErrorOf } from "./error_codes.ts";
import type { KafkaHost } from "./host.ts";
import { epochAt, EpochCheck, NO_EPOCH } from "./leader_epochs.ts";
import { forPartitions } from "./parts.ts";
import { readsAt } from "./fetching.ts";
import { partitionFor } from "./producing.ts";

/** Times that mean places. */
const LATEST = -1;
const EARLIEST = -2;
const GREATEST_TIMESTAMP = -3;
/** The earliest one on this broker's disk: all are. */
const EARLIEST_LOCAL = -4;
/** What lies on cheaper storage: nothing does. */
const TIERED = [-5, -6];

type Offset = Partial<Record<"offset" | "timestamp" | "leaderEpoch", number>>;

export function offsetHandlers(host: KafkaHost): Handlers {
  const epochs = new EpochCheck(host.clock);
  return {
    ListOffsets: async ({ topics, isolationLevel }, context) => ({
      topics: await forPartitions(host.clock, topics, async (wanted, { name }) => {
        const { partitionIndex, timestamp } = wanted;
        try {
          const partition = partitionFor(host, context, "consume", name, partitionIndex);
          await epochs.require(context.peer, partition, wanted.currentLeaderEpoch);
          const found = await find(host, partition, timestamp, readsAt(isolationLevel));
          const oldStyleOffsets = found.offset === undefined ? [] : [found.offset];
          return { partitionIndex, errorCode: kafkaError.none, oldStyleOffsets, ...found };
        } catch (thrown) {
          return { partitionIndex, errorCode: readingErrorOf(thrown) };
        }
      }, context.peer.signal),
    }),
    OffsetForLeaderEpoch: async ({ topics }, context) => ({
      topics: await forPartitions(host.clock, topics, async (wanted, { topic }) => {
        const { partition: index, leaderEpoch } = wanted;
        try {
          const partition = partitionFor(host, context, "consume", topic, index);
          await epochs.require(context.peer, partition, wanted.currentLeaderEpoch);
          partition.requireLeader("look up epochs of");
          await partition.replica.readBarrier();
          const end = endOf(partition, leaderEpoch);
          return { partition: index, errorCode: kafkaError.none, ...end };
        } catch (thrown) {
          return { partition: index, errorCode: readingErrorOf(thrown) };
        }
      }, context.peer.signal),
    }),
  };
}

/** The place that `timestamp` means, or the first message that is not older; empty without one. */
async function find(
  host: KafkaHost,
  partition: ServedPartition,
  timestamp: number,
  reads: Reads,
): Promise<Offset> {
  const { groupId, epoch, machine } = partition;
  if (TIERED.includes(timestamp)) return {};
  const isEarliest = timestamp === EARLIEST || timestamp === EARLIEST_LOCAL;
  const at = timestamp === LATEST ? "latest" : isEarliest ? "earliest" : "time";
  const greatest = timestamp === GREATEST_TIMESTAMP;
  const timeMs = greatest ? machine.latestTimestampMs : timestamp;
  const { offset } = await listOffsets(partition, { groupId, epoch, at, timeMs }, reads);
  const leaderEpoch = epochAt(host, partition, offset);
  if (at !== "time") return { offset, leaderEpoch };
  const found = timestampAt(partition, offset, reads);
  return found === null ? {} : { offset, timestamp: found, leaderEpoch };
}

/** The producer's timestamp of the message at an offset; null at the end. */
function timestampAt(partition: ServedPartition, offset: number, reads: Reads): number | null {
  const batch = batchAt(partition, offset, reads);
  if (batch === undefined) return null;
  for (const record of recordsOf(batch)) if (record.offset === offset) return record.timestampMs;
  return null;
}

/**
 * The last epoch (a Raft term) up to `leaderEpoch` that has entries, and the offset after its last message:
 * what a client has read beyond that was never committed. Whatever a leader served in that epoch lies
 * before this offset, whichever term its entries have.
 */
function endOf(
  { machine, replica: { store, appliedIndex, raft } }: ServedPartition,
  leaderEpoch: number,
): { readonly leaderEpoch: number; readonly endOffset: number } {
  if (leaderEpoch === NO_EPOCH) return { leaderEpoch, endOffset: -1 };
  if (leaderEpoch >= raft.term) return { leaderEpoch: raft.term, endOffset: machine.endOffset };
  const termAt = (index: number) => store.termAt(index) ?? Infinity;
  // Terms never fall along the log.
  const first = store.firstIndex();
  const next = firstPlace(first, appliedIndex + 1, (index) => termAt(index) > leaderEpoch);
  const isKnown = next > first;
  return {
    leaderEpoch: isKnown ? termAt(next - 1) : leaderEpoch,
    endOffset: machine.offsetFrom(next),
  };
}
