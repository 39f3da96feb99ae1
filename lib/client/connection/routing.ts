/**
 * PURE. This module holds the client's routing table. It determines which broker to ask for a
 * partition, and what to do if that was the wrong one. `metadata_cache.ts` fetches the metadata,
 * and `leader_requests.ts` sends the requests.
 */

import { TrilogError } from "../../base/errors.ts";
import type { Random } from "../../base/prng.ts";
import { LeaderTracker, type RetryDecision } from "./leader_tracker.ts";
import type {
  ClusterMetadata,
  ManagerMetadata,
  PartitionMetadata,
  TopicMetadata,
} from "../../protocol/metadata.ts";

/** The destination of a request for a partition. */
export interface Route {
  readonly raftGroupId: string;
  readonly epoch: number;
  readonly address: string;
}

/** The delay before a failed route lookup is retried, in milliseconds. */
export const ROUTE_RETRY_DELAY_MS = 100;

/**
 * Returns the error for a partition that does not exist. `count` is the topic's number of
 * partitions.
 */
export function noSuchPartition(topic: string, partition: number, count: number): TrilogError {
  const reason = count === 1 ? "its only partition is 0" : `its partitions are 0 to ${count - 1}`;
  const text = `Cannot use partition ${partition} of ${topic}: ${reason}`;
  return new TrilogError("no_such_partition", text);
}

/** Returns the managers, sorted with the leader first. */
export function leaderFirst(managers: readonly ManagerMetadata[]): readonly ManagerMetadata[] {
  return [...managers].sort((left, right) => Number(right.leader) - Number(left.leader));
}

interface TrackedPartition {
  /** The name of the partition, as `TOPIC/PARTITION`. */
  readonly label: string;
  readonly tracker: LeaderTracker;
  /** The Raft term of the most recent known leader. */
  term: number;
}

export class Routing {
  private metadata: ClusterMetadata | null = null;
  private readonly topics = new Map<string, TopicMetadata>();
  private addresses = new Map<string, string>();
  private readonly partitions = new Map<string, TrackedPartition>();

  constructor(private readonly random: Random) {}

  /** The version of the metadata, or 0 before any has been received. */
  get version(): number {
    return this.metadata?.version ?? 0;
  }

  /** The id of the cluster, or null before any metadata has been received. */
  get clusterId(): string | null {
    return this.metadata?.clusterId ?? null;
  }

  get brokers(): ClusterMetadata["brokers"] {
    return this.metadata?.brokers ?? [];
  }

  /**
   * All managers, with the leader first. The list is empty before any metadata has been received.
   */
  get managers(): readonly ManagerMetadata[] {
    return leaderFirst(this.metadata?.managers ?? []);
  }

  /**
   * Applies metadata for `topics`, or for all topics. Ignores an older version, because a stale
   * manager may respond after an up-to-date one. Returns whether the metadata was applied.
   */
  update(metadata: ClusterMetadata, topics: readonly string[] | null = null): boolean {
    if (metadata.version < this.version) return false;
    const hasSameBrokers =
      JSON.stringify(metadata.brokers) === JSON.stringify(this.metadata?.brokers);
    this.metadata = metadata;
    const replaced = (topics ?? this.topicNames).flatMap((name) => this.topics.get(name) ?? []);
    for (const { name } of replaced) this.topics.delete(name);
    for (const topic of metadata.topics) this.topics.set(topic.name, topic);
    this.addresses = new Map(metadata.brokers.map((broker) => [broker.replicaId, broker.address]));
    const dead = new Set(
      metadata.brokers.filter(({ alive }) => !alive).map(({ replicaId }) => replicaId),
    );
    for (const topic of hasSameBrokers ? metadata.topics : this.topics.values()) {
      for (const partition of topic.partitions) this.updatePartition(topic.name, partition, dead);
    }
    for (const { name, partitions } of replaced) {
      const current = this.topics.get(name)?.partitions;
      for (const [at, { raftGroupId }] of partitions.entries()) {
        if (current?.[at]?.raftGroupId !== raftGroupId) this.partitions.delete(raftGroupId);
      }
    }
    return true;
  }

  get topicNames(): string[] {
    return [...this.topics.keys()];
  }

  /** Returns a topic's metadata, or undefined if the topic did not exist at the last update. */
  topic(name: string): TopicMetadata | undefined {
    return this.topics.get(name);
  }

  /**
   * Returns the route to a partition, or null if the partition or all of its brokers are unknown.
   */
  route(topic: string, partition: number): Route | null {
    const partitionMetadata = this.topics.get(topic)?.partitions[partition];
    const tracked = partitionMetadata && this.partitions.get(partitionMetadata.raftGroupId);
    if (partitionMetadata === undefined || tracked === undefined) return null;
    return {
      raftGroupId: partitionMetadata.raftGroupId,
      epoch: partitionMetadata.epoch,
      address: tracked.tracker.current,
    };
  }

  /** Returns whether there is a route to the partition with this Raft group id. */
  has(raftGroupId: string): boolean {
    return this.partitions.has(raftGroupId);
  }

  /** Returns `TOPIC/PARTITION` for a Raft group id, for use in messages. */
  labelOf(raftGroupId: string): string {
    return this.partitions.get(raftGroupId)?.label ?? raftGroupId;
  }

  /** Returns the addresses of the other brokers that have a replica of the partition. */
  otherReplicaAddresses({ raftGroupId, address }: Route): readonly string[] {
    const tracked = this.partitions.get(raftGroupId);
    return tracked?.tracker.candidates.filter((candidate) => candidate !== address) ?? [];
  }

  /**
   * Records the leader that a replica has reported. Returns false if a later term is already known.
   */
  recordLeader(raftGroupId: string, address: string, term: number): boolean {
    const tracked = this.partitions.get(raftGroupId);
    if (tracked === undefined || term < tracked.term) return false;
    if (tracked.tracker.current !== address) tracked.tracker.succeeded(address);
    tracked.term = term;
    return true;
  }

  /** Returns the name of the broker at an address, for use in messages. */
  brokerAt(address: string): string | undefined {
    return this.metadata?.brokers.find((broker) => broker.address === address)?.id;
  }

  /** Records that a request succeeded, which confirms its broker as the leader. */
  succeeded(route: Route): void {
    this.partitions.get(route.raftGroupId)?.tracker.succeeded(route.address);
  }

  /**
   * Records a failed request and returns whether and when to retry. Call `route` again before the
   * retry.
   */
  failed(route: Route, error: TrilogError): RetryDecision {
    const tracked = this.partitions.get(route.raftGroupId);
    if (tracked !== undefined) return tracked.tracker.failed(route.address, error);
    // The partition is no longer in the metadata. The caller will find that out when it asks for a
    // route.
    return error.retryable ? { kind: "retry", delayMs: 0, refresh: true } : { kind: "give_up" };
  }

  private updatePartition(
    topic: string,
    partition: PartitionMetadata,
    dead: ReadonlySet<string>,
  ): void {
    const candidates = this.candidates(partition, dead);
    if (candidates.length === 0) {
      this.partitions.delete(partition.raftGroupId);
      return;
    }
    const tracked = this.partitions.get(partition.raftGroupId);
    if (tracked === undefined) {
      const tracker = new LeaderTracker(candidates, this.random);
      const label = `${topic}/${partition.partition}`;
      this.partitions.set(partition.raftGroupId, { label, tracker, term: partition.leaderTerm });
      return;
    }
    // The leader that the tracker learned from brokers' responses is more recent than the metadata,
    // so it is replaced only if the metadata names the leader of a later term.
    const leader = partition.leader === null ? undefined : this.addresses.get(partition.leader);
    const isNewerTerm = partition.leaderTerm > tracked.term;
    tracked.tracker.update(candidates, isNewerTerm ? leader ?? null : null);
    tracked.term = partition.leaderTerm;
  }

  /**
   * Returns the addresses of a partition's brokers, with the leader first and dead brokers last.
   */
  private candidates(partition: PartitionMetadata, dead: ReadonlySet<string>): string[] {
    const rank = (id: string) => Number(dead.has(id)) * 2 + Number(id !== partition.leader);
    const ids = new Set([...partition.replicas, ...(partition.leader ? [partition.leader] : [])]);
    return [...ids].sort((left, right) => rank(left) - rank(right))
      .map((id) => this.addresses.get(id)).filter((address) => address !== undefined);
  }
}
