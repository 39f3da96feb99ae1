/** This module stores the jobs that an application adds one at a time, and batches concurrent ones. */

import { utf8 } from "../../../base/encoding/bytes.ts";
import { partitionOfKey } from "../../batch/murmur2.ts";
import type { PartitionAccess } from "../connection/access.ts";
import type { AppendWindows } from "../connection/append_window.ts";
import { Deadline, setUpWithin } from "../connection/deadline.ts";
import { Producer } from "../producer/producer.ts";
import { DELIVERY_MS, encodeJob, type EnqueueAccess, topicForDelay } from "./enqueue.ts";
import type { Enqueued, EnqueueOptions } from "./enqueue_options.ts";
import { formatJobAddress } from "./job_address.ts";
import { UniqueBatcher } from "./unique_batcher.ts";

export class JobSender {
  private readonly producer: Producer;
  /** The batchers that have jobs, by partition. */
  private readonly batchers = new Map<string, UniqueBatcher>();

  constructor(
    private readonly access: EnqueueAccess & PartitionAccess,
    private readonly windows: AppendWindows,
  ) {
    this.producer = new Producer(access, { lingerMs: 0 });
  }

  /** Sends one job and resolves when it is durable. See `Client.enqueue`. */
  async send(
    topic: string,
    value: unknown,
    options: EnqueueOptions,
    deadline?: Deadline,
  ): Promise<Enqueued> {
    const { access, access: { clock } } = this;
    const { message, id, delayMs, dueAtMs, uniqueForMs } = encodeJob(
      value,
      options,
      clock.wallMs(),
    );
    const release = access.backlog?.reserve(topic, message.sizeBytes);
    try {
      const lookUp = () => topicForDelay(access, topic, delayMs);
      const { partitions: { length } } = await setUpWithin(deadline, access, lookUp);
      if (id === undefined) {
        const { partition, offset } = await this.producer.sendEncoded(topic, message, { deadline });
        return { address: formatJobAddress({ topic, partition, offset }), duplicate: false };
      }
      const selected = length === 1 ? 0 : partitionOfKey(message.key ?? utf8(id), length);
      const { partition, offset, duplicate } = await this.batcherOf(topic, selected).add(
        { message, id, dueAtMs, uniqueForMs },
        Deadline.orDefault(deadline, clock, DELIVERY_MS),
      );
      return { address: formatJobAddress({ topic, partition, offset }), duplicate };
    } finally {
      release?.();
    }
  }

  private batcherOf(topic: string, partition: number): UniqueBatcher {
    const key = `${topic}/${partition}`;
    let batcher = this.batchers.get(key);
    if (batcher === undefined) {
      const window = () => this.windows.of(topic, partition);
      batcher = new UniqueBatcher(this.access, topic, window, () => this.batchers.delete(key));
      this.batchers.set(key, batcher);
    }
    return batcher;
  }
}
