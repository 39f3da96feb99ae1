/** This module stores the jobs that an application adds one at a time, and batches concurrent ones. */

import { shortUtf8 } from "../../base/encoding/bytes.ts";
import { toTrilogError } from "../../base/errors.ts";
import { partitionOfKey } from "../../protocol/batch/murmur2.ts";
import type { PartitionAccess } from "../connection/access.ts";
import type { AppendWindows } from "../connection/append_window.ts";
import { Deadline, setUpWithin } from "../connection/deadline.ts";
import { Producer } from "../producer/producer.ts";
import {
  DELIVERY_MS,
  encodeJob,
  type EnqueueAccess,
  topicForDelay,
  withCurrentDates,
} from "./enqueue.ts";
import type { Enqueued, EnqueueOptions } from "./enqueue_options.ts";
import { formatJobAddress } from "../../protocol/jobs/job_address.ts";
import { identityOf } from "./job_ids.ts";
import { mayTakeId, settleConflict } from "./singletons.ts";
import { UniqueBatcher } from "./unique_batcher.ts";
import type { MetadataCache } from "../connection/metadata_cache.ts";
import { ClusterRestoredError } from "../connection/succession.ts";

export class JobSender {
  private readonly producer: Producer;
  /** The batchers that have jobs, by partition. */
  private readonly batchers = new Map<string, UniqueBatcher>();
  private defaultDeadline: Deadline | null = null;
  /** The number of jobs that wait for recent metadata. */
  private waitingJobs = 0;

  constructor(
    private readonly access: EnqueueAccess & PartitionAccess,
    private readonly windows: AppendWindows,
    private readonly metadata: Pick<MetadataCache, "isRecentFor">,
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
    const job = encodeJob(value, options, clock.wallMs());
    const { id, delayMs, uniqueForMs, dating } = job;
    const release = access.backlog?.reserve(topic, job.message.sizeBytes);
    try {
      // A job that any partition can take needs no recent metadata, but must not overtake one that does.
      const mayWait = id !== undefined || job.message.key !== null || dating !== undefined ||
        this.waitingJobs > 0;
      const lookUp = () => mayWait ? topicForDelay(access, topic, delayMs) : access.topic(topic);
      let length: number;
      this.waitingJobs += Number(mayWait);
      try {
        length = (await setUpWithin(deadline, access, lookUp)).partitions.length;
      } finally {
        this.waitingJobs -= Number(mayWait);
      }
      const { message, dueAtMs } = dating ? withCurrentDates(job, clock.wallMs()) : job;
      if (id === undefined) {
        const send = () => this.producer.sendEncoded(topic, message, { deadline });
        const { partition, offset } = await (mayWait ? send() : this.despiteOldMetadata(send));
        return { address: formatJobAddress({ topic, partition, offset }), duplicate: false };
      }
      const selected = length === 1 ? 0 : partitionOfKey(message.key ?? shortUtf8(id), length);
      const unique = { message, id, dueAtMs, uniqueForMs };
      const end = this.deadlineOf(deadline);
      let delivery = await this.batcherOf(topic, selected).add(unique, end);
      if (delivery.duplicate && mayTakeId(job)) {
        const identity = identityOf(access.newRequestId());
        const again = { ...unique, identity, singleton: job.singleton };
        const bounds = { deadlineMs: end.remainingMs, deadline };
        delivery = await settleConflict(access, topic, again, delivery, bounds);
      }
      const { partition, offset, duplicate } = delivery;
      return { address: formatJobAddress({ topic, partition, offset }), duplicate };
    } finally {
      release?.();
    }
  }

  /** Sends a job at once, and recovers from what a refresh before it would have revealed. */
  private despiteOldMetadata<Delivery>(send: () => Promise<Delivery>): Promise<Delivery> {
    const sentMs = this.access.clock.monotonicMs();
    if (this.metadata.isRecentFor(sentMs)) return send();
    return send().catch((thrown) => {
      const { code, cause } = toTrilogError(thrown);
      // The topic was created again with fewer partitions, which the client knows by now.
      if (code === "no_such_partition") return send();
      // No manager has answered since, so the cluster was lost before the job was sent. Its backup
      // then lacks the job, which the caller may repeat in the restored cluster.
      const wasLostBefore = cause instanceof ClusterRestoredError &&
        !this.metadata.isRecentFor(sentMs);
      throw wasLostBefore ? cause : thrown;
    });
  }

  /** The jobs of one millisecond share the default deadline, so that they need only one timer. */
  private deadlineOf(given: Deadline | undefined): Deadline {
    const shared = given === undefined ? this.defaultDeadline : null;
    if (shared !== null && shared.remainingMs > DELIVERY_MS - 1) return shared;
    const deadline = Deadline.orDefault(given, this.access.clock, DELIVERY_MS);
    if (given === undefined) this.defaultDeadline = deadline;
    return deadline;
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
