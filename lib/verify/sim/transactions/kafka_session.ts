/**
 * This module manages the connections of one simulated Kafka client, and implements the retries
 * that all Kafka clients make.
 */

import { sleep } from "../../../base/clock.ts";
import { toTrilogError } from "../../../base/errors.ts";
import { formatAddress } from "../../../consensus/net/address.ts";
import { kafkaError } from "../../../queue/kafka/error_codes.ts";
import type {
  ApiName,
  DecodedKafkaResponse,
  KafkaRequestInput,
} from "../../../queue/kafka/messages/mod.ts";
import { RemoteCluster } from "../../../queue/kafka/remote/cluster.ts";
import type { ClientProcess } from "../deployment/clients.ts";

/** The error codes after which a client looks up the coordinator again. */
const COORDINATOR_MOVED: readonly number[] = [
  kafkaError.coordinatorNotAvailable,
  kafkaError.notCoordinator,
];
/** The error codes after which the Java client and librdkafka retry a request. */
export const RETRIABLE: readonly number[] = [
  ...COORDINATOR_MOVED,
  kafkaError.unknownTopicOrPartition,
  kafkaError.leaderNotAvailable,
  kafkaError.notLeaderOrFollower,
  kafkaError.requestTimedOut,
  kafkaError.coordinatorLoadInProgress,
  kafkaError.notEnoughReplicas,
  kafkaError.notEnoughReplicasAfterAppend,
  kafkaError.concurrentTransactions,
  kafkaError.unstableOffsetCommit,
];
export const BACKOFF_MS = 20;
const UNKNOWN_SOFTWARE = { softwareName: "trilog-sim", softwareVersion: "1" };

/** A transactional id or a group id, for which a coordinator can be looked up. */
export interface CoordinatorKey {
  readonly key: string;
  readonly keyType: 0 | 1;
}

export class KafkaSession {
  readonly cluster: RemoteCluster;
  /** The address of the coordinator for each key. */
  private readonly coordinators = new Map<string, string>();

  /**
   * If a request gets no response within `timeoutMs`, its connection is closed and the request is
   * retried on a new one. `onDisturbance` is called then, and when a coordinator has moved.
   */
  constructor(
    readonly process: ClientProcess,
    timeoutMs: number,
    private readonly onDisturbance: () => void = () => {},
    software = UNKNOWN_SOFTWARE,
  ) {
    const { deployment, clock, sockets } = process;
    const bootstrap = deployment.brokers.map(({ address }) => address);
    const anonymous = { user: null, newNonce: () => "", ...software };
    const options = { bootstrap, clock, sockets, attemptTimeoutMs: timeoutMs, isPipelined: true };
    this.cluster = new RemoteCluster({ ...options, ...anonymous });
  }

  /** Closes all connections while they are idle, as a load balancer does. */
  async disconnect(): Promise<void> {
    this.cluster.close();
    await sleep(this.process.clock, BACKOFF_MS);
  }

  /** Returns the address of a coordinator, and looks it up if it is not known. */
  async addressOf(coordinator: CoordinatorKey): Promise<string> {
    for (;; await sleep(this.process.clock, BACKOFF_MS)) {
      const address = this.coordinators.get(coordinator.key) ??
        await this.findCoordinator(coordinator);
      if (address === null) continue;
      this.coordinators.set(coordinator.key, address);
      return address;
    }
  }

  /**
   * Retries a request, each time after `backoffMs`, until its coordinator responds with a code that
   * is not retriable.
   */
  async callCoordinator<Name extends ApiName>(
    coordinator: CoordinatorKey,
    name: Name,
    version: number,
    request: KafkaRequestInput<Name>,
    codeOf: (response: DecodedKafkaResponse<Name>) => number,
    backoffMs = BACKOFF_MS,
  ): Promise<{ readonly code: number; readonly response: DecodedKafkaResponse<NoInfer<Name>> }> {
    for (;; await sleep(this.process.clock, backoffMs)) {
      const address = await this.addressOf(coordinator);
      const response = await responseOrNull(this.cluster.callAt(address, name, version, request));
      if (response === null || COORDINATOR_MOVED.includes(codeOf(response))) {
        this.coordinators.delete(coordinator.key);
        this.onDisturbance();
      } else if (!RETRIABLE.includes(codeOf(response))) return { code: codeOf(response), response };
    }
  }

  /** Waits briefly, and then refreshes the partition leaders if a broker responds. */
  async backOff(): Promise<void> {
    await sleep(this.process.clock, BACKOFF_MS);
    await responseOrNull(this.cluster.refresh());
  }

  private async findCoordinator(coordinator: CoordinatorKey): Promise<string | null> {
    const { address } = this.process.random.pick(this.process.deployment.brokers);
    const found = await responseOrNull(
      this.cluster.callAt(address, "FindCoordinator", 2, coordinator),
    );
    if (found?.errorCode !== kafkaError.none) return null;
    return formatAddress({ hostname: found.host, port: found.port });
  }
}

/** Resolves with the response, or with null if the connection failed or timed out. */
export function responseOrNull<T>(response: Promise<T>): Promise<T | null> {
  return response.catch((thrown) => {
    if (!toTrilogError(thrown).retryable) throw thrown;
    return null;
  });
}
