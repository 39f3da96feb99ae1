/** What producers and readers need of their client; tests put a cluster of their own behind it. */

import type { Clock } from "../../base/clock.ts";
import type { TrilogError } from "../../base/errors.ts";
import type { Random } from "../../base/prng.ts";
import type { TopicMetadata } from "../protocol/metadata.ts";
import type { Method } from "../protocol/method.ts";
import type { Managers } from "./managers.ts";
import type { Route } from "./routing.ts";

/** Requests to a partition name its group and epoch; the client fills these in. */
export interface PartitionRequest {
  readonly groupId: string;
  readonly epoch: number;
}

/**
 * The partition that a reader means, whatever is made under the topic's name later: the group that
 * answered its first request; null before.
 */
export interface PartitionPin {
  groupId: string | null;
}

export interface PartitionAccess {
  readonly clock: Clock;
  readonly random: Random;
  /** The topic's partitions; rejects with `no_such_topic`. */
  topic(name: string): Promise<TopicMetadata>;
  /** How many partitions a topic in use has now, as far as is known; null where it is not. */
  partitionCount(topic: string): number | null;
  /** Where requests for a partition go; rejects with `no_such_topic` or `no_such_partition`. */
  route(topic: string, partition: number): Promise<Route>;
  /** One attempt at the broker that a route names. */
  askLeader<Request extends PartitionRequest, Answer>(
    route: Route,
    method: Method<Request, Answer>,
    request: Omit<Request, keyof PartitionRequest>,
    deadlineMs: number,
  ): Promise<Answer>;
  /** Learns from a failed attempt: milliseconds to wait before the next, or null to give up. */
  noteFailure(route: Route, error: TrilogError): number | null;
}

/** How long and for whom a request to a partition is repeated. */
export interface RequestBounds {
  readonly deadlineMs: number;
  /** Once it is aborted, a failed attempt is the last. */
  readonly signal?: AbortSignal | undefined;
  /** The request is refused where the topic was deleted and another of its name was made. */
  readonly pin?: PartitionPin | undefined;
  /** The request is about the offset of this group, whose home may answer in place of the partition. */
  readonly group?: string | undefined;
  /**
   * The server may refuse a retry although an earlier attempt took effect. A refusal that follows an
   * attempt with an unknown outcome is therefore reported as `outcome_unknown`.
   */
  readonly mayRefuseRetry?: boolean | undefined;
}

/** What readers and consumers need of their client. */
export interface PartitionRequests {
  readonly clock: Clock;
  readonly random: Random;
  /**
   * The answer of a partition's leader to a request that may be repeated without harm. Rejects with
   * the refusal, which is `topic_replaced` for another topic than the pinned one, or after
   * `deadlineMs` with `unavailable` or `outcome_unknown`.
   */
  partitionRequest<Request extends PartitionRequest, Answer>(
    topic: string,
    partition: number,
    method: Method<Request, Answer>,
    request: Omit<Request, keyof PartitionRequest>,
    bounds: RequestBounds,
  ): Promise<Answer>;
}

/** What transactions need of their client. */
export interface TransactionAccess extends PartitionRequests, Pick<PartitionAccess, "topic"> {
  readonly managers: Pick<Managers, "request">;
  readonly newRequestId: () => string;
}
