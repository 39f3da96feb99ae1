/**
 * A Kafka cluster elsewhere, seen as its client: its topics, the leaders of their partitions, and
 * the connections to them. Only old versions of the apis are used, which every cluster offers.
 */

import type { Clock } from "../../../base/clock.ts";
import { toTrilogError, TrilogError } from "../../../base/errors.ts";
import { Retry } from "../../../base/retry.ts";
import { formatAddress } from "../../../consensus/net/address.ts";
import type { Sockets } from "../../../consensus/net/socket.ts";
import { kafkaError } from "../error_codes.ts";
import { type ApiName, apis, type Asked, type KafkaResponseRead } from "../messages/mod.ts";
import { RemoteConnection } from "./connection.ts";
import { logIn, type RemoteUser } from "./login.ts";

export interface RemoteClusterOptions {
  /** Addresses of some brokers. */
  readonly bootstrap: readonly string[];
  readonly clock: Clock;
  readonly sockets: Pick<Sockets, "connect">;
  /** Whether connections cannot be read on the way. */
  readonly isPrivate?: boolean;
  /** Null: the cluster asks for no login. */
  readonly user: RemoteUser | null;
  /** Makes texts that were never used before and that cannot be foreseen. */
  readonly newNonce: () => string;
  /** Time for one attempt at a request, in milliseconds. */
  readonly attemptMs?: number;
  /** Whether a connection may have several requests in flight. */
  readonly isPipelined?: boolean;
  /** If given, each connection begins by naming the client's software (KIP-511), as current clients do. */
  readonly softwareName?: string;
}

const ATTEMPT_MS = 10_000;
const PAUSE_MS = 250;
const METADATA_VERSION = 2;
const CREATE_TOPICS_VERSION = 2;

export class RemoteCluster {
  /** What the cluster calls itself; null where it does not say. */
  id: string | null = null;
  private readonly connections = new Map<string, Promise<RemoteConnection>>();
  private brokers = new Map<number, string>();
  private readonly attemptMs: number;
  /** The leader's number of each partition, by topic; negative where there is none. */
  private readonly topics = new Map<string, readonly number[]>();

  constructor(private readonly options: RemoteClusterOptions) {
    this.attemptMs = options.attemptMs ?? ATTEMPT_MS;
  }

  close(): void {
    for (const connection of this.connections.values()) {
      connection.then((open) => open.close(), () => {});
    }
  }

  /** How many partitions a topic has; 0 where there is none of that name. */
  partitionCount(topic: string): number {
    return this.topics.get(topic)?.length ?? 0;
  }

  /** Learns the brokers and all topics; `named`: those, which some clusters then make. */
  async refresh(named: readonly string[] | null = null): Promise<void> {
    const topics = named?.map((name) => ({ name })) ?? null;
    const metadata = await this.askAny("Metadata", METADATA_VERSION, { topics });
    this.id = metadata.clusterId;
    this.brokers = new Map(metadata.brokers.map(({ nodeId, host: hostname, port }) => {
      return [nodeId, formatAddress({ hostname, port })];
    }));
    if (named === null) this.topics.clear();
    for (const { name, errorCode, partitions } of metadata.topics) {
      if (errorCode !== kafkaError.none || name === null) continue;
      const leaders: number[] = Array.from({ length: partitions.length }, () => -1);
      for (const { partitionIndex, leaderId } of partitions) {
        // A number beyond them would make a list that takes minutes to walk.
        if (partitionIndex in leaders) leaders[partitionIndex] = leaderId;
      }
      this.topics.set(name, leaders);
    }
  }

  /**
   * Makes a topic where there is none, and waits until all its partitions have leaders. Rejects
   * with `invalid_argument` where it has fewer partitions than wanted.
   */
  async ensureTopic(topic: string, partitions: number, patienceMs: number): Promise<void> {
    await this.refresh();
    if (this.partitionCount(topic) === 0) await this.createTopic(topic, partitions);
    const retry = new Retry(this.options.clock, this.options.clock.monotonicMs() + patienceMs);
    const ending = await retry.run(async () => {
      await this.refresh([topic]);
      const leaders = this.topics.get(topic) ?? [];
      if (leaders.length > 0 && leaders.every((leader) => leader >= 0)) return;
      throw new TrilogError("unavailable", `Cannot write to ${topic}: its partitions do not lead`);
    }, () => PAUSE_MS);
    if (ending.kind !== "answered") throw ending.error!;
    const count = this.partitionCount(topic);
    if (count >= partitions) return;
    throw new TrilogError(
      "invalid_argument",
      `Cannot copy ${topic}: the target's topic has ${count} partitions and ${partitions} are needed`,
    );
  }

  /** Asks the leader of a partition. */
  async askLeader<Name extends ApiName>(
    topic: string,
    partition: number,
    name: Name,
    version: number,
    request: Asked<Name>,
  ): Promise<KafkaResponseRead<Name>> {
    const address = this.brokers.get(this.topics.get(topic)?.[partition] ?? -1);
    if (address === undefined) {
      throw new TrilogError("unavailable", `Cannot write to ${topic}/${partition}: no leader`);
    }
    return await this.askAt(address, name, version, request);
  }

  /** Asks the broker at an address, such as a coordinator. */
  async askAt<Name extends ApiName>(
    address: string,
    name: Name,
    version: number,
    request: Asked<Name>,
  ): Promise<KafkaResponseRead<Name>> {
    return await (await this.connect(address)).ask(name, version, request);
  }

  /** Asks any broker that answers. */
  async askAny<Name extends ApiName>(
    name: Name,
    version: number,
    request: Asked<Name>,
  ): Promise<KafkaResponseRead<Name>> {
    const addresses = new Set([...this.brokers.values(), ...this.options.bootstrap]);
    let failure: TrilogError | null = null;
    for (const address of addresses) {
      try {
        return await this.askAt(address, name, version, request);
      } catch (thrown) {
        failure = toTrilogError(thrown);
      }
    }
    throw failure ?? new TrilogError("unavailable", "Cannot ask the target: it has no broker");
  }

  private async createTopic(name: string, numPartitions: number): Promise<void> {
    const { apiKeys } = await this.askAny("ApiVersions", 0, {});
    // A cluster that does not offer it makes a topic when it is asked for.
    if (!apiKeys.some(({ apiKey }) => apiKey === apis.CreateTopics.key)) return;
    const settings = { assignments: [], configs: [] };
    for (const replicationFactor of [-1, 3, 1]) {
      const topic = { name, numPartitions, replicationFactor, ...settings };
      const request = { topics: [topic], timeoutMs: this.attemptMs };
      const answer = await this.askAny("CreateTopics", CREATE_TOPICS_VERSION, request);
      const [{ errorCode, errorMessage }] = answer.topics;
      if (errorCode === kafkaError.none || errorCode === kafkaError.topicAlreadyExists) return;
      // Older clusters have no default, and small ones not enough brokers for three replicas.
      if (errorCode === kafkaError.invalidReplicationFactor && replicationFactor !== 1) continue;
      const reason = errorMessage ?? `error ${errorCode}`;
      throw new TrilogError("invalid_argument", `Cannot create topic ${name}: ${reason}`);
    }
  }

  private async connect(address: string): Promise<RemoteConnection> {
    const before = this.connections.get(address);
    const known = await before?.catch(() => null);
    if (known?.isOpen) return known;
    // Concurrent requests share the new connection, which keeps their order.
    const present = this.connections.get(address);
    if (present !== before) return await present!;
    const opening = this.open(address);
    this.connections.set(address, opening);
    return await opening;
  }

  private async open(address: string): Promise<RemoteConnection> {
    const { clock, sockets, isPrivate = false, user, newNonce } = this.options;
    const connection = await RemoteConnection.open(address, sockets, clock, this.attemptMs);
    connection.isPipelined = this.options.isPipelined ?? false;
    const { softwareName: clientSoftwareName } = this.options;
    if (clientSoftwareName !== undefined) {
      await connection.ask("ApiVersions", 3, { clientSoftwareName, clientSoftwareVersion: "1" });
    }
    if (user === null) return connection;
    try {
      await logIn({ isPrivate, ask: connection.ask.bind(connection) }, user, newNonce());
      return connection;
    } catch (thrown) {
      connection.close();
      throw thrown;
    }
  }
}
