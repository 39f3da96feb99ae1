/**
 * This module is a minimal client for an external Kafka cluster, which error messages call the
 * target cluster. It tracks the cluster's topics and partition leaders, and keeps connections to
 * its brokers. It uses only old API versions, which every cluster supports.
 */

import { ignoreBecause } from "../../../base/async/ignored_failures.ts";
import type { Clock } from "../../../base/time/clock.ts";
import { toTrilogError, TrilogError } from "../../../base/errors.ts";
import { Retry } from "../../../base/async/retry.ts";
import { formatAddress } from "../../../consensus/net/addresses/address.ts";
import type { Sockets } from "../../../consensus/net/socket.ts";
import { kafkaError } from "../wire/error_codes.ts";
import {
  type ApiName,
  apis,
  type DecodedKafkaResponse,
  type KafkaRequestInput,
} from "../messages/mod.ts";
import { RemoteConnection } from "./connection.ts";
import { logIn, type RemoteUser } from "./login.ts";

export interface RemoteClusterOptions {
  /** The addresses of the bootstrap brokers. */
  readonly bootstrap: readonly string[];
  readonly clock: Clock;
  readonly sockets: Pick<Sockets, "connect">;
  /** Whether connections are protected against eavesdropping. */
  readonly isPrivate?: boolean;
  /** The user to log in as, or null if the cluster requires no login. */
  readonly user: RemoteUser | null;
  /** Returns a unique and unpredictable string. */
  readonly newNonce: () => string;
  /** The timeout of one attempt at a request, in milliseconds. */
  readonly attemptTimeoutMs?: number;
  /** Whether a connection may have several requests in flight. */
  readonly isPipelined?: boolean;
  /**
   * If set, each connection first sends this client software name (KIP-511), as current clients do.
   */
  readonly softwareName?: string;
  /** The version that is sent with that name. */
  readonly softwareVersion?: string;
}

const ATTEMPT_TIMEOUT_MS = 10_000;
const RETRY_DELAY_MS = 250;
const METADATA_VERSION = 2;
const CREATE_TOPICS_VERSION = 2;

export class RemoteCluster {
  /** The cluster id, or null if the cluster does not report one. */
  id: string | null = null;
  private readonly connections = new Map<string, Promise<RemoteConnection>>();
  private brokers = new Map<number, string>();
  /** The addresses whose last request has failed. */
  private readonly failing = new Set<string>();
  private readonly attemptTimeoutMs: number;
  /**
   * The node id of each partition's leader, by topic. The id is negative if the partition has no
   * leader.
   */
  private readonly leadersByTopic = new Map<string, readonly number[]>();

  constructor(private readonly options: RemoteClusterOptions) {
    this.attemptTimeoutMs = options.attemptTimeoutMs ?? ATTEMPT_TIMEOUT_MS;
  }

  close(): void {
    for (const connection of this.connections.values()) {
      connection.then((open) => open.close(), ignoreBecause("the connection never opened"));
    }
  }

  /** Returns the number of partitions of a topic, or 0 if the topic does not exist. */
  partitionCount(topic: string): number {
    return this.leadersByTopic.get(topic)?.length ?? 0;
  }

  /**
   * Fetches the brokers and the topics in `topicNames`, or all topics if `topicNames` is null. Some
   * clusters create a missing topic when it is requested by name.
   */
  async refresh(topicNames: readonly string[] | null = null): Promise<void> {
    const leadersByTopic = topicNames?.map((name) => ({ name })) ?? null;
    const metadata = await this.callAnyBroker("Metadata", METADATA_VERSION, {
      topics: leadersByTopic,
    });
    this.id = metadata.clusterId;
    this.brokers = new Map(metadata.brokers.map(({ nodeId, host: hostname, port }) => {
      return [nodeId, formatAddress({ hostname, port })];
    }));
    if (topicNames === null) this.leadersByTopic.clear();
    for (const { name, errorCode, partitions } of metadata.topics) {
      if (errorCode !== kafkaError.none || name === null) continue;
      const leaders: number[] = Array.from({ length: partitions.length }, () => -1);
      for (const { partitionIndex, leaderId } of partitions) {
        // Ignore an index that is out of range. It would create a huge array that takes minutes to
        // iterate.
        if (partitionIndex in leaders) leaders[partitionIndex] = leaderId;
      }
      this.leadersByTopic.set(name, leaders);
    }
  }

  /**
   * Creates a topic if it does not exist, and waits until all its partitions have leaders. Rejects
   * with `invalid_argument` if the topic has fewer partitions than required.
   */
  async ensureTopic(topic: string, partitions: number, timeoutMs: number): Promise<void> {
    await this.refresh();
    if (this.partitionCount(topic) === 0) await this.createTopic(topic, partitions);
    const retry = new Retry(this.options.clock, this.options.clock.monotonicMs() + timeoutMs);
    const result = await retry.run(async () => {
      await this.refresh([topic]);
      const leaders = this.leadersByTopic.get(topic) ?? [];
      if (leaders.length > 0 && leaders.every((leader) => leader >= 0)) return;
      throw new TrilogError(
        "unavailable",
        `Cannot write to ${topic}: some of its partitions have no leader`,
      );
    }, () => RETRY_DELAY_MS);
    if (result.kind !== "answered") throw result.error!;
    const count = this.partitionCount(topic);
    if (count >= partitions) return;
    throw new TrilogError(
      "invalid_argument",
      `Cannot copy ${topic}: the topic has ${count} partitions in the target cluster, but ` +
        `${partitions} partitions are needed`,
    );
  }

  /** Sends a request to the leader of a partition. */
  async callLeader<Name extends ApiName>(
    topic: string,
    partition: number,
    name: Name,
    version: number,
    request: KafkaRequestInput<Name>,
  ): Promise<DecodedKafkaResponse<Name>> {
    const address = this.brokers.get(this.leadersByTopic.get(topic)?.[partition] ?? -1);
    if (address === undefined) {
      throw new TrilogError(
        "unavailable",
        `Cannot write to ${topic}/${partition}: the partition has no leader`,
      );
    }
    return await this.callAt(address, name, version, request);
  }

  /** Sends a request to the broker at an address, such as a coordinator. */
  async callAt<Name extends ApiName>(
    address: string,
    name: Name,
    version: number,
    request: KafkaRequestInput<Name>,
  ): Promise<DecodedKafkaResponse<Name>> {
    try {
      const response = await (await this.connect(address)).call(name, version, request);
      this.failing.delete(address);
      return response;
    } catch (thrown) {
      this.failing.add(address);
      throw thrown;
    }
  }

  /**
   * Sends a request to one broker after another until one responds. Those that have failed come last,
   * because each silent broker costs a whole timeout.
   */
  async callAnyBroker<Name extends ApiName>(
    name: Name,
    version: number,
    request: KafkaRequestInput<Name>,
  ): Promise<DecodedKafkaResponse<Name>> {
    const known = new Set([...this.brokers.values(), ...this.options.bootstrap]);
    const addresses = known.difference(this.failing).union(known);
    let failure: TrilogError | null = null;
    for (const address of addresses) {
      try {
        return await this.callAt(address, name, version, request);
      } catch (thrown) {
        failure = toTrilogError(thrown);
      }
    }
    throw failure ??
      new TrilogError("unavailable", "Cannot reach the target cluster: no broker is known");
  }

  private async createTopic(name: string, numPartitions: number): Promise<void> {
    const { apiKeys } = await this.callAnyBroker("ApiVersions", 0, {});
    // A cluster without CreateTopics creates a topic when its metadata is requested.
    if (!apiKeys.some(({ apiKey }) => apiKey === apis.CreateTopics.key)) return;
    const settings = { assignments: [], configs: [] };
    for (const replicationFactor of [-1, 3, 1]) {
      const topic = { name, numPartitions, replicationFactor, ...settings };
      const request = { topics: [topic], timeoutMs: this.attemptTimeoutMs };
      const response = await this.callAnyBroker("CreateTopics", CREATE_TOPICS_VERSION, request);
      const [{ errorCode, errorMessage }] = response.topics;
      if (errorCode === kafkaError.none || errorCode === kafkaError.topicAlreadyExists) return;
      // Older clusters have no default replication factor, and small ones have too few brokers for
      // three replicas.
      if (errorCode === kafkaError.invalidReplicationFactor && replicationFactor !== 1) continue;
      const reason = errorMessage ?? `error ${errorCode}`;
      throw new TrilogError("invalid_argument", `Cannot create topic ${name}: ${reason}`);
    }
  }

  private async connect(address: string): Promise<RemoteConnection> {
    const previousConnection = this.connections.get(address);
    const existing = await previousConnection?.catch(
      ignoreBecause("a new connection follows", null),
    );
    if (existing?.isOpen) return existing;
    // Another request may have opened a new connection during the wait above. Concurrent requests
    // share that connection, so that they stay in order.
    const current = this.connections.get(address);
    if (current !== previousConnection) return await current!;
    const opening = this.open(address);
    this.connections.set(address, opening);
    return await opening;
  }

  private async open(address: string): Promise<RemoteConnection> {
    const { clock, sockets, isPrivate = false, user, newNonce } = this.options;
    const connection = await RemoteConnection.open(address, sockets, clock, this.attemptTimeoutMs);
    connection.isPipelined = this.options.isPipelined ?? false;
    const { softwareName: clientSoftwareName, softwareVersion: clientSoftwareVersion = "1" } =
      this.options;
    if (clientSoftwareName !== undefined) {
      await connection.call("ApiVersions", 3, { clientSoftwareName, clientSoftwareVersion });
    }
    if (user === null) return connection;
    try {
      await logIn({ isPrivate, call: connection.call.bind(connection) }, user, newNonce());
      return connection;
    } catch (thrown) {
      connection.close();
      throw thrown;
    }
  }
}
