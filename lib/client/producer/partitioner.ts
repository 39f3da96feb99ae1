/** PURE. This module chooses the partition for each message. */

import { partitionOfKey } from "../../protocol/batch/murmur2.ts";
import type { Random } from "../../base/prng.ts";

/** A run of consecutive messages without a key that go to the same partition. */
interface Run {
  readonly partition: number;
  /** The maximum number of further messages in this run. */
  remaining: number;
  readonly length: number;
}

/**
 * The length of the first run. Each run that reaches its length is followed by one twice as long.
 */
const FIRST_RUN = 8;

/**
 * Sends messages with a key to the same partition as Kafka's default partitioner. Messages without
 * a key stick to one partition until its batch is ready, so that batches fill up. The limit on the
 * length of a run spreads messages even if there are too few to fill a batch.
 */
export class Partitioner {
  private readonly runs = new Map<string, Run>();

  constructor(private readonly random: Random) {}

  /** Returns a partition in [0, `partitions`). `partitions` must be at least 1. */
  choose(topic: string, partitions: number, key: Uint8Array | null): number {
    if (key !== null) return partitionOfKey(key, partitions);
    let run = this.runs.get(topic);
    if (run === undefined || run.partition >= partitions) {
      run = this.startRun(topic, this.random.below(partitions), FIRST_RUN);
    } else if (run.remaining === 0) {
      run = this.startRun(topic, (run.partition + 1) % partitions, run.length * 2);
    }
    run.remaining -= 1;
    return run.partition;
  }

  /**
   * Moves messages without a key on to the next partition once a batch for `partition` is ready.
   */
  batchReady(topic: string, partition: number, partitions: number): void {
    const run = this.runs.get(topic);
    if (run?.partition === partition) {
      this.startRun(topic, (partition + 1) % partitions, run.length);
    }
  }

  private startRun(topic: string, partition: number, length: number): Run {
    const run = { partition, remaining: length, length };
    this.runs.set(topic, run);
    return run;
  }
}
