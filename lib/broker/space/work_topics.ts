/**
 * This module tells a broker whether the cluster has work groups or keys, and which topics those
 * groups read. It looks into its own replicas of the coordinators, and asks the other coordinators
 * only while a disk is near its margin.
 */

import { BackgroundTasks } from "../../base/async/background_tasks.ts";
import type { Logger } from "../../base/logging/logger.ts";
import type { Clock } from "../../base/time/clock.ts";
import type { MarginReport } from "../../consensus/net/reports/disk_report.ts";
import {
  COORDINATOR_PARTITIONS,
  COORDINATOR_TOPIC,
  coordinatorOffsetsMethod,
  STORE_PARTITION,
} from "../../protocol/mod.ts";
import type { CoordinatorLink } from "../links/coordinator_link.ts";
import type { LatestAssignments } from "../replicas/latest_assignments.ts";
import type { ReplicaLookup } from "../replicas/replica_lookup.ts";
import type { ReportingPeers } from "./voter_room.ts";

const ASK_EVERY_MS = 2_000;

interface WorkTopicsOptions {
  readonly clock: Clock;
  readonly logger: Logger;
  readonly replicas: ReplicaLookup;
  readonly assignments: LatestAssignments;
  readonly peers: ReportingPeers;
  readonly link: CoordinatorLink;
}

export class WorkTopics {
  /** Whether a replica on this broker held a work group or a key at the last refresh. */
  hasLocalWork = false;
  /** The topics of all coordinators, or null if they must be collected again. */
  private topics: ReadonlySet<string> | null = null;
  /** The last response of each other coordinator, which stays while that is unavailable. */
  private readonly remote = new Map<number, readonly string[]>();
  private readonly requests: BackgroundTasks;
  private askedAtMs = -Infinity;

  constructor(private readonly options: WorkTopicsOptions) {
    this.requests = new BackgroundTasks(options.logger, "cannot find the topics of work groups");
  }

  private findLocalWork(): boolean {
    const { replicas } = this.options;
    const store = replicas.servedReplica(COORDINATOR_TOPIC, STORE_PARTITION);
    return (store?.tableBytes().store ?? 0) > 0 ||
      replicas.coordinatorPartitions().some(({ machine }) => !machine.allGroups().next().done);
  }

  hasWork(): boolean {
    return this.hasLocalWork || this.peerReports().some(({ hasWork }) => hasWork);
  }

  has(topic: string): boolean {
    this.topics ??= new Set([
      ...this.remote.values().flatMap((topics) => topics),
      ...this.options.replicas.openCoordinatorPartitions().values()
        .flatMap(({ machine }) => machine.allSharePartitions().map(({ topic }) => topic)),
    ]);
    return this.topics.has(topic);
  }

  /** Call it regularly. */
  refresh(isNearMargin: boolean): void {
    const { clock, replicas } = this.options;
    this.topics = null;
    this.hasLocalWork = this.findLocalWork();
    if (clock.monotonicMs() - this.askedAtMs < ASK_EVERY_MS) return;
    if (!isNearMargin && this.peerReports().every(({ refused }) => refused === 0)) return;
    this.askedAtMs = clock.monotonicMs();
    for (let at = 0; at < COORDINATOR_PARTITIONS; at += 1) {
      if (replicas.servedReplica(COORDINATOR_TOPIC, at) !== undefined) this.remote.delete(at);
      else this.requests.start(() => this.ask(at), at);
    }
  }

  private async ask(coordinator: number): Promise<void> {
    const { assignments, link } = this.options;
    const topics = new Map(assignments.replicas().map((one) => [one.raftGroupId, one.topic]));
    const request = { raftGroupIds: [...topics.keys()] };
    const { partitions } = await link.call(coordinator, coordinatorOffsetsMethod, request);
    const read = partitions.filter(({ work }) => work.length > 0);
    this.remote.set(coordinator, read.map(({ raftGroupId }) => topics.get(raftGroupId)!));
    this.topics = null;
  }

  private peerReports(): MarginReport[] {
    const { assignments, peers } = this.options;
    return assignments.current.peers.flatMap(({ replicaId }) =>
      peers.isConnected(replicaId) ? peers.diskOf(replicaId).margin ?? [] : []
    );
  }
}
