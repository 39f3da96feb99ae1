/**
 * PURE. The client's picture of the cluster: which broker to ask for a partition, and what to do
 * when it was the wrong one. `metadata_cache.ts` fetches the metadata; `client.ts` sends the
 * requests.
 */

import { TrilogError } from "../../base/errors.ts";
import type { Random } from "../../base/prng.ts";
import { type Advice, LeaderTracker } from "./leader_tracker.ts";
import type {
  ClusterMetadata,
  ManagerMetadata,
  PartitionMetadata,
  TopicMetadata,
} from "../protocol/metadata.ts";

/** Where a request for a partition goes. */
export interface Route {
  readonly groupId: string;
  readonly epoch: number;
  readonly address: string;
}

/** Pause before a route is asked for again that was not to be had, in milliseconds. */
export const ROUTE_PAUSE_MS = 100;

/** The refusal of a partition that a topic does not have; `count`: how many it has. */
export function noSuchPartition(topic: string, partition: number, count: number): TrilogError {
  const state = count === 1 ? "its only partition is 0" : `its partitions are 0 to ${count - 1}`;
  const text = `Cannot use partition ${partition} of ${topic}: ${state}`;
  return new TrilogError("no_such_partition", text);
}

/** The managers with the leading one first. */
export function leadingFirst(managers: readonly ManagerMetadata[]): readonly ManagerMetadata[] {
  return [...managers].sort((left, right) => Number(right.leader) - Number(left.leader));
}

interface TrackedPartition {
  /** `TOPIC/PARTITION`. */
  readonly label: string;
  readonly tracker: LeaderTracker;
  /** Term of the newest leader that the metadata named. */
  term: number;
}

export class Routing {
  private metadata: ClusterMetadata | null = null;
  private readonly topics = new Map<string, TopicMetadata>();
  private addresses = new Map<string, string>();
  private readonly partitions = new Map<string, TrackedPartition>();

  constructor(private readonly random: Random) {}

  /** Version of the metadata, 0 before the first. */
  get version(): number {
    return this.metadata?.version ?? 0;
  }

  /** The cluster that the metadata are of; null before the first. */
  get clusterId(): string | null {
    return this.metadata?.clusterId ?? null;
  }

  /** All managers, the leading one first; empty before the first metadata. */
  get managers(): readonly ManagerMetadata[] {
    return leadingFirst(this.metadata?.managers ?? []);
  }

  /**
   * Takes in metadata of `topics`, or of all. Older versions are passed over, since a stale manager
   * may answer after a fresh one. Returns whether it was taken.
   */
  update(metadata: ClusterMetadata, topics: readonly string[] | null = null): boolean {
    if (metadata.version < this.version) return false;
    this.metadata = metadata;
    if (topics === null) this.topics.clear();
    else for (const name of topics) this.topics.delete(name);
    for (const topic of metadata.topics) this.topics.set(topic.name, topic);
    this.addresses = new Map(metadata.brokers.map((broker) => [broker.replicaId, broker.address]));
    const dead = new Set(
      metadata.brokers.filter(({ alive }) => !alive).map(({ replicaId }) => replicaId),
    );
    for (const topic of metadata.topics) {
      for (const partition of topic.partitions) this.updatePartition(topic.name, partition, dead);
    }
    const partitions = [...this.topics.values()].flatMap(({ partitions }) => partitions);
    const known = new Set(partitions.map(({ groupId }) => groupId));
    for (const groupId of this.partitions.keys()) {
      if (!known.has(groupId)) this.partitions.delete(groupId);
    }
    return true;
  }

  /** Undefined for a topic that does not exist, or that appeared after the last update. */
  topic(name: string): TopicMetadata | undefined {
    return this.topics.get(name);
  }

  /** The broker to ask for a partition; null where it is not known (or none of its brokers is). */
  route(topic: string, partition: number): Route | null {
    const found = this.topics.get(topic)?.partitions[partition];
    const tracked = found && this.partitions.get(found.groupId);
    if (found === undefined || tracked === undefined) return null;
    return { groupId: found.groupId, epoch: found.epoch, address: tracked.tracker.current };
  }

  /** Whether a partition with this group can be asked for. */
  has(groupId: string): boolean {
    return this.partitions.has(groupId);
  }

  /** `TOPIC/PARTITION` of a group, for people. */
  labelOf(groupId: string): string {
    return this.partitions.get(groupId)?.label ?? groupId;
  }

  /** Addresses of the other brokers with a replica of a partition. */
  othersOf({ groupId, address }: Route): readonly string[] {
    const tracked = this.partitions.get(groupId);
    return tracked?.tracker.candidates.filter((candidate) => candidate !== address) ?? [];
  }

  /** A replica names a leader; returns false where that is old news. */
  moved(groupId: string, address: string, term: number): boolean {
    const tracked = this.partitions.get(groupId);
    if (tracked === undefined || term < tracked.term) return false;
    if (tracked.tracker.current !== address) tracked.tracker.succeeded(address);
    tracked.term = term;
    return true;
  }

  /** The broker's name, for people. */
  brokerAt(address: string): string | undefined {
    return this.metadata?.brokers.find((broker) => broker.address === address)?.id;
  }

  /** The route led to an answer: that broker leads. */
  succeeded(route: Route): void {
    this.partitions.get(route.groupId)?.tracker.succeeded(route.address);
  }

  /** What to do about a failed request; ask `route` again before the retry. */
  failed(route: Route, error: TrilogError): Advice {
    const tracked = this.partitions.get(route.groupId);
    if (tracked !== undefined) return tracked.tracker.failed(route.address, error);
    // The partition is gone from the metadata: the caller finds out by asking for a route.
    return error.retryable ? { kind: "retry", delayMs: 0, refresh: true } : { kind: "give_up" };
  }

  private updatePartition(
    topic: string,
    partition: PartitionMetadata,
    dead: ReadonlySet<string>,
  ): void {
    const candidates = this.candidates(partition, dead);
    if (candidates.length === 0) {
      this.partitions.delete(partition.groupId);
      return;
    }
    const tracked = this.partitions.get(partition.groupId);
    if (tracked === undefined) {
      const tracker = new LeaderTracker(candidates, this.random);
      const label = `${topic}/${partition.partition}`;
      this.partitions.set(partition.groupId, { label, tracker, term: partition.leaderTerm });
      return;
    }
    // What a broker answered is fresher than metadata, unless that names a later term's leader.
    const leader = partition.leader === null ? undefined : this.addresses.get(partition.leader);
    const news = partition.leaderTerm > tracked.term;
    tracked.tracker.update(candidates, news ? leader ?? null : null);
    tracked.term = partition.leaderTerm;
  }

  /** Addresses of a partition's brokers: its leader first, the dead ones last. */
  private candidates(partition: PartitionMetadata, dead: ReadonlySet<string>): string[] {
    const rank = (id: string) => Number(dead.has(id)) * 2 + Number(id !== partition.leader);
    const ids = new Set([...partition.replicas, ...(partition.leader ? [partition.leader] : [])]);
    return [...ids].sort((left, right) => rank(left) - rank(right))
      .map((id) => this.addresses.get(id)).filter((address) => address !== undefined);
  }
}
