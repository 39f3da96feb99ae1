/**
 * This module lets a broker's coordinators wait for new messages in the partitions that it leads,
 * without a call to itself. Backlogs are read over a connection, whose backpressure paces them.
 */

import { type Clock, yieldToEventLoop } from "../../base/time/clock.ts";
import type { LocalFetch } from "../../coordinator/jobs/service/queue_messages.ts";
import type { BrokerMetrics } from "../monitoring/broker_metrics.ts";
import type { ReplicaLookup } from "../replicas/replica_lookup.ts";
import { ServedPartition } from "../served_partition.ts";
import type { FetchService } from "./fetching.ts";

export class LocalFetches {
  private readonly stopped = new AbortController();

  constructor(
    private readonly clock: Clock,
    private readonly replicas: ReplicaLookup,
    private readonly fetching: FetchService,
    private readonly metrics: BrokerMetrics,
  ) {}

  readonly fetch: LocalFetch = ({ topic, partition, raftGroupId }, request) => {
    const { signal } = this.stopped;
    const served = this.replicas.servedReplica(topic, partition);
    if (!(served instanceof ServedPartition) || served.raftGroupId !== raftGroupId) return null;
    const waits = request.maxWaitMs > 0 && request.offset === served.machine.stableOffset;
    if (!waits || !served.replica.isLeader || signal.aborted) return null;
    const addressed = { ...request, raftGroupId, epoch: served.epoch };
    const path = { ready: () => Promise.resolve(), sent: () => yieldToEventLoop(this.clock) };
    return this.fetching.fetch(served, addressed, () => signal, path).then((response) => {
      this.metrics.recordFetch(response.batches);
      return response;
    });
  };

  stop(): void {
    this.stopped.abort();
  }
}
