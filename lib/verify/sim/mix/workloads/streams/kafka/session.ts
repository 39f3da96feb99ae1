/**
 * This module manages the connections of one simulated Kafka client, and implements the retries
 * that all Kafka clients make.
 */

import { sleep } from "../../../../../../base/time/clock.ts";
import { toTrilogError } from "../../../../../../base/errors.ts";
import { formatAddress } from "../../../../../../consensus/net/addresses/address.ts";
import { kafkaError } from "../../../../../../gateways/kafka/wire/error_codes.ts";
import type {
  ApiName,
  DecodedKafkaResponse,
  KafkaRequestInput,
} from "../../../../../../gateways/kafka/messages/mod.ts";
import { RemoteCluster } from "../../../../../../gateways/kafka/remote/cluster.ts";
import type { Session } from "../../../session.ts";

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
/** The error codes that report a missing permission. */
export const DENIED: readonly number[] = [
  kafkaError.topicAuthorizationFailed,
  kafkaError.groupAuthorizationFailed,
  kafkaError.clusterAuthorizationFailed,
  kafkaError.transactionalIdAuthorizationFailed,
];
export const SOFTWARE = {
  librdkafka: { softwareName: "librdkafka", softwareVersion: "2.16.0" },
  java: { softwareName: "apache-kafka-java", softwareVersion: "4.1.0" },
};
const BACKOFF_MS = 20;
const BACKOFF_GROWTH = 1.2;
const UNKNOWN_SOFTWARE = { softwareName: "trilog-sim", softwareVersion: "1" };

/** A transactional id or a group id, for which a coordinator can be looked up. */
export interface CoordinatorKey {
  readonly key: string;
  readonly keyType: 0 | 1;
}

export class KafkaSession {
  readonly cluster: RemoteCluster;
  /** The delay grows up to this while failures follow each other closely (`retry.backoff.max.ms`). */
  maxBackoffMs = 400;
  /** The address of the coordinator for each key. */
  private readonly coordinators = new Map<string, string>();
  private lastBackoff = { forMs: 0, untilMs: -Infinity };

  /**
   * If a request gets no response within `timeoutMs`, its connection is closed and the request is
   * retried on a new one. `onDisturbance` is called then, and when a coordinator has moved.
   */
  constructor(
    readonly process: Session,
    timeoutMs: number,
    private readonly onDisturbance: () => void = () => {},
    software = UNKNOWN_SOFTWARE,
  ) {
    const { deployment, clock, sockets } = process;
    const bootstrap = deployment.brokers.map(({ address }) => address);
    const identity = { user: process.kafkaUser, newNonce: () => "nonce", ...software };
    const options = { bootstrap, clock, sockets, attemptTimeoutMs: timeoutMs, isPipelined: true };
    this.cluster = new RemoteCluster({ ...options, ...identity });
  }

  /** Closes all connections while they are idle, as a load balancer does. */
  async disconnect(): Promise<void> {
    this.cluster.close();
    await sleep(this.process.clock, BACKOFF_MS);
  }

  /** Returns the address of a coordinator, and looks it up if it is not known. */
  async addressOf(coordinator: CoordinatorKey): Promise<string> {
    for (;; await this.pause()) {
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
    for (;; await this.pause(backoffMs)) {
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
    await this.pause();
    await responseOrNull(this.cluster.refresh());
  }

  async pause(minMs = BACKOFF_MS): Promise<void> {
    const { lastBackoff: last, process: { clock } } = this;
    const isRepeated = clock.monotonicMs() - last.untilMs < 2 * BACKOFF_MS;
    const grownMs = isRepeated ? Math.min(this.maxBackoffMs, BACKOFF_GROWTH * last.forMs) : 0;
    const forMs = Math.max(minMs, grownMs);
    this.lastBackoff = { forMs, untilMs: clock.monotonicMs() + forMs };
    await sleep(clock, forMs);
  }

  private async findCoordinator(coordinator: CoordinatorKey): Promise<string | null> {
    const address = this.process.random.pick(this.process.addresses);
    const found = await responseOrNull(
      this.cluster.callAt(address, "FindCoordinator", 2, coordinator),
    );
    if (found?.errorCode !== kafkaError.none) return null;
    return formatAddress({ hostname: found.host, port: found.port });
  }
}

/** Resolves with the response, or with null if the connection or its login failed. */
export function responseOrNull<T>(response: Promise<T>): Promise<T | null> {
  return response.catch((thrown) => {
    const { retryable, code } = toTrilogError(thrown);
    if (!retryable && code !== "unauthorized") throw thrown;
    return null;
  });
}
