/**
 * This module declares the interfaces through which producers, readers and transactions use their
 * client. Tests implement them with a fake cluster.
 */

import type { Clock } from "../../base/time/clock.ts";
import type { TrilogError } from "../../base/errors.ts";
import type { Random } from "../../base/prng.ts";
import type { TopicMetadata } from "../../protocol/metadata.ts";
import type { Method } from "../../protocol/method.ts";
import type { Deadline } from "./deadline.ts";
import type { Managers } from "./managers.ts";
import type { Route } from "./routing.ts";
import type { Attempt, ReceivedRequest } from "../../base/requests/received_request.ts";
import type { Audience } from "../application_wording.ts";
import type { WarningAccess } from "../system_stderr.ts";

/**
 * The Raft group id and epoch that every request to a partition carries. The client fills them in.
 */
export interface PartitionRequest {
  readonly raftGroupId: string;
  readonly epoch: number;
}

/**
 * A pin, which binds a reader to one partition, even if the topic is deleted and created again
 * under the same name. The pin holds the id of the Raft group that answered the first request, or
 * null before that.
 */
export interface PartitionPin {
  raftGroupId: string | null;
}

export interface PartitionAccess {
  readonly clock: Clock;
  readonly random: Random;
  readonly managers?: Partial<Pick<Managers, "request" | "silence">>;
  /** Returns the metadata of a topic. Rejects with `no_such_topic`. */
  topic(name: string): Promise<TopicMetadata>;
  /** Returns the cached number of partitions of a topic, or null if the topic is not cached. */
  partitionCount(topic: string): number | null;
  /**
   * Returns the route to a partition's leader. Rejects with `no_such_topic` or `no_such_partition`.
   */
  route(topic: string, partition: number): Promise<Route>;
  /**
   * Sends a request to the broker that the route names, without retrying. `deadlineMs` is extended
   * while its bytes move, but not beyond the monotonic time `latestMs`.
   */
  askLeader<Request extends PartitionRequest, Result>(
    route: Route,
    method: Method<Request, Result>,
    request: Omit<Request, keyof PartitionRequest>,
    deadlineMs: number,
    attempt?: Attempt,
    latestMs?: number,
  ): Promise<Result>;
  /**
   * Records a failed attempt. Returns the delay before the next attempt in milliseconds, or null if
   * the request must not be retried.
   */
  noteFailure(route: Route, error: TrilogError): number | null;
}

/** What an append occupies in the window of its partition. */
export interface AppendSize {
  /** The number of log entries, unless the leader merges them. */
  readonly entries: number;
  readonly bytes: number;
}

/** Paces the attempts of one request. */
export interface AttemptPolicy {
  /** Is called directly before an attempt. Returns its timeout, or throws to end the request. */
  start(): number;
  succeeded(): void;
  /** Returns the least delay before the next attempt. It also gets the failures to find a route. */
  failed(error: TrilogError): number;
}

/** Options that control how a request to a partition is routed and retried. */
export interface RequestOptions {
  /** No attempt starts after this timeout, but one whose bytes are moving may finish. */
  readonly deadlineMs: number;
  /** The monotonic time at which the user's own timeout ends even such an attempt. */
  readonly latestMs?: number | undefined;
  /** After this signal is aborted, failed attempts are not retried. */
  readonly signal?: AbortSignal | undefined;
  /** If set, the request ends with its first failed attempt. */
  readonly isSingleAttempt?: true | undefined;
  /** Whether an earlier request with the same identity may have had an effect, or may still have one. */
  readonly isRetry?: boolean | undefined;
  /** If set, the request fails when the topic has been deleted and created again. */
  readonly pin?: PartitionPin | undefined;
  /**
   * The consumer group whose offset the request concerns. If set, the group's coordinator may
   * answer instead of the partition.
   */
  readonly group?: string | undefined;
  /** Is called after each attempt whose outcome is unknown, even if a later one is answered. */
  readonly onUnknownOutcome?: (() => void) | undefined;
  /** If set, the request waits for room in the partition's window of appends. */
  readonly append?: AppendSize | undefined;
  /** The deadline that the caller of an `append` has set. Its time replaces `deadlineMs`. */
  readonly deadline?: Deadline | undefined;
  /** Is set for a request that already has its slot in that window. */
  readonly attempts?: AttemptPolicy | undefined;
  /** The request on whose behalf a gateway sends this one. */
  readonly origin?: ReceivedRequest | undefined;
}

/** The part of the client that readers and consumers use. */
export interface PartitionRequests extends Audience, WarningAccess {
  readonly clock: Clock;
  readonly random: Random;
  /**
   * Sends an idempotent request to a partition's leader and returns the response. Rejects if the
   * leader refuses it, with `topic_replaced` if the pinned topic was replaced, and with
   * `unavailable` or `outcome_unknown` after `deadlineMs`. A refusal that follows a lost attempt is
   * `outcome_unknown` too, unless the method declares it conclusive.
   */
  partitionRequest<Request extends PartitionRequest, Result>(
    topic: string,
    partition: number,
    method: Method<Request, Result>,
    request: Omit<Request, keyof PartitionRequest>,
    requestOptions: RequestOptions,
  ): Promise<Result>;
}

/** The part of the client that transactions use. */
export interface TransactionAccess extends PartitionRequests, Pick<PartitionAccess, "topic"> {
  readonly managers: Pick<Managers, "request">;
  readonly newRequestId: () => string;
}
