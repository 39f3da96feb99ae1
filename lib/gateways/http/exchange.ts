/**
 * This module defines the types that the handlers of the HTTP API use. An exchange is one request
 * in progress, together with the identity of its caller.
 */

import type { ManagerRequests } from "../../protocol/access/delegation.ts";
import type { Managers } from "../../client/connection/managers.ts";
import type { ClusterMetadata, TopicMetadata } from "../../protocol/mod.ts";
import type { PartitionRequests } from "../../client/connection/access.ts";
import type { Principal } from "../../protocol/access/access.ts";
import type { InputOf } from "./schema/declaration.ts";
import type { HttpRequest, HttpResponse } from "./message.ts";
import type { Parameters } from "./schema/parameters.ts";
import type { ReceivedRequest } from "../../base/requests/received_request.ts";
import type { Effect } from "../../base/requests/effects.ts";

/** The part of a `Client` that the API uses. Tests wrap it to inject faults. */
export interface ApiClient extends Pick<PartitionRequests, "clock" | "partitionRequest"> {
  readonly managers: Pick<Managers, "request">;
  /** Returns the metadata of a topic, and fetches it from the managers if it is not cached. */
  topic(name: string): Promise<TopicMetadata>;
  /** Like `topic`, but waits for a refresh if the cached metadata is old. */
  recentTopic(name: string): Promise<TopicMetadata>;
  /** Refreshes the metadata of the topics in use. */
  latestMetadata(): Promise<void>;
  refresh(deadlineMs?: number): Promise<ClusterMetadata>;
  /** Returns an id that has never been used before. */
  newRequestId(): string;
}

/** One request in progress. */
export interface Exchange {
  readonly headers: HttpRequest["headers"];
  readonly principal: Principal;
  /** The address of the client. */
  readonly from: string;
  /**
   * Sends requests to the managers on behalf of the client, so that its permissions apply and the
   * audit log names it.
   */
  readonly managers: ManagerRequests;
  readonly parameters: Parameters;
  readonly received: ReceivedRequest;
  /** Returns a signal that is aborted when the client stops waiting for the response. */
  signal(): AbortSignal;
  /** Returns whether that signal is aborted, without the cost of creating it. */
  isAbandoned(): boolean;
  /** Returns whether the server is waiting for its last requests before it stops. */
  isServerStopping(): boolean;
  readonly stopSignal?: HttpRequest["stopSignal"];
  /** Returns whether the client may read the Raft logs of a topic. See `Access.mayReadLog`. */
  mayReadLog(topic: string): boolean;
  /** Returns whether the client has a permission for a topic. */
  may(permission: "inspect" | "consume" | "produce" | "admin", topic: string): boolean;
  /**
   * Checks the login and the route's permission again after a wait, and throws if either is no
   * longer valid.
   */
  reauthorize(): void;
  /** Returns the time that is left for the response, in milliseconds. It is at least 1. */
  remainingMs(): number;
}

export type Handler = (exchange: Exchange) => Promise<HttpResponse>;

/** The handlers of declared routes. Each also receives the validated parameters of its route. */
export type Handlers<Routes> = {
  readonly [Name in keyof Routes]: (
    exchange: Exchange,
    input: InputOf<Routes[Name]>,
  ) => Promise<HttpResponse>;
};

export interface Route {
  readonly method: string;
  readonly path: string;
  readonly effect: Effect;
  /** Marks a route that reports on the whole cluster. Such requests are served one at a time. */
  readonly costly?: true;
  /**
   * Marks a route that needs no login, because it reveals nothing about topics, users or other
   * servers.
   */
  readonly open?: true;
  /** The maximum number of JSON values in a body, for a route that needs more than the default. */
  readonly maxValues?: number;
  /** Returns the time that a request may take in addition to `limits.responseMs`. */
  readonly extraMs?: (parameters: Parameters) => number;
  readonly run: Handler;
}

/** Returns the topic that a request names. */
export function topicOf({ parameters }: Exchange): string {
  return parameters.text("topic", "topic_name");
}

/** Returns the requested consistency. With `stale`, any manager may answer from its own state. */
export function consistencyOf({ parameters }: Exchange): "stale" | "linearizable" {
  return parameters.flag("stale") ? "stale" : "linearizable";
}
