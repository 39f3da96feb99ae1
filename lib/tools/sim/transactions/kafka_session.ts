/** The connections of one simulated Kafka client, and the retries that all Kafka clients make. */

import { sleep } from "../../../base/clock.ts";
import { toTrilogError } from "../../../base/errors.ts";
import { formatAddress } from "../../../consensus/net/address.ts";
import { kafkaError } from "../../../queue/kafka/error_codes.ts";
import type { ApiName, Asked, KafkaResponseRead } from "../../../queue/kafka/messages/mod.ts";
import { RemoteCluster } from "../../../queue/kafka/remote/cluster.ts";
import type { ClientProcess } from "../deployment/clients.ts";

/** After these codes a client looks for the coordinator again. */
const MOVED: readonly number[] = [kafkaError.coordinatorNotAvailable, kafkaError.notCoordinator];
/** The codes after which Java's client and librdkafka repeat a request. */
export const RETRIABLE: readonly number[] = [
  ...MOVED,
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

/** A transactional id or a group: what has a coordinator. */
export interface CoordinatorKey {
  readonly key: string;
  readonly keyType: 0 | 1;
}

export class KafkaSession {
  readonly cluster: RemoteCluster;
  /** Addresses by key. */
  private readonly coordinators = new Map<string, string>();

  /** A request without an answer after `timeoutMs` closes its connection, and is repeated on another. */
  constructor(readonly process: ClientProcess, timeoutMs: number) {
    const { deployment, clock, sockets } = process;
    const bootstrap = deployment.brokers.map(({ address }) => address);
    const anonymous = { user: null, newNonce: () => "", softwareName: "trilog-sim" };
    const options = { bootstrap, clock, sockets, attemptMs: timeoutMs, isPipelined: true };
    this.cluster = new RemoteCluster({ ...options, ...anonymous });
  }

  /** Repeats a request until its coordinator answers with a code that is not retriable. */
  async askCoordinator<Name extends ApiName>(
    of: CoordinatorKey,
    name: Name,
    version: number,
    request: Asked<Name>,
    codeOf: (answer: KafkaResponseRead<Name>) => number,
  ): Promise<{ readonly code: number; readonly answer: KafkaResponseRead<NoInfer<Name>> }> {
    for (;; await sleep(this.process.clock, BACKOFF_MS)) {
      const address = this.coordinators.get(of.key) ?? await this.findCoordinator(of);
      if (address === null) continue;
      this.coordinators.set(of.key, address);
      const answer = await answered(this.cluster.askAt(address, name, version, request));
      if (answer === null || MOVED.includes(codeOf(answer))) this.coordinators.delete(of.key);
      else if (!RETRIABLE.includes(codeOf(answer))) return { code: codeOf(answer), answer };
    }
  }

  /** Waits a little, and learns the present leaders if a broker answers. */
  async backOff(): Promise<void> {
    await sleep(this.process.clock, BACKOFF_MS);
    await answered(this.cluster.refresh());
  }

  private async findCoordinator(of: CoordinatorKey): Promise<string | null> {
    const { address } = this.process.random.pick(this.process.deployment.brokers);
    const found = await answered(this.cluster.askAt(address, "FindCoordinator", 2, of));
    if (found?.errorCode !== kafkaError.none) return null;
    return formatAddress({ hostname: found.host, port: found.port });
  }
}

/** The answer, or null if the connection failed or timed out. */
export function answered<T>(answer: Promise<T>): Promise<T | null> {
  return answer.catch((thrown) => {
    if (!toTrilogError(thrown).retryable) throw thrown;
    return null;
  });
}
