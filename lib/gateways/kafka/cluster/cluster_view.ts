/**
 * This module provides the cluster as Kafka clients see it: brokers with numeric node ids, and a
 * leader for every partition. The metadata is fetched from the managers for each request. While no
 * manager responds, the cached metadata is served. Only the first request of such an outage waits
 * for the managers to time out. Later requests get the cached metadata immediately, because clients
 * stop waiting after a few seconds.
 */

import { BackgroundTasks } from "../../../base/async/background_tasks.ts";
import { isTemporary, TrilogError } from "../../../base/errors.ts";
import { isValidName } from "../../../base/limits.ts";
import { parseAddress } from "../../../consensus/net/addresses/address.ts";
import {
  announcedAddress,
  type ClientOrigin,
} from "../../../consensus/net/addresses/client_origin.ts";
import {
  type BrokerMetadata,
  type ClusterMetadata,
  COORDINATOR_TOPIC,
  metadataMethod,
  nodeNumbersMethod,
  type PartitionMetadata,
  STORE_PARTITION,
  type TopicMetadata,
} from "../../../protocol/mod.ts";
import type { CoordinatorNode, LiveNode } from "../groups/host.ts";
import type { KafkaHost } from "../host.ts";
import { NO_UUID } from "../wire/schema.ts";
import { topicIdOf, type TopicIds } from "./topic_ids.ts";

/** A broker with its Kafka node id. */
export interface KafkaNode extends CoordinatorNode {
  readonly rack: string | null;
  readonly alive: boolean;
  readonly replicaId: string;
}

export interface ReportedLeader {
  readonly replicaId: string;
  /** The Raft term in which the replica is the leader. */
  readonly epoch: number;
  /** True if the real leader is unknown and this broker reports itself as a placeholder. */
  readonly isPlaceholder?: true;
}

const MANAGER_TIMEOUT_MS = 3_000;
/** How long cached metadata is served immediately after a request to the managers has failed. */
const SERVE_FROM_CACHE_MS = 10_000;

export class ClusterView implements TopicIds {
  private readonly nodeIds = new Map<string, number>();
  private lastMetadata: ClusterMetadata | null = null;
  /** The cached metadata of topics, by name. */
  private readonly topics = new Map<string, TopicMetadata>();
  /** The names of the cached topics, by topic id. */
  private readonly names = new Map<string, string>();
  /** The time until which clients do not wait for the managers, because a recent request failed. */
  private serveFromCacheUntilMs = -Infinity;
  /** Runs the metadata requests that no client waits for. */
  private readonly backgroundRefresh: BackgroundTasks;

  constructor(private readonly host: KafkaHost) {
    this.backgroundRefresh = new BackgroundTasks(
      host.logger,
      "the managers are still not responding",
    );
  }

  /**
   * Returns the metadata of the named topics, or of all topics if the list is null. Topics that do
   * not exist are omitted. Rejects if no manager has ever responded.
   */
  async read(requestedNames: readonly string[] | null): Promise<ClusterMetadata> {
    // The managers refuse a request that contains an invalid topic name.
    const names = requestedNames?.filter(isValidName) ?? null;
    const areAllCached = names?.every((name) => this.topics.has(name)) ?? true;
    const cached = this.servesFromCache && areAllCached ? this.cached(names) : null;
    if (cached !== null) {
      // This background request detects when the managers respond again.
      this.backgroundRefresh.start(() => this.fetchMetadata(names));
      return cached;
    }
    try {
      return await this.fetchMetadata(names);
    } catch (thrown) {
      const cached = this.cached(names);
      if (cached === null || !isTemporary(thrown)) throw thrown;
      return cached;
    }
  }

  /** Whether the last request to the managers failed recently, so that metadata may be outdated. */
  get servesFromCache(): boolean {
    return this.host.clock.monotonicMs() < this.serveFromCacheUntilMs;
  }

  private async fetchMetadata(names: readonly string[] | null): Promise<ClusterMetadata> {
    const { clock, managers } = this.host;
    const request = { topics: names, consistency: "linearizable" } as const;
    try {
      const metadata = withoutStore(
        await managers.request(metadataMethod, request, MANAGER_TIMEOUT_MS),
      );
      this.serveFromCacheUntilMs = -Infinity;
      this.updateCache(metadata, names);
      await this.fetchNodeIds(metadata.brokers);
      return metadata;
    } catch (thrown) {
      if (isTemporary(thrown)) {
        this.serveFromCacheUntilMs = clock.monotonicMs() + SERVE_FROM_CACHE_MS;
      }
      throw thrown;
    }
  }

  /** Returns the cached metadata, or null if the cache is too incomplete for a response. */
  private cached(names: readonly string[] | null): ClusterMetadata | null {
    if (this.lastMetadata === null || !this.haveNodeIds(this.lastMetadata.brokers)) return null;
    const nameSet = names === null ? null : new Set(names);
    const topics = [...this.topics.values()].filter(({ name }) => nameSet?.has(name) ?? true);
    return { ...this.lastMetadata, topics };
  }

  /**
   * Returns whether the client meant to connect to a different broker or a different cluster than
   * this one.
   */
  isMisrouted(
    { clusterId, nodeId }: { readonly clusterId: string | null; readonly nodeId: number },
  ) {
    const { lastMetadata, ownNodeId } = this;
    const isOtherCluster = clusterId !== null && lastMetadata !== null &&
      clusterId !== lastMetadata.clusterId;
    return isOtherCluster || (nodeId >= 0 && ownNodeId !== null && nodeId !== ownNodeId);
  }

  /** Returns the id by which newer API versions identify a topic, or `NO_UUID` if it has none. */
  idOf({ partitions: [first] }: TopicMetadata): string {
    return topicIdOf(this.lastMetadata?.clusterId ?? "", first?.raftGroupId ?? "");
  }

  async namesOf(ids: readonly string[]): Promise<ReadonlyMap<string, string>> {
    if (!ids.every((id) => this.names.has(id))) await this.read(null);
    return new Map(ids.filter((id) => this.names.has(id)).map((id) => [id, this.names.get(id)!]));
  }

  async idsOf(names: readonly string[]): Promise<ReadonlyMap<string, string>> {
    const { topics } = names.length === 0 ? { topics: [] } : await this.read(names);
    return new Map(topics.map((topic) => [topic.name, this.idOf(topic)]));
  }

  async raftGroupsOf(names: readonly string[]): Promise<ReadonlyMap<string, readonly string[]>> {
    const { topics } = names.length === 0 ? { topics: [] } : await this.read(names);
    return new Map(
      topics.map((
        { name, partitions },
      ) => [name, partitions.map(({ raftGroupId }) => raftGroupId)]),
    );
  }

  async allNames(): Promise<readonly string[]> {
    return (await this.read(null)).topics.map(({ name }) => name);
  }

  /**
   * Returns this broker and all live brokers. Rejects if this broker is not registered with the
   * managers yet.
   */
  async coordinators(
    origin?: ClientOrigin,
  ): Promise<{ self: KafkaNode; alive: (KafkaNode & LiveNode)[] }> {
    const nodes = this.nodes(await this.read([]), origin);
    const self = nodes.find(({ nodeId }) => nodeId === this.ownNodeId);
    if (self === undefined) {
      throw new TrilogError(
        "unavailable",
        "Cannot find the coordinator: this broker has not registered with the managers yet",
      );
    }
    const alive = nodes.filter(({ alive }) => alive).map((node) => ({
      ...node,
      isConnected: node === self ||
        (this.host.hasConnection(node.replicaId) && !this.host.hasFailedDial(node.replicaId)),
    }));
    return { self, alive };
  }

  /**
   * Returns all brokers. If the result is for a client, pass the client's `origin`, which selects
   * the addresses that are advertised to that client.
   */
  nodes({ brokers }: ClusterMetadata, origin?: ClientOrigin): KafkaNode[] {
    return brokers.map((broker) => {
      const { id, address, rack, alive, replicaId } = broker;
      // The managers may not have this broker's current public address yet.
      const { publicAddress } = id === this.host.name ? this.host.addresses() : broker;
      const announced = origin ? announcedAddress({ address, publicAddress }, origin) : address;
      const { hostname: host, port } = parseAddress(announced);
      const nodeId = this.nodeIds.get(id)!;
      return { nodeId, host, port, rack: rack === "" ? null : rack, alive, replicaId };
    });
  }

  /**
   * Returns the broker with this replica id without waiting for the managers. If it is not cached,
   * returns undefined and refreshes the cache for later calls.
   */
  cachedNode(replicaId: string, origin: ClientOrigin): KafkaNode | undefined {
    const cached = this.cached([]);
    const node = cached && this.nodes(cached, origin).find((node) => node.replicaId === replicaId);
    if (!node) this.backgroundRefresh.start(() => this.fetchMetadata([]));
    return node ?? undefined;
  }

  /** Returns the name of the broker with the given node id, or undefined if there is none. */
  nameOf(nodeId: number): string | undefined {
    return [...this.nodeIds].find(([, number]) => number === nodeId)?.[0];
  }

  /**
   * This broker's node id, which is null until the broker is registered. The node id is also
   * reported as the controller id, because this broker is certainly alive and any broker can
   * forward changes.
   */
  get ownNodeId(): number | null {
    return this.nodeIds.get(this.host.name) ?? null;
  }

  /**
   * Returns the leader that the local replica follows, or else the leader that the managers report.
   *
   * While there is no leader, for example during an election, this broker reports itself as a
   * placeholder. This broker then refuses the client's request as a non-leader, and the client
   * refreshes its metadata. The previous leader is not reported, because it may be dead and some
   * clients keep trying to connect to it. For the same reason, a leader counts as lost as soon as
   * its connections to this broker close, even before the local replica's election timeout expires.
   * The reported epoch never decreases, because clients ignore metadata with a lower epoch.
   */
  leaderOf(topic: string, partition: PartitionMetadata): ReportedLeader | null {
    const { leader, leaderTerm } = partition;
    const localReplica = this.host.served(topic, partition.partition);
    // Ignore the term of a replica that belongs to a deleted topic of the same name, or that
    // predates an unclean recovery. `served.epoch` and `partition.epoch` count unclean recoveries
    // and are not leader epochs.
    const isCurrent = localReplica?.raftGroupId === partition.raftGroupId &&
      localReplica.epoch >= partition.epoch;
    const raft = isCurrent ? localReplica.replica.raft : undefined;
    const isLocalTermCurrent = raft !== undefined && raft.term >= leaderTerm;
    const ownReplicaId = this.lastMetadata?.brokers.find(({ id }) => id === this.host.name)
      ?.replicaId;
    if (isLocalTermCurrent && raft.leader !== null) {
      const isReachable = raft.leader === ownReplicaId || this.host.hasConnection(raft.leader);
      if (isReachable) return { replicaId: raft.leader, epoch: raft.term };
    }
    if (leader === null) return null;
    if (isLocalTermCurrent && ownReplicaId !== undefined) {
      return { replicaId: ownReplicaId, epoch: raft.term, isPlaceholder: true };
    }
    return { replicaId: leader, epoch: leaderTerm };
  }

  /**
   * Returns the replicas that lack committed entries and are not in Raft's `replicate` state. The
   * list is empty unless this broker is the leader.
   */
  laggingReplicas(topic: string, partition: number): readonly string[] {
    const replica = this.host.served(topic, partition)?.replica;
    if (replica === undefined || !replica.isLeader) return [];
    const { progress, commit } = replica.status();
    return progress.filter(({ match, state }) => match < commit && state !== "replicate")
      .map(({ id }) => id);
  }

  private updateCache(metadata: ClusterMetadata, names: readonly string[] | null): void {
    this.lastMetadata = metadata;
    for (const name of names ?? [...this.topics.keys()]) {
      const previous = this.topics.get(name);
      if (previous !== undefined) this.names.delete(this.idOf(previous));
      this.topics.delete(name);
    }
    for (const topic of metadata.topics) {
      this.topics.set(topic.name, topic);
      const id = this.idOf(topic);
      if (id !== NO_UUID) this.names.set(id, topic.name);
    }
  }

  private haveNodeIds(brokers: readonly BrokerMetadata[]): boolean {
    return brokers.every(({ id }) => this.nodeIds.has(id));
  }

  /** Fetches the node ids if a broker is new. Node ids never change, so they are cached. */
  private async fetchNodeIds(brokers: readonly BrokerMetadata[]): Promise<void> {
    if (this.haveNodeIds(brokers)) return;
    const { nodes } = await this.host.managers.request(nodeNumbersMethod, {}, MANAGER_TIMEOUT_MS);
    for (const { id, number } of nodes) this.nodeIds.set(id, number);
    if (this.haveNodeIds(brokers)) return;
    throw new TrilogError("unavailable", "Cannot list the brokers: a broker has no node id yet");
  }
}

/** Removes the partition of the key-value store, which Kafka's protocol does not serve. */
function withoutStore(metadata: ClusterMetadata): ClusterMetadata {
  const topics = metadata.topics.map((topic) =>
    topic.name === COORDINATOR_TOPIC
      ? { ...topic, partitions: topic.partitions.slice(0, STORE_PARTITION) }
      : topic
  );
  return { ...metadata, topics };
}
