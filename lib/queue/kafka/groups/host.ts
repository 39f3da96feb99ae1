/** What the handlers of groups and transactions need of their broker, and what they share. */

import { isValidName, limits } from "../../../base/limits.ts";
import { askerOf } from "../../access/delegation.ts";
import type { PartitionRequest } from "../../client/access.ts";
import { askHome, type HomesAccess, isWithoutHomes } from "../../client/homes.ts";
import {
  type Asker,
  type KafkaGroupRefusal,
  kafkaGroupsMethod,
  type KafkaGroupView,
  type Method,
} from "../../protocol/mod.ts";
import type { KafkaPeer, RequestContext } from "../dispatcher.ts";
import { kafkaError, type KafkaErrorCode, kafkaErrorOf } from "../error_codes.ts";
import type { KafkaHost } from "../host.ts";
import type { TopicIds } from "../topic_ids.ts";
import { toTrilogError } from "../../../base/errors.ts";

/** A broker as Kafka clients see it. */
export interface CoordinatorNode {
  readonly nodeId: number;
  readonly host: string;
  readonly port: number;
}

/** One that lives, as far as the managers know. */
export interface LivingNode extends CoordinatorNode {
  /** It is this broker, or there is a connection with it: it was not killed a moment ago. */
  readonly isConnected: boolean;
}

export interface GroupsHost
  extends Pick<KafkaHost, "clock" | "managers" | "groups" | "queue" | "newRequestId" | "level"> {
  readonly topicIds: TopicIds;
  /** This broker, and all that live; rejects while they are not known. */
  nodes(): Promise<{ readonly self: CoordinatorNode; readonly alive: readonly LivingNode[] }>;
}

/** The way to the homes of groups. */
export function homesOf({ queue, managers }: Pick<GroupsHost, "queue" | "managers">): HomesAccess {
  return { partitionRequest: (...given) => queue.partitionRequest(...given), managers };
}

/** Time for a request to managers or brokers before the client is to ask again, in milliseconds. */
export const REQUEST_MS = 5_000;

/** Asks a home on behalf of a client: it judges by that one's rights. */
export function askFor<Request extends PartitionRequest & { readonly asker: Asker | null }, Answer>(
  host: GroupsHost,
  peer: KafkaPeer,
  home: number,
  method: Method<Request, Answer>,
  request: Omit<Request, keyof PartitionRequest | "asker">,
  deadlineMs: number = REQUEST_MS,
): Promise<Answer> {
  const asker = askerOf(peer.login.principal!, peer.host);
  const full = { ...request, asker } as unknown as Omit<Request, keyof PartitionRequest>;
  return askHome(homesOf(host), home, method, full, { deadlineMs });
}

/** The answer of a group's coordinator; null where none came in time: the client is to ask again. */
export async function askCoordinator<Request, Answer>(
  host: GroupsHost,
  method: Method<Request, Answer>,
  request: Request,
  heldMs?: number,
): Promise<Answer | null> {
  try {
    return await host.groups.request(method, request, REQUEST_MS + (heldMs ?? 0), heldMs);
  } catch (thrown) {
    if (isTemporary(thrown)) return null;
    throw thrown;
  }
}

/** Whether a failure may be over when the client asks again. */
export function isTemporary(thrown: unknown): boolean {
  return thrown instanceof Error && "retryable" in thrown && thrown.retryable === true;
}

export async function viewOf(host: GroupsHost, group: string): Promise<KafkaGroupView | null> {
  const answer = await askCoordinator(host, kafkaGroupsMethod, { groups: [group] });
  return answer?.groups[0] ?? null;
}

/**
 * Whether the client may consume all these topics. There are no rights for groups: what a group is
 * to its own clients follows from those for its topics.
 */
export function mayConsume({ peer }: RequestContext, topics: readonly string[]): boolean {
  return topics.every((topic) => peer.allows("consume", topic));
}

/** Whether the managers could have a group under this name: see `group_names.ts`. */
export function isGroupName(name: string): boolean {
  return isValidName(name) && name.length <= limits.nameCharacters;
}

/**
 * The generation that a member names, for the managers. One that lost its generation names -1 until it
 * has joined again: 0 is no group's, so the managers tell a member that is late from one that is unknown,
 * which would give up its identity.
 */
export function presentOrNone(generationId: number): number {
  return Math.max(0, generationId);
}

const codes: Readonly<Record<KafkaGroupRefusal, KafkaErrorCode>> = {
  none: kafkaError.none,
  unknown_member: kafkaError.unknownMemberId,
  illegal_generation: kafkaError.illegalGeneration,
  rebalance_in_progress: kafkaError.rebalanceInProgress,
  inconsistent_protocol: kafkaError.inconsistentGroupProtocol,
  fenced_instance: kafkaError.fencedInstanceId,
  group_full: kafkaError.groupMaxSizeReached,
};

/** The error code of what a manager said; null: it said nothing. */
export function codeOf(refusal: KafkaGroupRefusal | undefined): KafkaErrorCode {
  return refusal === undefined ? kafkaError.coordinatorNotAvailable : codes[refusal];
}

/** Why a transaction does not go on. `knowsFenced`: the client's version has the code for that. */
export function transactionErrorOf(thrown: unknown, knowsFenced: boolean): KafkaErrorCode {
  const { code, retryable } = toTrilogError(thrown);
  if (code === "producer_fenced") {
    return knowsFenced ? kafkaError.producerFenced : kafkaError.invalidProducerEpoch;
  }
  if (code === "no_such_producer") return kafkaError.invalidProducerIdMapping;
  if (code === "not_authorized" || isWithoutHomes(thrown)) {
    return kafkaError.transactionalIdAuthorizationFailed;
  }
  return retryable ? kafkaError.concurrentTransactions : kafkaErrorOf(thrown);
}
