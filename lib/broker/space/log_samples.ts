/** The meter of a broker's logs reads these figures from its open replicas. */

import type { ServedReplica } from "../../partition/replica/served_replica.ts";
import { ServedPartition } from "../served_partition.ts";
import type { LogSample } from "./log_meter.ts";

/** A compacted log doubles between two rounds, and a round copies it once more before it deletes. */
const COMPACTION_CYCLE_FACTOR = 2;

export function* logSamplesOf(replicas: Iterable<ServedReplica>): Iterable<LogSample> {
  for (const served of replicas) {
    const { topic, replica: { store, checkpoints } } = served;
    yield served instanceof ServedPartition
      ? {
        key: served,
        topic,
        sizeBytes: store.bytes(),
        newBytes: served.machine.newMessages?.bytes ?? 0,
        rewrittenBytes: served.machine.newMessages?.rewrittenBytes ?? 0,
        cycleBytes: () => cycleBytesOf(served),
      }
      : {
        key: served,
        topic,
        sizeBytes: store.bytes() + checkpoints.newestBytes,
        newBytes: null,
        rewrittenBytes: 0,
        cycleBytes: () => 0,
      };
  }
}

/** A log from which nothing has been deleted has no cycle yet. */
function cycleBytesOf({ machine, replica: { store } }: ServedPartition): number {
  if (store.firstIndex() <= 1) return 0;
  const segmentBytes = store.segmentStarts().reduce((most, { bytes }) => Math.max(most, bytes), 0);
  return segmentBytes + COMPACTION_CYCLE_FACTOR * machine.compactedBatches.sizeBytes;
}
