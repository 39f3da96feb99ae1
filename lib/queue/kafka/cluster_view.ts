/**
 * The cluster as Kafka clients see it: brokers by number, and a leader for every partition. Asked
 * of the managers for each request. While none answers, what they said last is good enough, and
 * only the first request waits in vain: clients give up after a few seconds.
 */

import { Chores } from "../../base/chores.ts";
import { toTrilogError, TrilogError } from "../../base/errors.ts";
import { isValidName } from "../../base/limits.ts";
import { parseAddress } from "../../consensus/net/address.ts";
import { announcedAddress, type ClientOrigin } from "../../consensus/net/client_origin.ts";
import {
  type BrokerMetadata,
  type ClusterMetadata,
  metadataMethod,
  nodeNumbersMethod,
  type PartitionMetadata,
  type TopicMetadata,
} from "../protocol/mod.ts";
import type { CoordinatorNode, LivingNode } from "./groups/host.ts";
import type { KafkaHost } from "./host.ts";
import { NO_UUID } from "./schema.ts";
import { topicIdOf, type TopicIds } from "./topic_ids.ts";

/** A broker with its number. */
export interface KafkaNode extends CoordinatorNode {
  readonly rack: string | null;
  readonly alive: boolean;
  readonly replicaId: string;
}

export interface KnownLeader {
  readonly replicaId: string;
  /** The Raft term in which it leads. */
  readonly epoch: number;
  /** It does not lead: this broker names itself for want of another. */
  readonly standsIn?: true;
}

const ASK_MS = 3_000;
/** Time after a request without an answer in which what is remembered is given at once. */
const SILENT_MS = 10_000;

export class ClusterView implements TopicIds {
  private readonly numbers = new Map<string, number>();
  private last: ClusterMetadata | null = null;
  /** All topics that were seen last, by name. */
  private readonly topics = new Map<string, TopicMetadata>();
  /** Their names by id. */
  private readonly names = new Map<string, string>();
  /** The managers did not answer a short time ago: until then no client waits for them again. */
  private silentUntilMs = -Infinity;
  /** A request for which no client waits. */
  private readonly aside: Chores;

  constructor(private readonly host: KafkaHost) {
    this.aside = new Chores(host.logger, "the managers do not answer yet");
  }

  /** The topics of these names that exist, or all. Rejects where no manager ever answered. */
  async read(asked: readonly string[] | null): Promise<ClusterMetadata> {
    // The managers refuse a request with a name that no topic can have.
    const names = asked?.filter(isValidName) ?? null;
    const isKnown = names?.every((name) => this.topics.has(name)) ?? true;
    const isSilent = this.host.clock.monotonicMs() < this.silentUntilMs;
    const remembered = isSilent && isKnown ? this.remembered(names) : null;
    if (remembered !== null) {
      // To learn when the managers answer again.
      this.aside.begin(() => this.ask(names));
      return remembered;
    }
    try {
      return await this.ask(names);
    } catch (thrown) {
      const remembered = this.remembered(names);
      if (remembered === null || !toTrilogError(thrown).retryable) throw thrown;
      return remembered;
    }
  }

  private async ask(names: readonly string[] | null): Promise<ClusterMetadata> {
    const { clock, managers } = this.host;
    const request = { topics: names, consistency: "linearizable" } as const;
    try {
      const metadata = await managers.request(metadataMethod, request, ASK_MS);
      this.silentUntilMs = -Infinity;
      this.keep(metadata, names);
      await this.numberNodes(metadata.brokers);
      return metadata;
    } catch (thrown) {
      if (toTrilogError(thrown).retryable) this.silentUntilMs = clock.monotonicMs() + SILENT_MS;
      throw thrown;
    }
  }

  /** What the managers said last; null where that is not enough for an answer. */
  private remembered(names: readonly string[] | null): ClusterMetadata | null {
    if (this.last === null || !this.areNumbered(this.last.brokers)) return null;
    const named = names === null ? null : new Set(names);
    const topics = [...this.topics.values()].filter(({ name }) => named?.has(name) ?? true);
    return { ...this.last, topics };
  }

  /** Whether a client takes this broker for another one, or one of another cluster. */
  isAnother({ clusterId, nodeId }: { readonly clusterId: string | null; readonly nodeId: number }) {
    const { last, ownNumber } = this;
    const isOtherCluster = clusterId !== null && last !== null && clusterId !== last.clusterId;
    return isOtherCluster || (nodeId >= 0 && ownNumber !== null && nodeId !== ownNumber);
  }

  /** The id of a topic under which later versions name it; none where it has none. */
  idOf({ partitions: [first] }: TopicMetadata): string {
    return topicIdOf(this.last?.clusterId ?? "", first?.groupId ?? "");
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
      topics.map(({ name, partitions }) => [name, partitions.map(({ groupId }) => groupId)]),
    );
  }

  async allNames(): Promise<readonly string[]> {
    return (await this.read(null)).topics.map(({ name }) => name);
  }

  /** This broker, and all that live. Rejects where they are not known. */
  async coordinators(
    origin?: ClientOrigin,
  ): Promise<{ self: KafkaNode; alive: (KafkaNode & LivingNode)[] }> {
    const nodes = this.nodes(await this.read([]), origin);
    const self = nodes.find(({ nodeId }) => nodeId === this.ownNumber);
    if (self === undefined) {
      throw new TrilogError("unavailable", "Cannot name the coordinator: it is not registered yet");
    }
    const alive = nodes.filter(({ alive }) => alive).map((node) => ({
      ...node,
      isConnected: node === self || this.host.hasConnection(node.replicaId),
    }));
    return { self, alive };
  }

  /** All brokers. A response that contains their addresses needs the `origin` of its client. */
  nodes({ brokers }: ClusterMetadata, origin?: ClientOrigin): KafkaNode[] {
    return brokers.map((broker) => {
      const { id, address, rack, alive, replicaId } = broker;
      // Below level 3 the managers store no public address, but this broker knows its own.
      const { publicAddress } = id === this.host.name ? this.host.addresses() : broker;
      const announced = origin ? announcedAddress({ address, publicAddress }, origin) : address;
      const { hostname: host, port } = parseAddress(announced);
      const nodeId = this.numbers.get(id)!;
      return { nodeId, host, port, rack: rack === "" ? null : rack, alive, replicaId };
    });
  }

  /** The name of the broker with a number; undefined where there is none. */
  nameOf(nodeId: number): string | undefined {
    return [...this.numbers].find(([, number]) => number === nodeId)?.[0];
  }

  /**
   * This broker's number; null until it is registered. It serves as the controller, since it
   * certainly lives and any broker passes changes on.
   */
  get ownNumber(): number | null {
    return this.numbers.get(this.host.name) ?? null;
  }

  /**
   * The leader that this broker's replica follows, or the one that the managers have. While there is
   * none, such as during an election, this broker names itself: it answers that it does not lead,
   * and the client asks again. The last leader may be dead, and some clients go on
   * trying to connect to it. So a leader counts as lost from the moment at which its connections
   * break, before the replica here gives it up. Epochs never fall meanwhile: clients would not believe it.
   */
  leaderOf(topic: string, partition: PartitionMetadata): KnownLeader | null {
    const { leader, leaderTerm } = partition;
    const served = this.host.served(topic, partition.partition);
    // The terms of a deleted topic of this name, or from before a recovery, are not this partition's.
    const isCurrent = served?.groupId === partition.groupId && served.epoch >= partition.epoch;
    const raft = isCurrent ? served.replica.raft : undefined;
    const isFresher = raft !== undefined && raft.term >= leaderTerm;
    const own = this.last?.brokers.find(({ id }) => id === this.host.name)?.replicaId;
    if (isFresher && raft.leader !== null) {
      const isThere = raft.leader === own || this.host.hasConnection(raft.leader);
      if (isThere) return { replicaId: raft.leader, epoch: raft.term };
    }
    if (leader === null) return null;
    if (isFresher && own !== undefined) return { replicaId: own, epoch: raft.term, standsIn: true };
    return { replicaId: leader, epoch: leaderTerm };
  }

  /** Replicas that lack entries and do not get them in order, as far as this broker leads and knows. */
  laggingOf(topic: string, partition: number): readonly string[] {
    const replica = this.host.served(topic, partition)?.replica;
    if (replica === undefined || !replica.isLeader) return [];
    const { progress, commit } = replica.status();
    return progress.filter(({ match, state }) => match < commit && state !== "replicate")
      .map(({ id }) => id);
  }

  private keep(metadata: ClusterMetadata, names: readonly string[] | null): void {
    this.last = metadata;
    for (const name of names ?? [...this.topics.keys()]) {
      const former = this.topics.get(name);
      if (former !== undefined) this.names.delete(this.idOf(former));
      this.topics.delete(name);
    }
    for (const topic of metadata.topics) {
      this.topics.set(topic.name, topic);
      const id = this.idOf(topic);
      if (id !== NO_UUID) this.names.set(id, topic.name);
    }
  }

  private areNumbered(brokers: readonly BrokerMetadata[]): boolean {
    return brokers.every(({ id }) => this.numbers.has(id));
  }

  /** Numbers never change, so they are asked for only where a broker is new. */
  private async numberNodes(brokers: readonly BrokerMetadata[]): Promise<void> {
    if (this.areNumbered(brokers)) return;
    const { nodes } = await this.host.managers.request(nodeNumbersMethod, {}, ASK_MS);
    for (const { id, number } of nodes) this.numbers.set(id, number);
    if (this.areNumbered(brokers)) return;
    throw new TrilogError("unavailable", "Cannot name the brokers: one has no number yet");
  }
}
