/** What the handlers of the HTTP API work with: one request, and the queue that it is about. */

import type { ManagerRequests } from "../access/delegation.ts";
import type { Managers } from "../client/managers.ts";
import type { ClusterMetadata, TopicMetadata } from "../protocol/mod.ts";
import type { PartitionRequests } from "../client/access.ts";
import type { Principal } from "../access/access.ts";
import type { HttpAnswer, HttpRequest } from "./message.ts";
import type { Parameters } from "./parameters.ts";

/** The part of a `Client` that the API needs; tests put a queue of their own in its place. */
export interface Queue extends Pick<PartitionRequests, "clock" | "partitionRequest"> {
  readonly managers: Pick<Managers, "request">;
  /** The topic's partitions as they are known here; asks the managers where they are not. */
  topic(name: string): Promise<TopicMetadata>;
  refresh(deadlineMs?: number): Promise<ClusterMetadata>;
  /** An identity that was never used before. */
  newRequestId(): string;
}

/** One request under way. */
export interface Exchange {
  readonly headers: HttpRequest["headers"];
  readonly principal: Principal;
  /** The address of the client. */
  readonly from: string;
  /** The managers as the client reaches them: they judge by its rights, and note its acts. */
  readonly managers: ManagerRequests;
  readonly parameters: Parameters;
  /** Aborted when the client does not wait for the answer any more. */
  readonly signal: AbortSignal;
  /** Whether the client may read the entries of a topic's logs; see `Access.mayReadLog`. */
  mayReadLog(topic: string): boolean;
  /** Repeats the checks of the login and of the route's permission after a wait; throws the refusal. */
  reauthorize(): void;
  /** Milliseconds left for the answer, at least 1. */
  leftMs(): number;
}

export type Handler = (exchange: Exchange) => Promise<HttpAnswer>;

export interface Route {
  readonly method: string;
  readonly path: string;
  /** A GET that changes something; all other methods do. */
  readonly changes?: true;
  /** The answer is about the whole cluster: one request at a time is answered. */
  readonly costly?: true;
  /** Answered without a login: it says nothing of topics, users or other servers. */
  readonly open?: true;
  /** Names of its parameters, where others are refused. */
  readonly takes?: readonly string[];
  readonly run: Handler;
}

/** The topic that a request names. */
export function topicOf({ parameters }: Exchange): string {
  return parameters.text("topic", "topic_name");
}

/** `stale`: any manager may answer from its own copy. */
export function consistencyOf({ parameters }: Exchange): "stale" | "linearizable" {
  return parameters.flag("stale") ? "stale" : "linearizable";
}
