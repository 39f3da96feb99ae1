/** This module gives a process of the workload `jobs` its queue object or its Kafka client. */

import { TrilogError } from "../../../../../base/errors.ts";
import type { Queue } from "../../../../../client/queues/queue.ts";
import { kafkaError } from "../../../../../gateways/kafka/wire/error_codes.ts";
import { RemoteCluster } from "../../../../../gateways/kafka/remote/cluster.ts";
import type { Session } from "../../session.ts";
import type { Settings } from "./settings.ts";

const KAFKA_TIMEOUT_MS = 8_000;

/** A queue object remembers that it has created its queue, so a process keeps it. */
const queues = new WeakMap<Session, Queue>();

/** Returns the queue object of a process, or null if the group is no queue. */
export function queueOf(session: Session, { topic, group, declared }: Settings): Queue | null {
  if (group !== topic) return null;
  return queues.getOrInsertComputed(session, () => session.client.queue(topic, declared));
}

export function kafkaClientOf(session: Session): RemoteCluster {
  const { clock, sockets, random, addresses, kafkaUser: user } = session;
  return new RemoteCluster({
    clock,
    sockets,
    user,
    bootstrap: random.shuffled(addresses),
    newNonce: () => session.client.newRequestId(),
    attemptTimeoutMs: KAFKA_TIMEOUT_MS,
  });
}

/** Throws for an error code of Kafka's protocol. Only a few of them rule out an effect. */
export function requireSuccess(errorCode: number): void {
  if (errorCode === kafkaError.none) return;
  const { topicAuthorizationFailed, invalidRecord, messageTooLarge } = kafkaError;
  const isInvalid = errorCode === invalidRecord || errorCode === messageTooLarge;
  const other = isInvalid ? "invalid_argument" : "outcome_unknown";
  const code = errorCode === topicAuthorizationFailed ? "not_authorized" : other;
  throw new TrilogError(code, `Cannot complete the request: it has Kafka's error ${errorCode}`);
}
