/** What the handlers of groups and transactions need of their broker, and what they share. */

import type { ClientOrigin } from "../../../consensus/net/client_origin.ts";
import { askerOf, delegatedPartitions } from "../../access/delegation.ts";
import type { PartitionRequest } from "../../client/access.ts";
import { askHome, type HomesAccess, isWithoutHomes } from "../../client/homes.ts";
import {
  type Asker,
  kafkaGroupsMethod,
  type KafkaGroupView,
  type Method,
} from "../../protocol/mod.ts";
import type { KafkaPeer, RequestContext } from "../dispatcher.ts";
import { kafkaError, type KafkaErrorCode, kafkaErrorOf } from "../error_codes.ts";
import type { KafkaHost } from "../host.ts";
import type { TopicIds } from "../topic_ids.ts";
import { type ErrorCode, toTrilogError } from "../../../base/errors.ts";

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
  /** This broker and all that live, with addresses for `origin`; rejects while they are not known. */
  nodes(
    origin?: ClientOrigin,
  ): Promise<{ readonly self: CoordinatorNode; readonly alive: readonly LivingNode[] }>;
}

/** The way to the homes of groups. */
export function homesOf({ queue, managers }: Pick<GroupsHost, "queue" | "managers">): HomesAccess {
  return { partitionRequest: (...given) => queue.partitionRequest(...given), managers };
}

/** The way to the homes of groups for a client's own request: they check the client's permissions. */
export function homesFor(
  { queue, managers }: Pick<GroupsHost, "queue" | "managers">,
  { login, host }: KafkaPeer,
): HomesAccess {
  return { ...delegatedPartitions(queue, login.principal!, host), managers };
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
  return toTrilogError(thrown).retryable;
}

/** `kafkaErrorOf` for an api with codes of its `own`; `later` is that for what is temporary. */
export function groupErrorOf(
  thrown: unknown,
  later: KafkaErrorCode,
  own: Partial<Record<ErrorCode, KafkaErrorCode>> = {},
): KafkaErrorCode {
  const { code, retryable } = toTrilogError(thrown);
  return own[code] ?? (retryable ? later : kafkaErrorOf(thrown));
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

/** Why a transaction does not go on. `knowsFenced`: the client's version has the code for that. */
export function transactionErrorOf(thrown: unknown, knowsFenced: boolean): KafkaErrorCode {
  if (isWithoutHomes(thrown)) return kafkaError.transactionalIdAuthorizationFailed;
  return groupErrorOf(thrown, kafkaError.concurrentTransactions, {
    producer_fenced: knowsFenced ? kafkaError.producerFenced : kafkaError.invalidProducerEpoch,
    no_such_producer: kafkaError.invalidProducerIdMapping,
    not_authorized: kafkaError.transactionalIdAuthorizationFailed,
  });
}

/** The topics of these partitions, each once. */
export function topicsIn(places: readonly { readonly topic: string }[]): string[] {
  return [...new Set(places.map(({ topic }) => topic))];
}
